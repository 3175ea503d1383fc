package doctor

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/parlorchat/parlor/node/folder"
)

// Status of a finding.
const (
	OK   = "ok"
	Warn = "warn" // it works, but not as well or as long as it could
	Fail = "fail" // data or service are in danger
	Skip = "skip" // could not be found out here
)

// Finding is one thing that was looked at.
type Finding struct {
	Check  string `json:"check"`
	Status string `json:"status"`
	Found  string `json:"found"`
	Advice string `json:"advice,omitempty"` // what to do; "" if nothing
}

// Patient is what is looked at.
type Patient struct {
	Dir     string   // data folder; need not exist yet
	Owner   string   // user whom the data folder belongs to; "" if not known
	Strays  []string // files of the member in it that belong to somebody else
	Running bool     // the member runs now
	Refused error    // why one that does not would not start on what is in the folder
	// Quarantine is why one that runs serves nobody; "" if it does.
	Quarantine string
	Damage     string            // what one that runs alone has found wrong with its table
	Listen     map[string]string // addresses it listens on, by what for
	Cluster    string            // address at which the other members reach it; "" if it belongs to no group
	Hidden     error             // why other machines do not reach it by its host name; nil: they do
	Peers      map[string]string // cluster addresses of the other members, by node id
	// Answers says which of the peers answered a running member; nil: it was
	// not asked, they are dialled.
	Answers map[string]bool
	Leader  string // node id, "" if the running member knows none
	// Clock is the group's time now, ms since 1970; 0: not known.
	Clock int64
	// Certificates are PEM files with the certificates to look at, by what
	// for. A file that does not exist is left out.
	Certificates map[string]string
	Doors        []Door // those with a certificate of the operator's
	Password     *Password
	Limits       *Limits // of a member that runs; nil: not known
	Short        string  // what there is too little room of for the group to take writes; "" if nothing
	Table        uint64  // bytes that the table takes
	// LogApart and TableApart are the folders of log and table where these are on another disk than Dir; else "".
	LogApart, TableApart string
	// CopiedOnWrite: the table's file is on btrfs, and lacks the attribute with which it is overwritten where it lies.
	CopiedOnWrite bool
}

// Password is the file with what Redis clients log in with.
type Password struct {
	File    string
	Refused error // why a node that starts would not take it
}

// Door is where clients come in over TLS.
type Door struct {
	Name        string
	Certificate *x509.Certificate
	Refused     error // why a node that starts would not take it
}

// Thresholds.
const (
	fsyncs       = 64
	fsyncBytes   = 4096
	fsyncBudget  = 3 * time.Second // for all of them
	slowFsync    = 10 * time.Millisecond
	badFsync     = 100 * time.Millisecond
	lowDisk      = 2 << 30 // bytes
	lowDiskShare = 10      // percent
	fewInodes    = 1000
	clockOff     = 2 * time.Second
	certSoon     = 30 * 24 * time.Hour
	doorCertSoon = 14 * 24 * time.Hour // who has his renewed by a program does not have it done much earlier
	dialTime     = 3 * time.Second
)

// Examine looks at everything; in the order in which it matters.
func Examine(ctx context.Context, p Patient) []Finding {
	var out []Finding
	add := func(f ...Finding) { out = append(out, f...) }
	disk, where := p.folder()
	add(disk)
	if where != "" {
		add(p.owner()...)
		add(p.data()...)
		add(p.disks(where)...)
	}
	add(p.clock()...)
	add(p.limits()...)
	add(p.ports()...)
	add(p.certificates(time.Now())...)
	add(p.doors(time.Now())...)
	add(p.password()...)
	add(p.peers(ctx)...)
	return out
}

// Healthy says whether nothing has failed.
func Healthy(found []Finding) bool {
	return !slices.ContainsFunc(found, func(f Finding) bool { return f.Status == Fail })
}

// folder looks at the data folder. where is the folder, or the nearest one
// above it that exists.
func (p Patient) folder() (f Finding, where string) {
	f = Finding{Check: "data folder", Status: OK, Found: p.Dir}
	info, err := os.Stat(p.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		where, err = filepath.Abs(p.Dir)
		for err == nil {
			if info, err := os.Stat(where); err == nil && info.IsDir() {
				f.Found = p.Dir + " does not exist yet"
				return f, where
			}
			if filepath.Dir(where) == where {
				break
			}
			where = filepath.Dir(where)
		}
	}
	switch {
	case err != nil:
		f.Status, f.Found, f.Advice = Fail, err.Error(), "give the user that runs parlor access to the data folder"
		return f, ""
	case !info.IsDir():
		f.Status, f.Found, f.Advice = Fail, p.Dir+" is no folder", "give another path as --data-dir"
		return f, ""
	}
	if mode := info.Mode().Perm(); runtime.GOOS != "windows" && mode&0o077 != 0 {
		f.Status, f.Found = Warn, fmt.Sprintf("%s can be read by others (mode %04o)", p.Dir, mode)
		f.Advice = "chmod 700 " + p.Dir
	}
	return f, p.Dir
}

// shownStrays is how many files are named that belong to somebody else.
const shownStrays = 5

// owner looks whether the member can use what is in its folder: whoever was
// root there has perhaps left files of root's.
func (p Patient) owner() []Finding {
	if p.Owner == "" {
		return nil
	}
	f := Finding{Check: "files", Status: OK, Found: "the node's belong to " + p.Owner + ", as the folder does"}
	if len(p.Strays) > 0 {
		names := strings.Join(p.Strays[:min(len(p.Strays), shownStrays)], ", ")
		if more := len(p.Strays) - shownStrays; more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		f.Status, f.Found = Fail, fmt.Sprintf("the folder belongs to %s, but not %s", p.Owner, names)
		f.Advice = fmt.Sprintf("sudo chown -R %s %s, and use the folder as that user: sudo -u %[1]s parlor …", p.Owner, p.Dir)
	}
	return []Finding{f}
}

// data passes on what is known against the member's. That nothing is, says little: it was not read.
func (p Patient) data() []Finding {
	switch {
	case p.Refused != nil:
		return []Finding{{Check: "data", Status: Fail, Found: p.Refused.Error(), Advice: "the node does not start like this; parlor serve says what helps"}}
	case p.Quarantine != "":
		return []Finding{{Check: "data", Status: Fail, Found: "the node is in quarantine: " + p.Quarantine, Advice: "parlor cluster reseed gives it the group's"}}
	case p.Damage != "":
		return []Finding{{Check: "data", Status: Fail, Found: "the table is damaged: " + p.Damage, Advice: "keep the backups that there are; stop the node, then parlor storage repair"}}
	}
	return nil
}

// disks looks at that of the data folder, and at those that log and table have for themselves.
func (p Patient) disks(where string) []Finding {
	var withoutTable Patient // what is known of the member's room is told once
	var out []Finding
	if p.TableApart == "" {
		out = p.disk(where, "")
	} else {
		out = append(withoutTable.disk(where, ""), p.disk(p.TableApart, ", table")...)
	}
	if p.LogApart != "" {
		out = append(out, withoutTable.disk(p.LogApart, ", log")...)
	}
	return out
}

// disk looks at the one that a folder is on. whose is added to the names of the checks.
func (p Patient) disk(dir, whose string) []Finding {
	out := append(p.fileSystem(dir), p.space(dir), fsync(dir))
	for i := range out {
		out[i].Check += whose
	}
	return out
}

// fsync measures how long the disk takes to keep a small write.
func fsync(dir string) Finding {
	f := Finding{Check: "fsync"}
	times, err := measureFsync(dir)
	if err != nil {
		f.Status, f.Found, f.Advice = Fail, err.Error(), "the data folder must be writable for the user that runs parlor"
		return f
	}
	slices.Sort(times)
	p50, p99, longest := times[len(times)/2], times[len(times)*99/100], times[len(times)-1]
	f.Status = OK
	f.Found = fmt.Sprintf("%d writes of %d bytes: p50 %s, p99 %s, longest %s", len(times), fsyncBytes, short(p50), short(p99), short(longest))
	switch {
	case p50 > badFsync:
		f.Status, f.Advice = Fail, "each write of the group waits for this: use a disk with power-loss protection, and nothing else on it"
	case p99 > slowFsync:
		f.Status, f.Advice = Warn, "each write of the group waits for this; disks made for databases take less than 1 ms"
	}
	return f
}

func measureFsync(dir string) (times []time.Duration, err error) {
	file, err := os.CreateTemp(dir, ".parlor-doctor-*")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	block := make([]byte, fsyncBytes)
	began := time.Now()
	for len(times) < fsyncs && (len(times) == 0 || time.Since(began) < fsyncBudget) {
		started := time.Now()
		if _, err := file.Write(block); err != nil {
			return nil, err
		}
		if err := file.Sync(); err != nil {
			return nil, err
		}
		times = append(times, time.Since(started))
	}
	return times, nil
}

// space looks at what is left of the disk.
func (p Patient) space(dir string) Finding {
	f := Finding{Check: "disk space", Status: OK}
	d := folder.DiskOf(dir)
	if d.Total == 0 {
		f.Status, f.Found = Skip, "the file system does not tell its size"
		return f
	}
	p.judgeSpace(&f, d.Free, d.Total)
	if f.Status == OK && d.Files > 0 && d.FreeFiles < fewInodes {
		f.Status, f.Found, f.Advice = Warn, fmt.Sprintf("%d files can still be made", d.FreeFiles), "remove files: the file system has no inodes left"
	}
	return f
}

// judgeSpace takes a disk for full where the group does, or would, if nobody has told it
// otherwise, and warns before.
func (p Patient) judgeSpace(f *Finding, free, total uint64) {
	f.Found = fmt.Sprintf("%d MB free of %d MB", free>>20, total>>20)
	share := total / 100 * lowDiskShare
	reserve := min(share, lowDisk)
	switch {
	case p.Short != "" || free < reserve:
		f.Status, f.Advice = Fail, "make room: without it the group takes no more writes"
		if p.Short != "" {
			f.Found += ": " + p.Short
		}
	case free < p.Table+reserve:
		f.Status, f.Found = Warn, fmt.Sprintf("%s; the table takes %d MB, and a second file of it has no room", f.Found, p.Table>>20)
		f.Advice = "make room before it is needed: to compact the table, to restore a backup, to be sent the group's table after a long absence"
	case free < max(share, 2*reserve):
		f.Status, f.Advice = Warn, "make room before it is needed: backups and checkpoints need some for a while"
	}
}

func short(d time.Duration) string { return d.Round(10 * time.Microsecond).String() }

// clock compares this machine's clock with the group's.
func (p Patient) clock() []Finding {
	found := clockSource()
	if p.Clock == 0 {
		return found
	}
	f := Finding{Check: "clock and group", Status: OK}
	off := time.Since(time.UnixMilli(p.Clock)).Round(time.Millisecond)
	f.Found = fmt.Sprintf("this machine's clock is %s ahead of the group's", off)
	if off < 0 {
		f.Found = fmt.Sprintf("this machine's clock is %s behind the group's", -off)
	}
	if off.Abs() > clockOff {
		f.Status, f.Advice = Warn, "set the clocks of all machines by the same source; the group's own time follows slowly"
	}
	return append(found, f)
}

// ports looks whether the addresses are free or, of a running member, served.
func (p Patient) ports() (out []Finding) {
	for _, what := range sortedKeys(p.Listen) {
		addr := p.Listen[what]
		f := Finding{Check: "port " + what, Status: OK, Found: addr + " is free"}
		if p.Running {
			f.Found = addr + " answers"
			conn, err := net.DialTimeout("tcp", reachable(addr), dialTime)
			if err != nil {
				f.Status, f.Found = Fail, addr+" does not answer: "+err.Error()
				f.Advice = "the node runs: look at its log for why it does not listen there"
			} else {
				_ = conn.Close()
			}
		} else if l, err := net.Listen("tcp", addr); err != nil {
			f.Status, f.Found, f.Advice = Fail, addr+" cannot be used: "+err.Error(), "find out who has the port (ss -ltnp), or give another address"
		} else {
			_ = l.Close()
		}
		out = append(out, f)
	}
	return out
}

// reachable is where to dial who listens at addr.
func reachable(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); err == nil && (host == "" || ip != nil && ip.IsUnspecified()) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return addr
}

func (p Patient) certificates(now time.Time) (out []Finding) {
	for _, what := range sortedKeys(p.Certificates) {
		path := p.Certificates[what]
		f := Finding{Check: "certificate " + what, Status: OK}
		content, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var cert *x509.Certificate
		if err == nil {
			cert, err = firstCertificate(content)
		}
		if err != nil {
			f.Status, f.Found, f.Advice = Fail, path+": "+err.Error(), "put the file back; if not, the node makes itself another one when it starts"
			out = append(out, f)
			continue
		}
		f.Found = fmt.Sprintf("valid to %s", cert.NotAfter.UTC().Format(time.DateOnly))
		switch left := cert.NotAfter.Sub(now); {
		case now.Before(cert.NotBefore):
			f.Status, f.Found, f.Advice = Fail, "not valid before "+cert.NotBefore.UTC().Format(time.RFC3339), "set this machine's clock"
		case left <= 0:
			f.Status, f.Found, f.Advice = Fail, "expired on "+cert.NotAfter.UTC().Format(time.DateOnly), renewal(what)
		case left < certSoon:
			f.Status, f.Advice = Warn, renewal(what)
		}
		out = append(out, f)
	}
	return out
}

// doors looks at the certificates that the operator has to see to.
func (p Patient) doors(now time.Time) (out []Finding) {
	for _, d := range p.Doors {
		f := Finding{Check: "certificate " + d.Name, Status: OK}
		if d.Refused != nil {
			f.Status, f.Found = Fail, d.Refused.Error()
			f.Advice = "a node does not start with it; one that runs goes on with what it read before"
		} else {
			f.Found = fmt.Sprintf("valid to %s", d.Certificate.NotAfter.UTC().Format(time.DateOnly))
			if d.Certificate.NotAfter.Sub(now) < doorCertSoon {
				f.Status, f.Advice = Warn, "put another one into its files: a running node notices"
			}
		}
		out = append(out, f)
	}
	return out
}

func (p Patient) password() []Finding {
	if p.Password == nil {
		return nil
	}
	f := Finding{Check: "password RESP", Status: OK, Found: p.Password.File + " can be read"}
	if p.Password.Refused != nil {
		f.Status, f.Found = Fail, p.Password.Refused.Error()
		f.Advice = "a node does not start with it"
	}
	return []Finding{f}
}

func renewal(what string) string {
	if what == "authority" {
		return "parlor ca rotate makes a new authority while the group runs"
	}
	return "a running node renews its own; if it does not: parlor cert renew"
}

// firstCertificate looks for the first certificate of a PEM file; there may be
// keys beside it.
func firstCertificate(content []byte) (*x509.Certificate, error) {
	for b, rest := pem.Decode(content); b != nil; b, rest = pem.Decode(rest) {
		if b.Type == "CERTIFICATE" {
			return x509.ParseCertificate(b.Bytes)
		}
	}
	return nil, errors.New("it holds no certificate")
}

// peers looks whether the other members can be reached.
func (p Patient) peers(ctx context.Context) (out []Finding) {
	if p.Hidden != nil {
		out = append(out, Finding{Check: "cluster address", Status: Warn, Found: p.Hidden.Error(), Advice: "unless all nodes are on this machine, do so and restart it"})
	}
	if loopback(p.Cluster) {
		for _, id := range sortedKeys(p.Peers) {
			if loopback(p.Peers[id]) {
				continue
			}
			out = append(out, Finding{Check: "cluster address", Status: Fail,
				Found:  fmt.Sprintf("%s can be reached from this machine only, and a node of the group is at %s", p.Cluster, p.Peers[id]),
				Advice: "give parlor serve one that the other nodes reach, as --cluster"})
			break
		}
	}
	for _, id := range sortedKeys(p.Peers) {
		addr := p.Peers[id]
		f := Finding{Check: fmt.Sprintf("node %.8s", id), Status: OK, Found: addr + " answers"}
		switch {
		case p.Answers[id]:
		case !dials(ctx, addr):
			f.Status, f.Found = Fail, addr+" does not answer"
			f.Advice = "start the node there, or open the cluster port between the machines"
		case p.Answers != nil:
			f.Status, f.Found = Fail, addr+" can be reached, but the node there and this one do not talk"
			f.Advice = "this node's log says why; one that was away for long needs parlor cert renew --server HOST:PORT --token TOKEN"
		}
		out = append(out, f)
	}
	if p.Running && p.Leader == "" {
		out = append(out, Finding{Check: "leader", Status: Fail, Found: "the node knows no leader: nothing can be written",
			Advice: "more than half of the nodes must reach each other; if they are lost for good, see parlor recover --help"})
	}
	return out
}

func loopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

func dials(ctx context.Context, addr string) bool {
	d := net.Dialer{Timeout: dialTime}
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

func sortedKeys(m map[string]string) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
