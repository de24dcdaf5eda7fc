//go:build lab

package lab

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// withGuestfish returns the arguments of an ftctl restore that reads the archive's directory from outside, because the lab's hosts have no
// kernel for libguestfs.
func withGuestfish(t testing.TB, args ...string) []string {
	install(t, "/usr/bin/guestfish", "guestfish")
	install(t, "/boot/vmlinuz*", "linux-image-cloud-amd64")
	t.Setenv("LIBGUESTFS_BACKEND_SETTINGS", "force_tcg") // like the lab's guests: under a nested KVM such as PVM, an ordinary kernel hangs
	return append([]string{"restore", realName, "--dir", outside(archiveHost, archiveDir)}, args...)
}

// Files come out of an encrypted point. Their names and links mean nothing on the archive.
//
//test:long
func TestAnArchiveGivesFiles(t *testing.T) {
	const odd = `/data/a "b" | touch c`
	_, err := outputOf("sh", "-ec", `cd $0; mkdir data etc; echo inside >etc/passwd; ln -s /etc/passwd ".$1"; mkfs.ext4 -qF -d . $2 16M`, t.TempDir(), odd, dir+"/shared/plain")
	if err != nil {
		t.Fatal(err)
	}
	newIdleGuest(t, `qemu-img convert --object secret,id=s,data=$1 -O qcow2 -o encrypt.format=luks,encrypt.key-secret=s,encrypt.iter-time=10 /run/lab/shared/plain $0vda`,
		`<os><type machine="pc">hvm</type></os><devices>`+idleDisk("vda", "qcow2", luksElement)+`</devices>`)
	out, settings := t.TempDir(), outside(archiveHost, "/etc/ftagent-archive/archive.toml")
	must(t, withGuestfish(t, "--config", settings, "--file", odd, "--to", out)...)
	if has, err := os.ReadFile(filepath.Join(out, filepath.Base(odd))); string(has) != "inside\n" {
		errorf(t, "the link has given %q, %v; want the guest's own file", has, err)
	}
	must(t, withGuestfish(t, "--config", settings, "--file", "/dev/sda:/data/", "--to", out)...)
	if has, err := outputOf("tar", "tvf", out+"/data.tar"); !strings.Contains(has, "-> /etc/passwd") {
		errorf(t, "the directory has given %q, %v", has, err)
	}
	if said := must(t, withGuestfish(t, "--config", settings, "--list", "/etc")...); !strings.Contains(said, "passwd") {
		errorf(t, "the list lacks the file:\n%s", said)
	}
	wantFailure(t, "the restore point has no /etc/shadow", withGuestfish(t, "--config", settings, "--file", "/etc/shadow", "--to", out)...)
}
