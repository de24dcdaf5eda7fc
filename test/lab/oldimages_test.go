//go:build lab

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

const fastDir = "/var/lib/fast"

// newOnThreeHosts returns a guest on host-b that has written a block. Its replica is on host-c, and may move only to host-f.
func newOnThreeHosts(t *testing.T) *owned {
	t.Helper()
	o := newOwned(t)
	o.says("protect shop --kind mirror --allowed-hosts host-b,host-c,host-f --to host-c --yes")
	o.on("host-b")
	o.write("host-b")
	return o
}

// maintainsItsHost drains and reopens host-b, and returns the guest there. The guest must have a replica all the time.
func (o *owned) maintainsItsHost(flags string) {
	o.t.Helper()
	o.says("maintain host-b --each true --dry-run "+flags, "REPLICATED THROUGHOUT")
	o.says("maintain host-b --each true --yes "+flags, "host-b is empty")
	o.says("failback --all --yes")
	o.on("host-b")
}

// image returns the path of the guest's disk on a host.
func (o *owned) image(at ft.HostID) string {
	o.t.Helper()
	return strings.TrimSpace(o.sh(at, `virsh -q domblklist shop | awk '{ print $2 }'`))
}

// wantUnused waits until the status lists an image of a host exactly once.
func (o *owned) wantUnused(at ft.HostID, image string) {
	o.t.Helper()
	eventually(o.t, time.Minute, "the list of unused images", func() error {
		s, err := status(o.t, o.at)
		for _, alarm := range s.Alarms {
			if alarm.Code == ft.AlarmKeptImage && alarm.Host == at && strings.Count(alarm.Text, image) == 1 {
				return nil
			}
		}
		return fmt.Errorf("%v: %w", s.Alarms, err)
	})
}

// copiesToFastPool moves the guest's disk to a pool that only host-b has, as the manual describes.
func (o *owned) copiesToFastPool() {
	o.t.Helper()
	definePool(o.t, "host-b", "fast", fastDir)
	o.t.Cleanup(func() {
		_ = labErr("exec", "host-b", "sh", "-c", "virsh pool-destroy fast; virsh pool-undefine fast; rm -r "+fastDir)
	})
	o.says("suspend-mirror shop -- ./lab virsh host-b blockcopy shop vda --dest " + fastDir + "/shop.qcow2 --transient-job --wait --pivot")
	o.on("host-b")
	o.write("host-b")
}

// The image from before a blockcopy stays on host-b, and host-f has an unrelated file with the same path.
func TestOldImagesDoNotBlockMaintenance(t *testing.T) {
	o := newOnThreeHosts(t)
	o.sh("host-f", "echo mine >"+ownedDisk)
	o.says("protect shop --to host-f --move --dry-run", "vda on host-f would be /var/lib/libvirt/images/shop-", "the unused image")
	o.copiesToFastPool()
	o.maintainsItsHost("")
	o.wantBlocks("host-b", o.image("host-b"), 2, "")
	o.wantUnused("host-b", ownedDisk)
	o.wantUnused("host-f", ownedDisk)
	o.wantBlocks("host-b", ownedDisk, 1, "")
	o.sh("host-f", "grep -qx mine "+ownedDisk)
}

func TestAGuestReturnsToItsLastPool(t *testing.T) {
	o := newOnThreeHosts(t)
	o.copiesToFastPool()
	o.sh("host-b", "rm "+ownedDisk)
	o.maintainsItsHost("")
	if got, want := o.image("host-b"), fastDir+"/shop.qcow2"; got != want {
		t.Fatalf("the guest has returned to %s, want %s", got, want)
	}
	o.wantBlocks("host-b", fastDir+"/shop.qcow2", 2, "")
}

func TestSnapshotsStayBehindOnlyOnRequest(t *testing.T) {
	o := newOnThreeHosts(t)
	o.says("suspend-mirror shop -- ./lab virsh host-b snapshot-create-as shop old")
	o.on("host-b")
	o.write("host-b")
	for _, command := range []string{"maintain host-b --each true --dry-run", "maintain host-b --each true --yes", "switch shop --yes", "drain host-b --primaries --yes"} {
		if out, errs, code := ftctl(t, o.at, strings.Fields(command)...); code != 5 || !strings.Contains(errs, `its snapshots ("old") would stay on host-b`) {
			t.Fatalf("ftctl %s: exit %d, want a refusal\n%s%s", command, code, out, errs)
		}
	}
	o.maintainsItsHost("--leave-snapshots")
	o.wantBlocks("host-b", o.image("host-b"), 2, "")
	o.wantUnused("host-b", ownedDisk)
	o.wantBlocks("host-b", ownedDisk, 1, "-l snapshot.name=old")

	// Images with an external snapshot cannot be compared, so a resync on host-b needs other images.
	o.sh("host-b", "virsh snapshot-create-as shop top --disk-only")
	overlay := o.image("host-b")
	o.says("switch shop --leave-snapshots --yes")
	at := o.line(t, "shop").Primary.Host
	o.on(at)
	other := "host-f"
	if at == "host-f" {
		other = "host-c"
	}
	o.says("cordon --yes " + other)
	t.Cleanup(func() { ftctl(t, o.at, "uncordon", other, "--yes") })
	o.says("stop shop --force --yes")
	o.sh(at, "qemu-io -c 'write -P 3 3M 64k' "+o.image(at))
	o.says("start shop --yes")
	o.wantUnused("host-b", overlay)
	eventually(t, 2*time.Minute, "the switchover to the new images", func() error { return typed("switch", "shop", "--to", "host-b", "--yes") })
	o.wantBlocks("host-b", o.image("host-b"), 3, "")
}

// host-c keeps the replica of a deleted guest, and is the only host to which a new guest of the same name can move its replica.
func TestADeletedGuestDoesNotBlockItsSuccessor(t *testing.T) {
	o := newOnThreeHosts(t)
	kept := ft.NameWhenDeleted("shop", lab(t, "virsh", "host-b", "domuuid", "shop"))
	t.Cleanup(func() {
		ftctl(t, o.at, "unprotect", kept, "--yes")
		_ = labErr("virsh", "host-c", "destroy "+kept+"; undefine "+kept)
	})
	o.sh("host-b", `virsh destroy shop; virsh undefine shop; rm shop.qcow2; qemu-img create -q -f qcow2 shop.qcow2 64M
		virsh define /run/shop.xml; virsh start shop`)
	eventually(t, time.Minute, "the leader's sight of the deletion", func() error {
		if out, errs, _ := ftctl(t, o.at, "protect", "shop", "--kind", "mirror", "--dry-run"); !strings.Contains(out, kept) {
			return fmt.Errorf("%s%s", out, errs)
		}
		return nil
	})
	o.says("protect shop --kind mirror --allowed-hosts host-b,host-c,host-f --to host-f --yes")
	o.says("maintain host-f --each true --dry-run", "REPLICATED THROUGHOUT")
	o.says("maintain host-f --each true --yes", "host-f is empty")
	o.says("status shop --exit-code")
	o.says("failover " + kept + " --force")
	o.sh("host-c", "virsh domstate "+kept+" | grep -q running")
	o.wantBlocks("host-c", ownedDisk, 1, "")
}
