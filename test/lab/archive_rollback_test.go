//go:build lab

package lab

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// rarePoints leaves the points to the test.
var rarePoints = []string{`every = "1h"`, `max_requested = 100`}

// idleGuest is the guest db without a system. The test writes to its disks through its QEMU.
type idleGuest struct {
	*farSite
	t    *testing.T
	host ft.HostID // where it ran last
}

const (
	idleImages  = "/var/lib/libvirt/images/idle-"
	luksElement = `<encryption format="luks"><secret type="passphrase" uuid="` + secretUUID + `"/></encryption>`
)

func idleDisk(target, format, more string) string {
	return `<disk type="file"><driver type="` + format + `"/><source file="` + idleImages + target + `"/><target dev="` + target + `"/>` + more + `</disk>`
}

// newIdleGuest runs a script that makes the images, and protects the guest.
func newIdleGuest(t *testing.T, script, elements string) *idleGuest {
	emptyLab(t)
	t.Setenv("FTLAB_FAILOVER", "auto")
	lab(t, "configure")
	t.Cleanup((&realGuest{t: t}).tell)
	p := &proven{requiredGuest: &requiredGuest{protectedGuest: &protectedGuest{at: realAsks}, host: "host-a", replica: "host-c"}}
	p.settled(t)
	if err := cmp.Or(giveSecret(hosts...), makeEncrypted("./lab", "exec", "host-a", "sh", "-ec", script, idleImages, passphrase)); err != nil {
		t.Fatal(err)
	}
	p.start(t, realName, elements)
	must(t, "cordon", string(realAsks), "--yes")
	g := &idleGuest{farSite: newFarSite(t, "--all"), t: t, host: p.host}
	g.restart(rarePoints...)
	g.nextPoint(realName)
	return g
}

func (g *idleGuest) awaitProtection() {
	g.t.Helper()
	(&realGuest{t: g.t}).awaitProtection()
	g.host = (&realGuest{t: g.t}).line().Host
}

func (g *idleGuest) write(disk, pattern int, where string) {
	writeTo(g.t, g.host, realName, disk, pattern, where)
}

func writeTo(t *testing.T, host ft.HostID, guest string, disk, pattern int, where string) {
	for _, command := range []string{fmt.Sprintf("write -P %d %s", pattern, where), "flush"} {
		lab(t, "virsh", string(host), "qemu-monitor-command", guest, "--hmp", fmt.Sprintf(`qemu-io -d /machine/peripheral/virtio-disk%d/virtio-backend "%s"`, disk, command))
	}
}

// contentOn returns a digest of the first 80 MiB of each disk of a guest, in which a disk's end counts as zeroes.
func contentOn(t *testing.T, host ft.HostID, guest string) string {
	t.Helper()
	return lab(t, "exec", string(host), "bash", "-ec", `virsh -q domblklist $0 | sort | while read disk file; do
		case $(qemu-img info -U $file) in
		*"format: qcow2"*"encrypted: yes"*) format=qcow2,encrypt.key-secret=s;; *"format: luks"*) format=luks,key-secret=s;; *"format: qcow2"*) format=qcow2;; *) format=raw;;
		esac
		[ -f $file ] || format=$format,file.driver=host_device
		qemu-img convert -U --object secret,id=s,data=$1 --image-opts driver=$format,file.filename=$file /var/lib/content
		truncate -s 80M /var/lib/content; echo $disk $(cksum </var/lib/content); done`, guest, passphrase)
}

func (g *idleGuest) content() string { return contentOn(g.t, g.host, realName) }

func (g *idleGuest) wantContent(after, want string) {
	g.t.Helper()
	if g.awaitProtection(); g.content() != want || want == "" {
		fatalf(g.t, "after %s, the guest has\n%swant\n%s", after, g.content(), want)
	}
}

// loseHost cuts the power of the guest's host until the guest runs on another.
func (g *idleGuest) loseHost() { failOverFrom(g.t, g.host) }

func failOverFrom(t *testing.T, host ft.HostID) {
	lab(t, "crash", string(host))
	eventually(t, 3*time.Minute, "the failover", func() error {
		if l, err := realLine(); err != nil || l.Host == host || l.State != overview.ServiceRunning {
			return fmt.Errorf("%+v: %w", l, err)
		}
		return nil
	})
	powerOn(t, host)
}

func pointNow(t testing.TB, more ...string) ui.PointSummary {
	t.Helper()
	var answer ui.PointsAnswer
	if err := json.Unmarshal([]byte(must(t, append([]string{"points", realName, "--now", "-o", "json"}, more...)...)), &answer); err != nil {
		t.Fatal(err)
	}
	return answer.Guests[0].List[0]
}

// restoreInCluster types ftctl restore, which must bring one guest back.
func restoreInCluster(t testing.TB, args ...string) ft.RestoreProgress {
	t.Helper()
	var answer struct{ Restores []ft.RestoreProgress }
	out, errs, code := ftctl(t, realAsks, slices.Concat([]string{"restore", "--yes", "-o", "json"}, args)...)
	if t.Logf("ftctl restore %s\n%s", args, errs); code != 0 || json.Unmarshal([]byte(out), &answer) != nil || len(answer.Restores) != 1 {
		fatalf(t, "ftctl restore %s: exit %d\n%s%s", args, code, out, errs)
	}
	return answer.Restores[0]
}

func inPlace(point int, more ...string) []string {
	return append([]string{realName, "--in-place", "--at", strconv.Itoa(point), "--shutdown-wait", "1s"}, more...)
}

func wantFailure(t *testing.T, words string, args ...string) {
	t.Helper()
	out, errs, code := ftctl(t, realAsks, append(args, "--yes")...)
	if t.Log(out, errs); code == 0 || !strings.Contains(strings.Join(strings.Fields(errs), " "), words) {
		fatalf(t, "ftctl %s: exit %d, want a failure with %q\n%s%s", args, code, words, out, errs)
	}
}

// A guest with each kind of disk is rolled back, also after its disks have changed, after its deletion, and without protection.
//
//test:long
//test:long-debian13
//test:rhel9
func TestARollback(t *testing.T) {
	g := newIdleGuest(t, `head -c 32M /dev/urandom >$0vda; yes | head -c 4M >$0base; qemu-img create -f qcow2 -b $0base -F raw $0vdb 8M
		qemu-img create --object secret,id=s,data=$1 -f qcow2 -o encrypt.format=luks,encrypt.key-secret=s,encrypt.iter-time=10 $0vdc 4M
		qemu-img create --object secret,id=s,data=$1 -f luks -o key-secret=s,iter-time=10 $0vdd 2M`,
		`<os firmware="efi"><type machine="pc">hvm</type></os><devices><tpm><backend type="emulator" version="2.0"/></tpm>
		<interface type="bridge"><source bridge="br0"/><model type="virtio"/><rom enabled="no"/></interface>`+
			idleDisk("vda", "raw", "")+idleDisk("vdb", "qcow2", "")+idleDisk("vdc", "qcow2", luksElement)+idleDisk("vdd", "raw", luksElement)+`</devices>`)
	identity := func() string {
		interfaces := strings.Fields(lab(t, "virsh", string(g.host), "-q", "domiflist", realName))
		return fmt.Sprint(lab(t, "virsh", string(g.host), "domuuid", realName), interfaces[1:], endorsement(t, tpmFile(t, g.host, "tpm2-00.permall")))
	}
	g.write(2, 1, "0 1M")
	first, early, same := pointNow(t, "--keep", "30d", "--reason", "before the upgrade").Number, g.content(), identity()
	for disk := range 4 {
		g.write(disk, 2, "512k 1M")
	}
	late := g.content()
	back := restoreInCluster(t, inPlace(first)...)
	if g.wantContent("the rollback", early); back.SentBytes > 3<<20 || identity() != same {
		errorf(t, "%d bytes have come, want at most 3 MiB; the guest is %s, and was %s", back.SentBytes, identity(), same)
	}
	g.loseHost()
	g.wantContent("a failover", early)
	restoreInCluster(t, inPlace(back.UndoPoint)...)
	g.wantContent("the undoing", late)
	t.Log(must(t, "points", realName))

	must(t, "resize", realName, "vda", "64MiB", "--yes")
	g.write(0, 3, "40M 1M")
	must(t, "stop", realName, "--force", "--yes")
	lab(t, "exec", string(g.host), "sh", "-ec", `yes | head -c 1M >$0new; virsh detach-disk db vdc --config; virsh attach-disk db $0new vde --config`, idleImages)
	must(t, "start", realName)
	g.awaitProtection()
	restoreInCluster(t, inPlace(first)...)
	g.wantContent("a rollback over other disks", early)

	recoveryInstance := restoreInCluster(t, inPlace(back.UndoPoint, "--as", "old", "--boot-files", "/etc/qemu")...)
	if has := contentOn(t, recoveryInstance.Host, recoveryInstance.Guest); has != late || strings.Contains(lab(t, "virsh", string(recoveryInstance.Host), "dumpxml", recoveryInstance.Guest), "<interface") {
		errorf(t, "the copy has a network, or\n%swant\n%s", has, late)
	}
	lab(t, "virsh", string(recoveryInstance.Host), "destroy "+recoveryInstance.Guest+"; undefine --nvram "+recoveryInstance.Guest)

	lab(t, "virsh", string(g.host), "destroy db; undefine --nvram db")
	eventually(t, time.Minute, "a deleted guest", func() error {
		if s, err := realStatus(); len(s.Deleted) == 0 {
			return fmt.Errorf("none: %w", err)
		}
		return nil
	})
	wantFailure(t, "newer data than any restore point", append([]string{"restore"}, inPlace(first)...)...)
	wantFailure(t, "--boot-files", append([]string{"restore"}, inPlace(first, "--no-undo")...)...)
	if s, _ := realStatus(); len(s.Deleted) == 0 {
		fatalf(t, "a restore that has failed has cost the deleted guest its replica")
	}
	restoreInCluster(t, inPlace(back.UndoPoint, "--no-undo", "--boot-files", "/etc/qemu")...)
	if g.wantContent("the return of a deleted guest", late); identity() != same {
		errorf(t, "the guest is %s, and was %s", identity(), same)
	}

	must(t, "unprotect", realName, "--yes")
	// As long as the deleted guest's images exist, a rollback takes the disks with their names for replacements, and does not write to them.
	lab(t, "exec", string(g.host), "sh", "-ec", `rm -f $0vd?`, idleImages)
	g.moveToBlockDevice("vda")
	wantFailure(t, "--no-undo", append([]string{"restore"}, inPlace(first)...)...)
	restoreInCluster(t, inPlace(first, "--no-undo")...)
	if has := g.content(); has != early {
		errorf(t, "the unprotected guest has\n%swant\n%s", has, early)
	}
	lab(t, "exec", string(g.host), "sh", "-ec", "virsh domblklist db | grep /dev/loop; virsh destroy db; ! ls /var/lib/libvirt/images/ftagent-journal-*")
	g.restart(`send_back = false`)
	wantFailure(t, "send_back", append([]string{"restore"}, inPlace(first, "--no-undo")...)...)
}

// moveToBlockDevice stops the guest, and gives it a device full of noise in the place of a disk.
func (g *idleGuest) moveToBlockDevice(disk string) {
	device, err := outputOf("sh", "-ec", `head -c 40M /dev/urandom >$0; losetup -f --show $0`, filepath.Join(g.t.TempDir(), "device"))
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { outputOf("losetup", "-d", device) })
	lab(g.t, "exec", string(g.host), "sh", "-ec", `[ -b $0 ] || mknod $0 b 7 ${0#/dev/loop}`, device)
	lab(g.t, "virsh", string(g.host), fmt.Sprintf("destroy db; detach-disk db %[1]s --config; attach-disk db %[2]s %[1]s --config", disk, device))
}

// awaitStage returns when the guest's host has stored a stage of a restore.
func (g *idleGuest) awaitStage(stage ft.RestoreStage) {
	g.t.Helper()
	pattern := outside(g.host, "/var/lib/ftagent/restore-*.json")
	for began := time.Now(); time.Since(began) < 3*time.Minute; <-time.After(5 * time.Millisecond) {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			if stored, _ := os.ReadFile(file); strings.Contains(string(stored), `"stage":"`+string(stage)) {
				return
			}
		}
	}
	fatalf(g.t, "the restore has not come to the stage %s", stage)
}

// Whatever dies at whichever stage of a rollback, the guest runs again with its old state or with the point, and the command goes on.
//
//test:long
func TestARollbackIsKilledAtEachStage(t *testing.T) {
	g := newIdleGuest(t, `head -c 16M /dev/urandom >$0vda; qemu-img create -f qcow2 $0vdb 64M`,
		`<os><type machine="pc">hvm</type></os><devices>`+idleDisk("vda", "raw", "")+idleDisk("vdb", "qcow2", "")+`</devices>`)
	g.write(1, 1, "0 48M")
	point, early := pointNow(t).Number, g.content()
	faults := map[string]func(){
		"agent":   func() { lab(t, "agent", string(g.host), "kill"); lab(t, "agent", string(g.host), "start") },
		"archive": func() { g.restart(rarePoints...) },
		"host": func() {
			lab(t, "crash", string(g.host))
			lab(t, "hostup", string(g.host))
			if _, err := virshOn(g.host, "start", realName); err == nil || !strings.Contains(err.Error(), "a rollback has not finished") {
				fatalf(t, "virsh start of a guest whose disks were being written: %v", err)
			}
			lab(t, "agent", string(g.host), "start")
		},
	}
	for n, trial := range strings.Fields(`fetching:agent fetching:archive stopping:agent stopping:archive saving:agent saving:archive
		completing:agent completing:archive writing:agent writing:archive writing:host starting:agent`) {
		stage, victim, _ := strings.Cut(trial, ":")
		g.write(0, 2+n, "0 8M")
		g.write(1, 2+n, "0 64M")
		late, ended := g.content(), make(chan string, 1)
		go func() {
			out, err := exec.CommandContext(t.Context(), bin("ftctl"), append([]string{"--socket", socket(realAsks), "restore", "--yes"}, inPlace(point)...)...).CombinedOutput()
			ended <- fmt.Sprintf("%s%v", out, err)
		}()
		g.awaitStage(ft.RestoreStage(stage))
		faults[victim]()
		said := <-ended
		if t.Logf("%s:\n%s", trial, said); !strings.HasSuffix(said, "<nil>") {
			g.wantContent("the failure at "+trial, late)
			restoreInCluster(t, inPlace(point)...)
		}
		g.wantContent(trial, early)
	}
	g.loseHost()
	g.wantContent("a failover", early)
}

// A rollback of 100 MiB in a guest with 4 GiB of data sends little more than these. The log has the time for which the guest is off.
//
//test:long
func TestARollbackOfALargeGuest(t *testing.T) {
	g := newIdleGuest(t, `{ head -c 100M /dev/urandom; yes | head -c 3996M; } >$0vda`, `<os><type machine="pc">hvm</type></os><devices>`+idleDisk("vda", "raw", "")+`</devices>`)
	point := pointNow(t).Number
	g.write(0, 1, "0 100M")
	if back := restoreInCluster(t, inPlace(point)...); back.SentBytes < 100<<20 || back.SentBytes > 150<<20 {
		errorf(t, "%d MiB have come, want 100 to 150", back.SentBytes>>20)
	}
}
