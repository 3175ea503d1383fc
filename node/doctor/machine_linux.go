package doctor

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// mount is a line of /proc/self/mountinfo.
type mount struct {
	point, fs, source string
	options           []string // of the mount and of the file system
}

func (m mount) String() string {
	return fmt.Sprintf("%s at %s (%s)", m.fs, m.point, strings.Join(m.options, ","))
}

func (m mount) has(option string) bool { return slices.Contains(m.options, option) }

// fileSystem looks at what the folder is on, and how it is mounted.
func (p Patient) fileSystem(dir string) []Finding {
	f := Finding{Check: "file system", Status: OK}
	m, err := mountOf(dir)
	if err != nil {
		f.Status, f.Found = Skip, err.Error()
		return []Finding{f}
	}
	if m.fs == "zfs" {
		m.options = append(m.options, zfsProperties(m.source)...)
	}
	f.Found = m.String()
	m.judge(&f, ext4Options(m.source))
	if f.Status == OK && p.CopiedOnWrite {
		f.Status, f.Found = Warn, f.Found+"; the table's file is copied on write, and may take twice its length and more"
		f.Advice = "stop the node and run `parlor storage compact`: the new file is written in place"
	}
	return []Finding{f}
}

// Hazard says whether a folder is on a file system that may lose what fsync has
// acknowledged. It reads the table of mounts and nothing else, so a node can ask
// at every start; what only a program or a measurement tells is left to Examine.
func Hazard(dir string) (f Finding, found bool) {
	m, err := mountOf(dir)
	if err != nil {
		return f, false
	}
	f = Finding{Check: "file system", Found: m.String()}
	found = m.losesWrites(&f)
	return f, found
}

// losesWrites judges a file system that is not to be trusted with data, and leaves f alone for any other.
func (m mount) losesWrites(f *Finding) bool {
	switch {
	case strings.HasPrefix(m.fs, "nfs"), m.fs == "cifs", m.fs == "smb3", m.fs == "9p":
		f.Status, f.Advice = Fail, "use a disk of this machine: over a network file system neither locks nor fsync are to be relied on"
	case strings.HasPrefix(m.fs, "fuse"):
		f.Status, f.Advice = Warn, "use a disk of this machine: not every FUSE file system keeps what fsync promises"
	case m.fs == "tmpfs", m.fs == "ramfs":
		f.Status, f.Advice = Fail, "this is memory: everything is gone when the machine stops"
	case m.fs == "overlay":
		f.Status, f.Advice = Warn, "this is a container's own layer, which goes away with the container: mount a volume for the data folder"
	case m.has("nobarrier"), m.has("barrier=0"), m.has("fsync_mode=nobarrier"):
		f.Status, f.Advice = Fail, "mount it without nobarrier: a power cut would corrupt the data"
	default:
		return false
	}
	return true
}

// judge says what the kind and the options of a file system mean for data.
func (m mount) judge(f *Finding, ext4 string) {
	if m.losesWrites(f) {
		return
	}
	switch has := m.has; {
	case has("ro"), has("emergency_ro"), has("shutdown"): // from Linux 6.15 on, an ext4 that has failed goes on saying rw
		f.Status, f.Advice = Fail, "it is mounted read-only: the disk may be broken, look at dmesg"
	case m.fs == "zfs" && has("sync=disabled"):
		f.Status, f.Advice = Fail, "zfs set sync=standard "+m.source+": a power cut would lose seconds of acknowledged writes"
	case m.fs == "zfs" && !has("sync=standard") && !has("sync=always"):
		f.Status, f.Advice = Warn, "the program zfs does not answer here; see that `zfs get sync "+m.source+"` does not say disabled, with which a power cut loses acknowledged writes"
	case m.fs == "zfs" && !has("recordsize=16K") && !has("recordsize=8K") && !has("recordsize=4K"):
		f.Status, f.Advice = Warn, "give the data folder a dataset with recordsize=16K: a whole record is written for each page of 4 KB. Files that are there keep theirs, until `parlor storage compact`"
	case has("data=writeback"):
		f.Status, f.Advice = Warn, "mount it with data=ordered, the default"
	case m.fs == "ext4" && strings.Contains(ext4, "fast_commit"):
		f.Status, f.Advice = Warn, "tune2fs -O ^fast_commit: this feature of ext4 has lost data after power cuts"
	case !slices.Contains([]string{"ext4", "xfs", "btrfs", "zfs"}, m.fs):
		f.Status, f.Advice = Warn, "take ext4 or XFS: what a power cut leaves of the data on "+m.fs+" is not tested"
	}
}

// ext4Options is what the kernel says of an ext4 file system; "" if nothing.
func ext4Options(source string) string {
	b, err := os.ReadFile(filepath.Join("/proc/fs/ext4", filepath.Base(source), "options"))
	if err != nil {
		return ""
	}
	return string(b)
}

// mountOf finds the mount that a folder is on.
func mountOf(dir string) (best mount, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return best, err
	}
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		dir = resolved
	}
	file, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return best, err
	}
	defer func() { _ = file.Close() }()
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		m, ok := parseMount(lines.Text())
		if !ok || len(m.point) < len(best.point) {
			continue
		}
		if m.point == "/" || dir == m.point || strings.HasPrefix(dir, m.point+"/") {
			best = m
		}
	}
	if best.point == "" {
		return best, fmt.Errorf("the mount of %s cannot be found", dir)
	}
	return best, lines.Err()
}

// parseMount reads: id parent major:minor root point options optional… - fs source options.
func parseMount(line string) (mount, bool) {
	fields := strings.Fields(line)
	for i, f := range fields {
		if f == "-" && i >= 6 && len(fields) >= i+4 {
			point := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(fields[4])
			return mount{
				point: point, fs: fields[i+1], source: fields[i+2],
				options: append(strings.Split(fields[5], ","), strings.Split(fields[i+3], ",")...),
			}, true
		}
	}
	return mount{}, false
}

const (
	adjUnsync = 0x0040 // STA_UNSYNC of adjtimex(2)
)

// clockSource asks the kernel whether somebody keeps its clock right.
func clockSource() []Finding {
	f := Finding{Check: "clock", Status: OK, Found: "synchronised"}
	var t syscall.Timex
	if _, err := syscall.Adjtimex(&t); err != nil {
		f.Status, f.Found = Skip, "the kernel does not tell: "+err.Error()
	} else if t.Status&adjUnsync != 0 {
		f.Status, f.Found = Warn, "nobody keeps this machine's clock right"
		f.Advice = "run chrony or systemd-timesyncd; a source in the house will do, no internet is needed"
	}
	return []Finding{f}
}

// resourceLimits gives what Limits has of getrlimit(2).
func resourceLimits() (openFiles, fileBytes, addressBytes uint64) {
	var files, size, space syscall.Rlimit
	if errors.Join(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files), syscall.Getrlimit(syscall.RLIMIT_FSIZE, &size), syscall.Getrlimit(syscall.RLIMIT_AS, &space)) != nil {
		return 0, 0, 0
	}
	return files.Max, size.Cur, space.Cur // the Go runtime raises the first to its hard limit
}

func neverOvercommits() bool {
	b, _ := os.ReadFile("/proc/sys/vm/overcommit_memory")
	return strings.TrimSpace(string(b)) == "2"
}
