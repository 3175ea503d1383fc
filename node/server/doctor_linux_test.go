package server

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/node/doctor"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/stopped"
	"github.com/parlorchat/parlor/storage/disktest"
)

// TestDoctorReadsAsTheService: root can read every file; what counts is whether
// the user whom the data folder belongs to can.
func TestDoctorReadsAsTheService(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can be several users")
	}
	const service = 12345
	f := newFiles(t)
	f.good(1)
	dir := t.TempDir()
	password := filepath.Join(dir, "password")
	if err := os.WriteFile(password, []byte("secret\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(dir, "data")
	if err := os.Mkdir(data, 0o700); err != nil {
		t.Fatal(err)
	}
	set := func(path string, gid int, mode os.FileMode) {
		t.Helper()
		if err := os.Chown(path, 0, gid); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
	}
	// Nobody but root may look into the folders of a test.
	for _, d := range []string{filepath.Dir(dir), filepath.Dir(f.key)} {
		set(d, 0, 0o711)
	}
	if err := os.Chown(data, service, service); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(data, folder.Log, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(filepath.Join(data, folder.Log), service, service); err != nil {
		t.Fatal(err)
	}
	says := func(check, status, text string) {
		t.Helper()
		found, err := Doctor(t.Context(), Options{
			Dir: data, HTTP: "127.0.0.1:0", RESP: "127.0.0.1:0",
			HTTPCert: f.cert, HTTPKey: f.key, RESPPasswordFile: password,
		})
		if err != nil {
			t.Fatal(err)
		}
		at := slices.IndexFunc(found, func(f doctor.Finding) bool { return f.Check == check })
		if at < 0 || found[at].Status != status || !strings.Contains(found[at].Found, text) {
			t.Errorf("%s: want %s, %q; have %+v", check, status, text, found)
		}
	}
	const denied = "permission denied: the user that runs the node must be able to read it"

	set(f.cert, 0, 0o644)
	set(f.key, 0, 0o640)
	says("certificate HTTP", doctor.Fail, f.key+": "+denied)
	says("password RESP", doctor.Fail, password+": "+denied)

	set(f.key, service, 0o640)
	set(password, service, 0o640)
	says("certificate HTTP", doctor.Warn, "valid to") // for an hour
	says("password RESP", doctor.OK, "can be read")
	says("files", doctor.OK, "") // lost+found is root's

	// A folder on the way counts, too.
	set(filepath.Dir(f.key), 0, 0o700)
	says("certificate HTTP", doctor.Fail, denied)

	if _, err := os.ReadFile(f.key); err != nil {
		t.Errorf("this process is not root any more: %v", err)
	}
}

func TestANodeOnBtrfsWritesInPlaceAndTheDoctorSeesWhenItDoesNot(t *testing.T) {
	disk := t.TempDir()
	disktest.Mount(t, "btrfs", 1<<30, disk)
	says := func(o Options, status string) {
		t.Helper()
		found, err := Doctor(t.Context(), o)
		at := slices.IndexFunc(found, func(f doctor.Finding) bool { return f.Check == "file system" })
		if at < 0 || found[at].Status != status {
			t.Errorf("want %s; have %+v (%v)", status, found, err)
		}
	}
	o := formedIn(t, filepath.Join(disk, "made"))
	says(o, doctor.OK)
	if out, err := exec.Command("lsattr", filepath.Join(o.Dir, folder.Log)).Output(); err != nil || !regexp.MustCompile(`(?m)^\S*C\S* .*\.wal$`).Match(out) {
		t.Errorf("the files of the log (%v):\n%s", err, out)
	}

	made := o.Dir
	o.Dir = filepath.Join(disk, "copied")
	if err := folder.Copy(t.Context(), made, o.Dir); err != nil {
		t.Fatal(err)
	}
	says(o, doctor.Warn)
}

func TestANodeOnADiskThatHasFailedSaysSoAndCanBeLookedInto(t *testing.T) {
	dir := t.TempDir()
	disktest.Mount(t, "ext4", 256<<20, dir)
	o := formedIn(t, dir)
	out, _ := exec.Command("mount", "-o", "remount,abort", dir).CombinedOutput() // old kernels do it, and say that it has failed
	if err := os.Mkdir(filepath.Join(dir, "trial"), 0o700); err == nil {
		t.Fatalf("the disk still takes writes: %s", out)
	}
	if err := Run(t.Context(), o); err == nil || !strings.HasPrefix(err.Error(), fault.ReadOnly) {
		t.Errorf("a start says %v", err)
	}
	if _, err := stopped.CompactStorage(dir, nil); err == nil || !strings.HasPrefix(err.Error(), fault.ReadOnly) {
		t.Errorf("a compaction says %v", err)
	}
	if r, err := stopped.CheckStorage(dir, nil); err != nil || len(r.Damage) > 0 || r.Rows == 0 || r.Entries == 0 {
		t.Errorf("a check says %v: %+v", err, r)
	}
	if _, err := stopped.Inspect(dir, true); err != nil {
		t.Errorf("an inspection says %v", err)
	}
	if _, err := stopped.DumpLog(dir, stopped.DumpOptions{}, func(stopped.DumpedEntry) error { return nil }); err != nil {
		t.Errorf("a dump of the log says %v", err)
	}
}

func TestLogAndTableOnDisksOfTheirOwnAreExaminedAndOutlastAReset(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, folder.Log)
	disktest.Mount(t, "ext4", 256<<20, log)
	disktest.Mount(t, "ext4", 256<<20, filepath.Join(dir, folder.Table))
	o := formedIn(t, dir)
	if out, err := exec.Command("mount", "-o", "remount,nobarrier", log).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	found, err := Doctor(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	for check, status := range map[string]string{"file system, log": doctor.Fail, "file system, table": doctor.OK, "disk space, table": doctor.OK} {
		if !slices.ContainsFunc(found, func(f doctor.Finding) bool { return f.Check == check && f.Status == status }) {
			t.Errorf("%s is not %s: %+v", check, status, found)
		}
	}

	if _, err := stopped.Reset(dir); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "*", "*")); len(left) > 0 {
		t.Errorf("the reset has left %v", left)
	}
	formedIn(t, dir)
}
