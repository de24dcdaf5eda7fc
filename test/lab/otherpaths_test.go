//go:build lab

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// These are the pool directories of the three hosts in TestHostsWithDifferentStoragePaths.
const (
	firstDir = "/var/lib/nvme/vms"
	tankDir  = "/var/lib/tank/guests"
	bigDir   = "/var/lib/big"
)

func definePool(t *testing.T, host ft.HostID, name, dir string) {
	lab(t, "exec", string(host), "sh", "-ec", `umask 022; mkdir -p $1; virsh -q pool-define-as $0 dir --target $1; virsh -q pool-start $0; virsh -q pool-autostart $0`, name, dir)
}

// wantPhrases checks that an output contains the phrases, regardless of its line breaks.
func wantPhrases(t *testing.T, output string, phrases ...string) {
	t.Helper()
	t.Log(output)
	for _, phrase := range phrases {
		if !strings.Contains(strings.Join(strings.Fields(output), " "), phrase) {
			fatalf(t, "want %q in\n%s", phrase, output)
		}
	}
}

// wantOn checks that the guest runs on a host with these images, both now and at its next start.
func (g *idleGuest) wantOn(host ft.HostID, vda, vdb string) {
	g.t.Helper()
	g.host = host
	wantPhrases(g.t, lab(g.t, "virsh", string(host), "domstate", realName), "running")
	for _, definition := range []string{"", " --inactive"} {
		wantPhrases(g.t, lab(g.t, "virsh", string(host), "domblklist "+realName+definition), "vda "+vda, "vdb "+vdb)
	}
}

// data returns a digest of each disk. Unlike content, it asks QEMU for the paths, so it also works for a volume of a pool.
func (g *idleGuest) data() string {
	g.t.Helper()
	return lab(g.t, "exec", string(g.host), "bash", "-ec", `virsh -q domstats $0 --block | sed -n 's/.*path=//p' | while read file; do
		qemu-img convert -U $file /var/lib/content; truncate -s 16M /var/lib/content; cksum </var/lib/content; done`, realName)
}

func (g *idleGuest) wantData(after, want string) {
	g.t.Helper()
	if got := g.data(); got != want || len(strings.Fields(want)) != 4 {
		fatalf(g.t, "after %s, the guest has\n%swant\n%s", after, got, want)
	}
}

// rollBackTo overwrites both disks, and rolls the guest back in place.
func (g *idleGuest) rollBackTo(point int, want string) {
	g.t.Helper()
	g.write(0, 8, "0 1M")
	g.write(1, 9, "0 1M")
	preview := must(g.t, append([]string{"restore", "--dry-run"}, inPlace(point)...)...)
	if strings.Contains(preview, "was taken from") || strings.Contains(preview, "new image") {
		errorf(g.t, "the rollback does not recognize the guest's images:\n%s", preview)
	}
	restoreInCluster(g.t, inPlace(point)...)
	g.awaitProtection()
	g.wantData("the rollback", want)
}

// The guest starts on host-a. host-c has its pool in another directory, in which another guest has a disk with the same file
// name. host-e has a pool with another name, which its setting names. The guest's second disk is a volume of the pool, and its
// UEFI variables are in the pool's directory.
func TestHostsWithDifferentStoragePaths(t *testing.T) {
	emptyLab(t)
	t.Setenv("FTLAB_FAILOVER", "auto")
	t.Setenv("FTLAB_REPLICA_POOL", "big")
	lab(t, "configure")
	t.Cleanup((&realGuest{t: t}).tell)
	definePool(t, "host-a", "vms", firstDir)
	definePool(t, "host-c", "vms", tankDir)
	definePool(t, "host-e", "big", bigDir)
	const otherImage = tankDir + "/db.qcow2"
	lab(t, "exec", "host-c", "sh", "-ec", `echo other >$0; echo "$1" >/run/other.xml; virsh -q define /run/other.xml`, otherImage,
		`<domain type="qemu"><name>other</name><memory unit="MiB">32</memory><os><type machine="pc">hvm</type></os>
		<devices><disk type="file"><source file="`+otherImage+`"/><target dev="vda"/></disk></devices></domain>`)
	lab(t, "exec", "host-a", "sh", "-ec", `cd $0; qemu-img create -q -f qcow2 db.qcow2 8M; head -c 4M /dev/urandom >data.raw; virsh -q pool-refresh vms`, firstDir)
	p := &proven{requiredGuest: &requiredGuest{protectedGuest: &protectedGuest{at: realAsks}, host: "host-a", replica: "host-c"}}
	p.settled(t)
	p.define(t, realName, `<os firmware="efi"><type machine="pc">hvm</type><nvram>`+firstDir+`/db_VARS.fd</nvram></os><devices>
		<interface type="bridge"><source bridge="br0"/><model type="virtio"/><rom enabled="no"/></interface>
		<disk type="file"><driver type="qcow2"/><source file="`+firstDir+`/db.qcow2"/><target dev="vda"/></disk>
		<disk type="volume"><driver type="raw"/><source pool="vms" volume="data.raw"/><target dev="vdb"/></disk></devices>`)
	uuid := strings.TrimSpace(lab(t, "virsh", "host-a", "domuuid", realName))
	renamed := fmt.Sprintf("%s/db-%.8s.qcow2", tankDir, uuid)

	wantFailure(t, "libvirt.replica_pool", "protect", realName, "--kind", "mirror", "--to", "host-d")
	wantPhrases(t, must(t, append(p.protection(realName), "--dry-run")...), "vda on host-c would be "+renamed, "vdb on host-c would be "+tankDir+"/data.raw")
	must(t, p.protection(realName)...)
	g := &idleGuest{farSite: newFarSite(t, "--all"), t: t}
	g.restart(rarePoints...)
	g.nextPoint(realName)
	g.awaitProtection()
	wantPhrases(t, must(t, "status", realName), "vda on host-c is "+renamed, "vdb on host-c is "+tankDir+"/data.raw")

	must(t, "resize", realName, "vda", "16MiB", "--yes")
	g.write(0, 1, "12M 1M")
	must(t, "verify", realName)
	point, data := pointNow(t).Number, g.data()
	g.rollBackTo(point, data)
	g.wantOn("host-a", firstDir+"/db.qcow2", "data.raw")

	must(t, "switch", realName, "--yes")
	g.wantOn("host-c", renamed, "data.raw")
	g.wantData("the switchover", data)
	g.awaitProtection()
	must(t, "protect", realName, "--to", "host-e", "--move", "--yes")
	eventually(t, time.Minute, "host-a has no copy", func() error {
		return labErr("exec", "host-a", "sh", "-c", `test ! -e $0/db.qcow2 -a ! -e $0/data.raw`, firstDir)
	})
	g.awaitProtection()
	g.write(1, 2, "1M 1M")
	late := g.data()

	must(t, "cordon", "host-c", "--yes") // Its stale copy is to stay.
	g.loseHost()
	g.wantOn("host-e", bigDir+"/db.qcow2", bigDir+"/data.raw")
	g.wantData("the failover", late)
	eventually(t, time.Minute, "host-c retires its copy", func() error {
		return labErr("exec", "host-c", "grep", "-q", `"retired"`, "/var/lib/ftagent/copy-"+uuid+".json")
	})
	if err := labErr("virsh", "host-c", "start", realName); err == nil || !strings.Contains(err.Error(), "is stale") {
		fatalf(t, "virsh start of the stale copy: %v, want the hook's refusal", err)
	}

	must(t, "protect", realName, "--to", "host-a", "--yes")
	g.awaitProtection()
	g.rollBackTo(point, data)
	g.wantOn("host-e", bigDir+"/db.qcow2", bigDir+"/data.raw")
	must(t, "verify", realName)
	must(t, "switch", realName, "--to", "host-a", "--yes")
	g.wantOn("host-a", firstDir+"/db.qcow2", firstDir+"/data.raw")
	g.wantData("the return", data)
	if definition := lab(t, "virsh", "host-a", "dumpxml", "--inactive", realName); strings.Contains(definition, "origins") {
		errorf(t, "the guest has its original paths, and still records origins:\n%s", definition)
	}
	if content := lab(t, "exec", "host-c", "cat", otherImage); content != "other\n" {
		errorf(t, "the other guest's image has %.40q", content)
	}
}
