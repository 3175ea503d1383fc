package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestWhatAPurgeLeaves: dpkg deletes only the settings that were in the package.
// Passwords and keys beside them are the script's to delete, data is nobody's.
func TestWhatAPurgeLeaves(t *testing.T) {
	sh, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("there is no shell: ", err)
	}
	script, err := os.ReadFile("packaging/postremove.sh")
	if err != nil {
		t.Fatal(err)
	}
	const secrets, others, data = "etc/parlor/resp-password etc/parlor/tls/chat.key", "etc/parlor/notes", "var/lib/parlor/identity.json"
	for _, c := range []struct{ call, there, left string }{
		{"remove", secrets + " " + data, secrets + " " + data},
		{"upgrade", secrets + " " + data, secrets + " " + data},
		{"0", secrets + " " + data, secrets + " " + data}, // rpm has no purge
		{"purge", secrets + " " + others + " " + data, others + " " + data},
		{"purge", secrets, ""},
		{"purge", "", ""},
	} {
		root := t.TempDir()
		for _, name := range strings.Fields(c.there) {
			path := filepath.Join(root, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		here := strings.NewReplacer("/etc/", root+"/etc/", "/var/", root+"/var/", "/run/", root+"/run/").Replace(string(script))
		if said, err := exec.CommandContext(t.Context(), sh, "-c", here, "postrm", c.call).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", c.call, err, said)
		}
		var left []string
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err == nil && (!d.IsDir() || d.Name() == "parlor") {
				name, _ := filepath.Rel(root, path)
				left = append(left, filepath.ToSlash(name))
			}
			return err
		})
		left = slices.DeleteFunc(left, func(name string) bool { // folders with something in them
			return slices.ContainsFunc(left, func(in string) bool { return strings.HasPrefix(in, name+"/") })
		})
		if err != nil || strings.Join(left, " ") != c.left {
			t.Errorf("after %s of %q, %q is left, not %q; %v", c.call, c.there, left, c.left, err)
		}
	}
}

// What the node asks of the kernel by number it does without if that refuses: so nobody
// would notice that the unit forbids it, but for a slower node.
func TestTheUnitAllowsWhatTheNodeAsksOfTheKernel(t *testing.T) {
	listing, err := exec.CommandContext(t.Context(), "systemd-analyze", "syscall-filter").Output()
	if err != nil {
		t.Skip("systemd does not tell its groups of calls: ", err)
	}
	groups, group := map[string][]string{}, ""
	for line := range strings.Lines(string(listing)) {
		if name := strings.TrimSpace(line); strings.HasPrefix(line, "@") {
			group = name
		} else {
			groups[group] = append(groups[group], name)
		}
	}
	allowed := map[string]bool{}
	var allow func(names []string, yes bool)
	allow = func(names []string, yes bool) {
		for _, name := range names {
			allowed[name] = yes
			if strings.HasPrefix(name, "@") {
				allow(groups[name], yes)
			}
		}
	}
	unit, err := os.ReadFile("packaging/parlor.service")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^SystemCallFilter=(~?)(.*)$`).FindAllStringSubmatch(string(unit), -1) {
		allow(strings.Fields(m[2]), m[1] == "")
	}
	allowed["setgroups"] = true // by commands that root types, not by the service
	for _, pattern := range []string{"../../*/*.go", "../../*/*/*.go"} {
		files, _ := filepath.Glob(pattern)
		for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.Contains(f, "test") }) {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range regexp.MustCompile(`\.SYS_(\w+)`).FindAllSubmatch(source, -1) {
				if call := strings.ToLower(string(m[1])); !allowed[call] {
					t.Errorf("%s calls %s, which the unit forbids", file, call)
				}
			}
		}
	}
}
