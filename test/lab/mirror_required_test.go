//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// The tests here show that protection costs neither a write nor availability.

// requiredGuest is a mirrored guest without a system, whose disk the test writes to.
type requiredGuest struct {
	*protectedGuest
	*upgradedGuest
	host, replica ft.HostID
}

// newRequiredGuest starts and protects one on host-b, which does not vote.
func newRequiredGuest(t *testing.T, replica ft.HostID) *requiredGuest {
	t.Helper()
	return protectedOn(t, "host-a", "host-b", replica)
}

// protectedOn returns a mirrored guest that has written before and after it got its replica. The test types on the host asked.
func protectedOn(t *testing.T, asked, host, replica ft.HostID) *requiredGuest {
	t.Helper()
	g := &requiredGuest{protectedGuest: &protectedGuest{at: asked}, host: host, replica: replica}
	g.settled(t)
	ftctl(t, asked, "plan", "show", "--follow") // the leader may still wait to see the last resync of an earlier test, however that ends
	g.upgradedGuest = startUpgradedGuest(t, host)
	g.write(t, host)
	g.ftctl(t, "protect", upgradedName, "--kind", "mirror", "--to", string(replica), "--yes")
	g.copied(t, upgradedName, replica)
	g.write(t, host)
	return g
}

// withSettings gives the test an empty lab whose agents have these settings: see "lab help".
func withSettings(t *testing.T, settings ...string) {
	t.Helper()
	clearProtected()
	lab(t, "mend")
	lab(t, "guests", "clear")
	t.Cleanup(func() { lab(t, "mend"); lab(t, "configure") })
	t.Cleanup(clearProtected)
	t.Cleanup(func() { tell(t) })
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		t.Setenv(name, value)
	}
	lab(t, "configure")
}

// confirmFailovers makes failovers wait for ftctl failover until the test ends. It is for tests that run that command
// themselves, or that examine the cluster while a guest is down.
func confirmFailovers(t *testing.T) {
	t.Helper()
	t.Cleanup(func() { lab(t, "configure") })
	t.Setenv("FTLAB_FAILOVER", "confirm")
	lab(t, "configure")
}

// keepGuestsAtShutdown makes guests stop with their hosts until the test ends. It is for tests of a guest's start after the boot.
func keepGuestsAtShutdown(t *testing.T) {
	t.Helper()
	t.Cleanup(func() { lab(t, "configure") })
	t.Setenv("FTLAB_ON_SHUTDOWN", "stop")
	lab(t, "configure")
}

// withoutRestoring gives the test an empty lab in which guests stay unprotected until somebody types ftctl protect.
func withoutRestoring(t *testing.T) {
	t.Helper()
	withSettings(t, "FTLAB_RESTORE=false")
}

// begin begins a write and a flush, in a place that check does not read. The channel is closed when both are acknowledged.
func (g *requiredGuest) begin(t *testing.T) <-chan struct{} {
	t.Helper()
	const device = "qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend"
	cmd := exec.Command("./lab", "virsh", string(g.host), "-q",
		fmt.Sprintf(`qemu-monitor-command %s --hmp '%s "write -P 99 0 1M"'; qemu-monitor-command %[1]s --hmp '%[2]s flush'`, upgradedName, device))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		if cmd.Wait() == nil { // it fails if the host loses power
			close(done)
		}
	}()
	return done
}

func wantHeld(t *testing.T, write <-chan struct{}, d time.Duration) {
	t.Helper()
	select {
	case <-write:
		fatalf(t, "a write was acknowledged that the replica does not have")
	case <-time.After(d):
	}
}

func wantAcknowledged(t *testing.T, write <-chan struct{}) {
	t.Helper()
	select {
	case <-write:
	case <-time.After(time.Minute):
		fatalf(t, "the guest's write still waits")
	}
}

// startsOnReplica waits until the guest runs on the host of its replica, and checks that it has every write.
func (g *requiredGuest) startsOnReplica(t *testing.T, since time.Time) {
	t.Helper()
	eventually(t, 2*time.Minute, "the guest on "+string(g.replica), func() error {
		if is := strings.TrimSpace(lab(t, "virsh", string(g.replica), "domstate", upgradedName)); is != "running" {
			return errors.New(is)
		}
		return nil
	})
	t.Logf("the guest runs on %s after %v", g.replica, time.Since(since).Round(100*time.Millisecond))
	g.check(t, g.replica)
}

// stays checks that the guest has never been paused or failed over.
func (g *requiredGuest) stays(t *testing.T, paused []time.Duration) {
	t.Helper()
	if len(paused) > 0 || strings.TrimSpace(lab(t, "virsh", string(g.host), "domstate", upgradedName)) != "running" {
		t.Errorf("the guest was paused: %v", paused)
	}
	if is := strings.TrimSpace(lab(t, "virsh", string(g.replica), "domstate", upgradedName)); is == "running" {
		t.Errorf("the guest runs on %s", g.replica)
	}
}

// The replica's disk is full for a moment while the guest's agent is away, and later the guest's host dies. The write that the
// replica has refused is not acknowledged until that is outdated, so no failover can lose it.
//
//test:debian13
func TestAReplicasDiskIsFullWithoutAnAgent(t *testing.T) {
	const images = "/var/lib/libvirt/images"
	withSettings(t, "FTLAB_FAILOVER=auto")
	lab(t, "exec", "host-d", "sh", "-ec", "mount -t tmpfs -o size=2G tmpfs "+images+"; mountpoint -q "+images)
	t.Cleanup(func() { clearProtected(); _ = labErr("exec", "host-d", "umount", images) })
	g := newRequiredGuest(t, "host-d")
	first := g.line(t, upgradedName).Protection.Generation

	lab(t, "agent", string(g.host), "stop")
	lab(t, "exec", "host-d", "sh", "-c", "mount -o remount,size=32M "+images+"; cat /dev/zero >"+images+"/web-fill 2>/dev/null; true")
	write := g.begin(t)
	wantHeld(t, write, 2*time.Second)
	lab(t, "exec", "host-d", "sh", "-ec", "rm "+images+"/web-fill; mount -o remount,size=2G "+images)
	wantHeld(t, write, 2*time.Second)
	lab(t, "agent", string(g.host), "start")
	wantAcknowledged(t, write)

	eventually(t, 2*time.Minute, "a resync", func() error {
		if l := g.line(t, upgradedName); l.Protection == nil || l.Protection.Generation <= first {
			return fmt.Errorf("%+v", l.Protection)
		}
		return nil
	})
	g.replica = g.copied(t, upgradedName, "")
	g.write(t, g.host)
	lab(t, "crash", string(g.host))
	g.startsOnReplica(t, time.Now()) // without a fence device, a watchdog or an operator
	g.io(t, g.replica, "read -P 99 0 1M")
}

// Two of three voters die. Nothing happens to a guest that reaches its replica. When that is lost, too, its writes wait until an
// operator lets it go on.
//
//test:long
//test:long-debian13
func TestMirrorWithoutAMajority(t *testing.T) {
	withSettings(t, "FTLAB_FAILOVER=auto")
	g := newRequiredGuest(t, "host-d")
	paused := pausesOf(t, g.host, upgradedName)
	lab(t, "crash", "host-a")
	lab(t, "crash", "host-e")
	for i := range 25 { // longer than the lease from a leader
		if i == 10 {
			lab(t, "agent", string(g.host), "restart")
		}
		g.write(t, g.host)
		time.Sleep(time.Second)
	}
	g.stays(t, paused())

	lab(t, "crash", string(g.replica))
	write := g.begin(t)
	wantHeld(t, write, 8*time.Second)
	if out, errs, code := ftctl(t, g.host, "standalone", upgradedName, "--yes"); code != 0 {
		fatalf(t, "ftctl standalone: exit %d\n%s%s", code, out, errs)
	}
	wantAcknowledged(t, write)
	eventually(t, time.Minute, "the guest resumed", func() error {
		if is := strings.TrimSpace(lab(t, "virsh", string(g.host), "domstate", upgradedName)); is != "running" {
			return errors.New(is)
		}
		return nil
	})
	g.check(t, g.host)
}

// The same for a COLO pair in lock-step.
//
//test:long
func TestCOLOWithoutAMajority(t *testing.T) {
	confirmFailovers(t)
	p := newProtectedGuest(t, "host-b", false)
	p.ftctl(t, "protect", "web", "--kind", "colo", "--to", "host-d", "--yes")
	p.protected(t)
	w := probe(t)
	time.Sleep(3 * time.Second) // for the ledger to bind it
	lab(t, "crash", "host-a")
	lab(t, "crash", "host-e")
	for end := time.Now().Add(25 * time.Second); time.Now().Before(end); {
		w.goesOn(t)
	}
	if all := instances(t); all["host-b"].Mode != "primary" || all["host-d"].Mode != "secondary" {
		t.Errorf("the pair is not in lock-step any more: %+v", all)
	}
	steady(t, w.stop())
}

// The host of a replica loses power, and then the next replica's disk hangs while its QEMU answers. Each time the guest goes on
// without it, and is not paused.
//
//test:long
//test:long-debian13
func TestAReplicaIsLost(t *testing.T) {
	confirmFailovers(t)
	withSettings(t)
	g := newRequiredGuest(t, "host-d")
	paused := pausesOf(t, g.host, upgradedName)
	lab(t, "crash", string(g.replica))
	began := time.Now()
	wantAcknowledged(t, g.begin(t))
	t.Logf("its replica's host without power, a write has waited %v", time.Since(began).Round(100*time.Millisecond))

	g.replica = "host-f"
	eventually(t, time.Minute, "another replica", func() error {
		if _, errs, code := ftctl(t, g.at, "protect", upgradedName, "--to", string(g.replica), "--yes"); code != 0 {
			return errors.New(errs)
		}
		return nil
	})
	g.copied(t, upgradedName, g.replica)
	for _, command := range []string{
		`"object-add","arguments":{"qom-type":"throttle-group","id":"hang","limits":{"bps-write":1}}`,
		`"blockdev-add","arguments":{"driver":"throttle","node-name":"hang","throttle-group":"hang","file":"libvirt-1-storage"}`,
		`"block-export-add","arguments":{"type":"nbd","id":"hang","node-name":"hang"}`, // is refused, but activates the node first
		`"blockdev-reopen","arguments":{"options":[{"driver":"qcow2","node-name":"libvirt-1-format","file":"hang","backing":null}]}`,
	} {
		if out := lab(t, "virsh", string(g.replica), "qemu-monitor-command", upgradedName, `{"execute":`+command+`}`); strings.Contains(out, `"error"`) && !strings.Contains(command, "export") {
			fatalf(t, "%s: %s", command, out)
		}
	}
	wantAcknowledged(t, g.begin(t)) // the throttle lets the first requests pass
	write := g.begin(t)
	began = time.Now()
	wantHeld(t, write, 3*time.Second)
	wantAcknowledged(t, write)
	t.Logf("its replica's disk hangs, a write has waited %v", time.Since(began).Round(100*time.Millisecond))
	if log := lab(t, "exec", string(g.host), "cat", "/var/log/ftagent.log"); !strings.Contains(log, "has not confirmed a write") {
		t.Error("the agent does not say that the replica's disk is too slow")
	}
	g.stays(t, paused())
}

// A guest with an I/O thread writes while it is protected, and loses its replica and its relay. It is never paused, and never hangs.
//
//test:long
//test:long-debian13
func TestMirrorWithAnIOThread(t *testing.T) {
	p := newProtectedGuest(t, "host-b", true, "--threads", "1")
	w, paused := probe(t), pausesOf(t, "host-b", "web")
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-d", "--yes")
	p.mirrored(t, "host-d")
	first := p.line(t, "web").Protection.Generation
	for _, fault := range [][]string{
		{"relay", "host-b", "restart"}, {"relay", "host-b", "kill"}, {"exec", "host-d", "sh", "-c", "kill -9 $(cat /run/libvirt/qemu/web.pid)"},
	} {
		p.mirrored(t, "host-d")
		lab(t, fault...)
		time.Sleep(5 * time.Second) // longer than a lease
		w.goesOn(t)
	}
	p.mirrored(t, "host-d")
	if got := p.line(t, "web").Protection.Generation; got != first+1 {
		t.Errorf("its replica is of generation %d, want %d: only the replica's own end costs a resync", got, first+1)
	}
	if all := paused(); len(all) > 0 {
		t.Errorf("it was paused: %v", all)
	}
	p.alike(t, "host-b", "host-d", "64 MiB")
	steady(t, w.stop())
}

// Replicas are written over a network of their own. If only the other one is cut, the guest stays protected. If only that one is,
// it goes on without its replica. It is failed over in neither case.
//
//test:long
func TestTheReplicationNetworkIsCut(t *testing.T) {
	withSettings(t, "FTLAB_FAILOVER=auto", "FTLAB_REPLICATION=yes")
	g := newRequiredGuest(t, "host-d")
	paused, first := pausesOf(t, g.host, upgradedName), g.line(t, upgradedName).Protection.Generation

	lab(t, "link", string(g.host), "down", "mgmt")
	for range 25 {
		g.write(t, g.host)
		time.Sleep(time.Second)
	}
	lab(t, "link", string(g.host), "up", "mgmt")
	g.copied(t, upgradedName, g.replica)
	if got := g.line(t, upgradedName).Protection.Generation; got != first {
		t.Errorf("its replica is of generation %d, want the first", got)
	}

	lab(t, "link", string(g.host), "down", "replication")
	wantAcknowledged(t, g.begin(t))
	time.Sleep(10 * time.Second) // longer than a failover takes
	g.write(t, g.host)
	lab(t, "link", string(g.host), "up", "replication")
	eventually(t, 3*time.Minute, "protected again", func() error {
		if l := g.line(t, upgradedName); l.Protection == nil || l.Protection.State != ft.ProtectionProtected || l.Protection.Generation <= first {
			return fmt.Errorf("%+v", l.Protection)
		}
		return nil
	})
	g.replica = g.copied(t, upgradedName, "")
	g.stays(t, paused())
	lab(t, "crash", string(g.host))
	g.startsOnReplica(t, time.Now())
}

// Ten minutes with the processors overloaded, and no fault: nothing is failed over, paused or outdated.
//
//test:long
func TestMirrorUnderOverload(t *testing.T) {
	withSettings(t, "FTLAB_FAILOVER=auto")
	p := newProtectedGuest(t, "host-b", false)
	p.ftctl(t, "protect", "web", "--kind", "mirror", "--to", "host-d", "--yes")
	p.mirrored(t, "host-d")
	w, paused := probe(t), pausesOf(t, "host-b", "web")
	first := p.line(t, "web").Protection.Generation
	var load []*exec.Cmd
	stop := func() {
		for _, cmd := range load {
			_ = cmd.Process.Kill() // it never ends by itself
			_ = cmd.Wait()
		}
		load = nil
	}
	defer stop()
	for range 20 {
		cmd := exec.Command("sh", "-c", "while :; do :; done")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL} // the scheduler may share the time by session
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		load = append(load, cmd)
	}
	time.Sleep(10 * time.Minute)
	t.Logf("load %s", lab(t, "exec", "host-b", "cat", "/proc/loadavg"))
	stop()
	p.mirrored(t, "host-d")
	if l, all := p.line(t, "web"), paused(); l.Primary.Host != "host-b" || l.Protection.Generation != first || len(all) > 0 {
		t.Errorf("it runs on %s with a replica of generation %d, and was paused for %v", l.Primary.Host, l.Protection.Generation, all)
	}
	w.goesOn(t)
	steady(t, w.stop())
}
