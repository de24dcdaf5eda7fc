//go:build lab

package lab

import (
	"bufio"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// owned is a guest without a system, whose owner makes snapshots and backups. The test writes to its disk through QEMU.
type owned struct {
	*protectedGuest
	t      *testing.T
	blocks int // how many it has written
}

const ownedDisk = "/var/lib/libvirt/images/shop.qcow2"

// newOwned starts the guest on host-b.
func newOwned(t *testing.T) *owned {
	t.Helper()
	lab(t, "mend")
	o := &owned{protectedGuest: &protectedGuest{at: "host-e"}, t: t}
	o.settled(t)
	t.Cleanup(func() {
		tell(t)
		ftctl(t, o.at, "unprotect", "shop", "--yes")
		for _, h := range []string{"host-b", "host-c", "host-f"} {
			_ = labErr("exec", h, "sh", "-c", "virsh destroy shop; virsh undefine shop --snapshots-metadata --checkpoints-metadata; "+
				"rm -f /var/lib/libvirt/images/shop*; virsh pool-refresh default")
		}
	})
	o.sh("host-b", `qemu-img create -q -f qcow2 `+ownedDisk+` 64M
		echo "<domain type='qemu'><name>shop</name><memory unit='MiB'>64</memory><os><type arch='x86_64' machine='pc'>hvm</type></os><devices>
		<disk type='file'><driver name='qemu' type='qcow2'/><source file='`+ownedDisk+`'/><target dev='vda' bus='virtio'/></disk></devices></domain>" >/run/shop.xml
		virsh define /run/shop.xml; virsh start shop`)
	eventually(t, time.Minute, "the leader's sight of the guest", func() error {
		if _, errs, code := ftctl(t, o.at, "protect", "shop", "--kind", "mirror", "--dry-run"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	return o
}

func (o *owned) sh(at ft.HostID, script string) string {
	o.t.Helper()
	return lab(o.t, "exec", string(at), "sh", "-ec", "cd /var/lib/libvirt/images\n"+script)
}

// write writes the next block.
func (o *owned) write(at ft.HostID) {
	o.t.Helper()
	o.blocks++
	lab(o.t, "virsh", string(at), "qemu-monitor-command", "shop", "--hmp",
		fmt.Sprintf(`qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -P %d %[1]dM 64k"`, o.blocks))
}

// wantBlocks checks that an image has the first n blocks, and not the next one. options are for qemu-img convert.
func (o *owned) wantBlocks(at ft.HostID, image string, n int, options string) {
	o.t.Helper()
	script := fmt.Sprintf("qemu-img convert -U %s -O raw %s shop.read; qemu-io -f raw -c 'read -P 0 %dM 64k'", options, image, n+1)
	for i := 1; i <= n; i++ {
		script += fmt.Sprintf(" -c 'read -P %d %[1]dM 64k'", i)
	}
	o.sh(at, script+" shop.read")
}

// says runs ftctl, and wants these words in its output.
func (o *owned) says(command string, words ...string) {
	o.t.Helper()
	out := o.ftctl(o.t, strings.Fields(command)...)
	for _, w := range words {
		if !strings.Contains(out, w) {
			o.t.Errorf("ftctl %s does not say %q:\n%s", command, w, out)
		}
	}
}

// on waits until the guest is protected on a host.
func (o *owned) on(at ft.HostID) {
	o.t.Helper()
	eventually(o.t, time.Minute, "the protected guest on "+string(at), func() error {
		l := o.line(o.t, "shop")
		if l.Primary == nil || l.Primary.Host != at || len(l.Secondaries) == 0 || l.Protection == nil || l.Protection.State != ft.ProtectionProtected {
			return fmt.Errorf("%+v", l)
		}
		return nil
	})
}

func (o *owned) wantKept(want bool) error {
	s, err := status(o.t, o.at)
	if is := slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmKeptImage }); err == nil && is != want {
		return fmt.Errorf("alarms: %v", s.Alarms)
	}
	return err
}

// backUp makes a backup and a checkpoint of that name: a full one, or of what has changed since another checkpoint.
func (o *owned) backUp(at ft.HostID, name, since string) error {
	incremental := ""
	if since != "" {
		incremental = "<incremental>" + since + "</incremental>"
	}
	o.sh(at, fmt.Sprintf(`rm -f shop-%[1]s.bak; echo "<domaincheckpoint><name>%[1]s</name></domaincheckpoint>" >/run/point.xml
		echo "<domainbackup>%[2]s<disks><disk name='vda' type='file'><target file='$PWD/shop-%[1]s.bak'/><driver type='qcow2'/></disk></disks></domainbackup>" >/run/job.xml`, name, incremental))
	if err := labErr("exec", string(at), "virsh", "backup-begin", "shop", "/run/job.xml", "/run/point.xml"); err != nil {
		return err
	}
	eventually(o.t, time.Minute, "the end of the backup", func() error {
		if out := lab(o.t, "virsh", string(at), "domjobinfo", "shop"); !strings.Contains(out, "None") {
			return errors.New(out)
		}
		return nil
	})
	if since != "" {
		o.sh(at, fmt.Sprintf("qemu-img rebase -u -F qcow2 -b shop-%s.bak shop-%s.bak", since, name))
	}
	return nil
}

func (o *owned) mustBackUp(at ft.HostID, name, since string) {
	o.t.Helper()
	if err := o.backUp(at, name, since); err != nil {
		o.t.Fatal(err)
	}
	o.wantBlocks(at, "shop-"+name+".bak", o.blocks, "")
}

// A switch waits for a backup. Back on its host, the guest's chain of incremental backups has what it wrote on the other one. If the
// replica's QEMU was killed meanwhile, the chain ends with an error, and a new one can have the old names.
//
//test:long
func TestBackupsAcrossASwitch(t *testing.T) {
	o := newOwned(t)
	o.says("protect shop --kind mirror --to host-c --yes")
	o.on("host-b")
	o.write("host-b")
	o.mustBackUp("host-b", "monday", "")

	o.sh("host-b", `echo "<domainbackup mode='pull'><server transport='unix' socket='/var/lib/libvirt/qemu/shop.sock'/></domainbackup>" >/run/job.xml
		virsh backup-begin shop /run/job.xml`)
	o.says("switch shop --dry-run", `checkpoints ("monday") stay on host-b`, "would wait for a backup to finish")
	o.switchAfter(func() {
		o.wantBlocks("host-b", "'nbd+unix:///vda?socket=/var/lib/libvirt/qemu/shop.sock'", 1, "")
		lab(t, "virsh", "host-b", "domjobabort", "shop")
	})
	o.on("host-c")
	o.write("host-c")
	o.says("switch shop --yes")
	o.on("host-b")
	o.mustBackUp("host-b", "tuesday", "monday")

	o.says("switch shop --yes")
	o.on("host-c")
	o.write("host-c")
	generation := o.line(t, "shop").Protection.Generation
	o.sh("host-b", `kill -9 "$(cat /run/libvirt/qemu/shop.pid)"`)
	eventually(t, 2*time.Minute, "the resync", func() error {
		if l := o.line(t, "shop"); l.Protection.Generation == generation {
			return fmt.Errorf("%+v", l.Protection)
		}
		return nil
	})
	o.on("host-c")
	o.says("switch shop --yes")
	o.on("host-b")
	if err := o.backUp("host-b", "wednesday", "tuesday"); err == nil {
		t.Error("the chain goes on although QEMU has lost its bitmaps")
	}
	lab(t, "virsh", "host-b", "checkpoint-delete", "shop", "monday", "--children")
	o.mustBackUp("host-b", "monday", "")
	o.write("host-b")
	o.mustBackUp("host-b", "tuesday", "monday")

	o.says("switch shop --yes")
	o.on("host-c")
	o.says("unprotect shop --yes", `checkpoints on host-b ("monday", "tuesday") are deleted`)
	if out := o.sh("host-b", "virsh list --all --name; ls"); strings.Contains(out, "shop\n") || strings.Contains(out, "shop.qcow2") {
		t.Errorf("the replica is left:\n%s", out)
	}
}

// switchAfter switches the guest, and calls end when ftctl says that it waits.
func (o *owned) switchAfter(end func()) {
	o.t.Helper()
	cmd := exec.CommandContext(o.t.Context(), bin("ftctl"), "--socket", socket(o.at), "switch", "shop", "--yes")
	out, err := cmd.StdoutPipe()
	if err == nil {
		cmd.Stderr = cmd.Stdout
		err = cmd.Start()
	}
	if err != nil {
		o.t.Fatal(err)
	}
	said, waited := "", false
	for lines := bufio.NewScanner(out); lines.Scan(); said += lines.Text() + "\n" {
		if !waited && strings.Contains(lines.Text(), "waiting for a backup to finish") {
			waited = true
			end()
		}
	}
	if err := cmd.Wait(); err != nil || !waited {
		o.t.Fatalf("switch: %v, waited: %v\n%s", err, waited, said)
	}
}

// The snapshots that a guest leaves on a host survive what it writes elsewhere, and the end of the replica that has them.
//
//test:long
func TestSnapshotsSurviveTheirReplica(t *testing.T) {
	tests := []struct {
		name, take string
		named      bool   // libvirt knows the snapshot
		read       string // options with which qemu-img reads it from the first image
	}{
		{name: "internal", take: "old", named: true, read: "-l snapshot.name=old"},
		{name: "internal without metadata", take: "old --no-metadata", read: "-l snapshot.name=old"},
		{name: "external", take: "old --disk-only", named: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			o := newOwned(t)
			o.write("host-b")
			o.sh("host-b", "virsh snapshot-create-as shop "+tt.take)
			var stay, kept []string
			if tt.named {
				stay, kept = []string{`snapshots ("old") stay on host-b`}, []string{"its images on host-b are kept"}
			}
			o.says("protect shop --kind mirror --to host-c --yes", stay...)
			o.on("host-b")
			o.says("switch shop --leave-snapshots --yes", stay...)
			o.on("host-c")
			o.write("host-c")
			o.says("unprotect shop --yes", kept...)
			eventually(t, time.Minute, "the alarm", func() error { return o.wantKept(true) })
			o.wantBlocks("host-b", ownedDisk, 1, tt.read)
			if tt.named { // the saved description is one that libvirt takes
				o.sh("host-b", `uuid=$(sed -n 's/.*<uuid>\(.*\)<.*/\1/p' shop.*.snapshot-1.xml | head -1)
					sed -i "s|<name>shop</name>|&<uuid>$uuid</uuid>|" /run/shop.xml; virsh define /run/shop.xml
					virsh snapshot-create shop shop.*.snapshot-1.xml --redefine; virsh snapshot-info shop old`)
			}
			o.sh("host-b", "rm shop.*")
			eventually(t, time.Minute, "the end of the alarm", func() error { return o.wantKept(false) })
		})
	}
}
