//go:build lab

package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ftagent/internal/ft"
)

// An administrator changes things on the host of a replica. The guest is not shown as protected meanwhile, and the agent
// repairs what it can. The replica never mistakes the files of the guest, or of another guest, for its own.
//
//test:long
func TestReplicaIsChecked(t *testing.T) {
	emptyLab(t)
	seed := drive{target: "hdc", bus: "ide", device: "ide0-1-0", format: "raw", readOnly: true}
	r := &row{name: "web", host: firstHost, shape: &shape{
		drives: []drive{vda("qcow2"), seed}, uefi: true,
		devices: "<interface type='bridge'><source bridge='br0'/><model type='virtio'/><rom enabled='no'/></interface>" +
			"<disk type='file' device='disk'><source file='/var/lib/libvirt/images/config.img'/><target dev='vdb' bus='virtio'/><readonly/></disk>" +
			"<disk type='file' device='cdrom'><source file='/var/lib/libvirt/only-here/tools.iso'/><target dev='hdd' bus='ide'/></disk>",
	}}
	must := r.must(t)
	var (
		image, vars = outside(replicaHost, r.image(vda("qcow2"), "qcow2")), "/var/lib/libvirt/qemu/nvram/web_VARS.fd"
		theirs      = outside(replicaHost, r.image(seed, "raw"))
		config      = "/var/lib/libvirt/images/config.img"
	)
	must("a read-only disk", os.WriteFile(outside(firstHost, config), bytes.Repeat([]byte("config"), 1<<20), 0o644))
	tools := outside(firstHost, "/var/lib/libvirt/only-here/tools.iso")
	must("a CD in no pool", errors.Join(os.Mkdir(filepath.Dir(tools), 0o755), os.WriteFile(tools, bytes.Repeat([]byte("cd"), 1<<10), 0o644)))
	must("create", r.create())
	must("both hosts see the same variables", os.Link(outside(firstHost, vars), outside(replicaHost, vars)))
	must("another guest's seed", os.WriteFile(theirs, []byte("theirs"), 0o644))
	must("protect", soon(func() error {
		return typed("protect", r.name, "--kind", "mirror", "--to", string(replicaHost), "--yes")
	}))
	must("protected", r.inSync(0))
	must("write", r.write())
	must("title", r.titled(replicaHost, "ftagent: replica of web, which runs on host-b"))

	lab(t, "exec", string(replicaHost), "ip", "link", "set", "br0", "down", "name", "br1")
	must("without the bridge", r.degraded("br0"))
	lab(t, "exec", string(replicaHost), "ip", "link", "set", "br1", "name", "br0", "up")
	must("with the bridge", r.inSync(0))

	must("delete a medium", os.Remove(outside(replicaHost, config)))
	lab(t, "virsh", string(replicaHost), "undefine", r.name, "--keep-nvram")
	must("mended", soon(func() error {
		_, err := os.Stat(outside(replicaHost, config))
		if info := lab(t, "virsh", string(replicaHost), "dominfo", r.name); !strings.Contains(strings.Join(strings.Fields(info), " "), "Persistent: yes") {
			return errors.New(info)
		}
		return err
	}))

	must("an older image", errors.Join(copyImage(outside(firstHost, r.image(vda("qcow2"), "qcow2")), image+".old"), r.write(), os.Rename(image+".old", image)))
	must("a new replica", r.inSync(r.generation))

	must("switch", typed("switch", r.name, "--yes"))
	r.host = replicaHost
	must("arrived", errors.Join(r.inSync(0), r.compare(), r.titled(replicaHost, ""), r.titled(firstHost, "ftagent: replica of web, which runs on host-d")))
	if drives := lab(t, "virsh", string(replicaHost), "domblklist", r.name); !strings.Contains(drives, "-tools.iso") {
		t.Errorf("want the CD under another name:\n%s", drives)
	}
	must("back", typed("switch", r.name, "--yes"))
	r.host = firstHost
	must("unprotect", errors.Join(r.inSync(0), typed("unprotect", r.name, "--yes")))
	must("what is left", soon(func() error {
		left := lab(t, "exec", string(replicaHost), "sh", "-c", "cd /var/lib/libvirt; ls images qemu/nvram | grep -e web -e config -e tools; cat images/web-hdc.raw")
		if want := "web-hdc.raw\nweb_VARS.fd\ntheirs"; left != want {
			return fmt.Errorf("%q, want %q", left, want)
		}
		return nil
	}))
	must("a cold start", errors.Join(r.restart(), r.compare()))
}

// A guest runs without its replica, and its host dies. Only --outdated starts it, and says since when writes are missing.
//
//test:long
func TestAnOutdatedReplicaIsTheLastResort(t *testing.T) {
	confirmFailovers(t)
	emptyLab(t)
	r := &row{name: "web", host: firstHost, shape: &shape{drives: []drive{vda("qcow2")}}}
	must := r.must(t)
	must("create", r.create())
	must("protect", soon(func() error {
		return typed("protect", r.name, "--kind", "mirror", "--to", string(replicaHost), "--yes")
	}))
	must("write", errors.Join(r.inSync(0), r.write()))
	must("suspend", typed("suspend-mirror", r.name, "--begin", "--for", "1h"))
	_, err := r.qemuIO(r.disks[0], "write -P 0x77 0 65536")
	must("a write that the replica lacks", err)
	lab(t, "crash", string(firstHost))
	must("the dry run", soon(func() error {
		dryRun := []string{"failover", "web", "--outdated", "--force", "--dry-run"}
		out, errs, code := ftctl(t, "host-a", dryRun...)
		if code != 0 || !strings.Contains(out+errs, "is missing at least all writes since") {
			return fmt.Errorf("exit %d: %s%s", code, out, errs)
		}
		return nil
	}))
	if _, errs, code := ftctl(t, "host-a", "failover", "web", "--force", "--yes"); code != 5 || !strings.Contains(errs, "--outdated") {
		t.Errorf("--force alone: exit %d, want a refusal that names the flag: %s", code, errs)
	}
	must("failover", typed("failover", "web", "--outdated", "--force", "--yes"))
	r.host = replicaHost
	must("the disk is as it was then", r.compare())
}

// emptyLab gives a test a lab without guests, and leaves a new one behind.
func emptyLab(t testing.TB) {
	t.Helper()
	t.Cleanup(func() {
		if err := errors.Join(labErr("down"), labErr("up")); err != nil {
			t.Error(err)
		}
	})
	clearProtected()
	lab(t, "guests", "clear")
	lab(t, "mend")
	stand(t)
	installFirmware(t)
	settled(t, "host-a")
}

// must returns a function that ends the test if a step has failed.
func (r *row) must(t *testing.T) func(step string, err error) {
	t.Helper()
	return func(step string, err error) {
		t.Helper()
		if err != nil {
			fatalf(t, "%s: %v\n%s", step, err, r.logs())
		}
	}
}

// titled checks how the title of the guest's process on a host begins. Empty: it has none.
func (r *row) titled(h ft.HostID, want string) error {
	doc, err := virshOn(h, "dumpxml", r.name)
	_, title, _ := strings.Cut(doc, "\n  <title>")
	if err == nil && (!strings.HasPrefix(title, want) || want == "" && title != "") {
		err = fmt.Errorf("its title on %s is %.80q, want %q", h, title, want)
	}
	return err
}

// degraded waits until ftctl says why the guest is not protected.
func (r *row) degraded(why string) error {
	return soon(func() error {
		l, err := r.pair()
		if err == nil && (l.Protection.State != ft.ProtectionDegraded || !strings.Contains(l.Protection.Reason, why)) {
			err = fmt.Errorf("want it degraded because of %s: %+v", why, *l.Protection)
		}
		return err
	})
}
