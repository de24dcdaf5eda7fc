// Package scripts tests what the packages do when they are installed, upgraded and removed.
package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// run runs a script that must succeed.
func run(t *testing.T, root, script, arg string) string {
	t.Helper()
	out, err := try(t, root, script, arg, nil)
	if err != nil {
		t.Fatalf("%s %s: %v: %s", script, arg, err, out)
	}
	return out
}

func program(t *testing.T, path, script string) {
	t.Helper()
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
}

// try runs a script as dpkg does for another root. Of the programs that it calls, only those that make or edit text files are real. The others
// do nothing, or what fakes says.
func try(t *testing.T, root, script, arg string, fakes map[string]string) (string, error) {
	t.Helper()
	bin := t.TempDir()
	for _, name := range []string{"ftagent", "restorecon", "rm", "rmdir", "semodule", "systemctl", "systemd-sysusers", "systemd-tmpfiles"} {
		program(t, filepath.Join(bin, name), fakes[name])
	}
	for _, name := range []string{"grep", "mkdir", "sed", "touch"} {
		is, err := exec.LookPath(name)
		if err == nil {
			err = os.Symlink(is, filepath.Join(bin, name))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	c := exec.Command("/bin/sh", script, arg)
	c.Env = []string{"PATH=" + bin, "DPKG_ROOT=" + root}
	out, err := c.CombinedOutput()
	return string(out), err
}

// On Debian 12, the package's AppArmor rule is in effect from its installation until it is purged.
func TestAppArmorRule(t *testing.T) {
	const (
		old  = "  #include <local/abstractions/libvirt-qemu>\n"                                                             // Debian 12
		late = "  include if exists <abstractions/libvirt-qemu.d>\n  include if exists <local/abstractions/libvirt-qemu>\n" // Debian 13
		line = "include if exists <abstractions/libvirt-qemu.d/ftagent>\n"
		own  = "/srv/images/** rwk,\n"
	)
	tests := []struct {
		name, libvirt, before, installed, purged string
	}{
		{name: "Debian 12", libvirt: old, installed: line},
		{name: "Debian 12 with rules of the user", libvirt: old, before: own, installed: own + line, purged: own},
		{name: "Debian 12, and the last line has no end", libvirt: old, before: "/a r,", installed: "/a r,\n" + line, purged: "/a r,\n"},
		{name: "typed before", libvirt: old, before: line + own, installed: line + own, purged: own},
		{name: "commented out", libvirt: old, before: "#" + line, installed: "#" + line},
		{name: "Debian 13", libvirt: late, before: own, installed: own, purged: own},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			root := t.TempDir()
			rules := filepath.Join(root, "etc/apparmor.d")
			local := filepath.Join(rules, "local/abstractions/libvirt-qemu")
			for name, text := range map[string]string{
				filepath.Join(rules, "abstractions/libvirt-qemu"):           tt.libvirt,
				filepath.Join(rules, "abstractions/libvirt-qemu.d/ftagent"): own,
				local: tt.before,
			} {
				if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			is := func(when, want string) {
				t.Helper()
				if b, err := os.ReadFile(local); err != nil || string(b) != want {
					t.Errorf("%s: %q, %v, want %q", when, b, err, want)
				}
			}
			if said := run(t, root, "postinstall.sh", "configure"); (said != "") != (tt.installed != tt.before) {
				t.Errorf("it says %q", said)
			}
			is("installed", tt.installed)
			run(t, root, "postinstall.sh", "configure")
			is("upgraded", tt.installed)
			run(t, root, "postremove.sh", "remove")
			is("removed", tt.installed)
			run(t, root, "postremove.sh", "purge")
			is("purged", tt.purged)
		})
	}
}

func TestAppArmorRuleBeforeLibvirtIsSetUp(t *testing.T) {
	root := t.TempDir()
	rules := filepath.Join(root, "etc/apparmor.d")
	os.MkdirAll(rules+"/abstractions/libvirt-qemu.d", 0o700)
	os.WriteFile(rules+"/abstractions/libvirt-qemu.d/ftagent", nil, 0o600)
	os.WriteFile(rules+"/abstractions/libvirt-qemu.dpkg-new", []byte("#include <local/abstractions/libvirt-qemu>\n"), 0o600)
	run(t, root, "postinstall.sh", "configure")
	if got, err := os.ReadFile(rules + "/local/abstractions/libvirt-qemu"); !strings.Contains(string(got), "libvirt-qemu.d/ftagent") {
		t.Errorf("got %q, %v, want our line", got, err)
	}
}
