//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// The commits of the releases from which the tests upgrade.
const (
	previousRelease     = "dbff0e50" // 0.8
	releaseWithArchives = "5e5d5052" // 0.5
	releaseWithoutRelay = "99d470b"  // 0.2
)

// A cluster of the previous release is upgraded in part. A guest with an activity log is switched from a new host to an old one and
// back. The new hosts are rolled back, and upgraded again. Then a guest of a new host fails over to an old one, and a guest of an old
// host to a new one. Both have every write, also when the remaining hosts are upgraded and the upgrade is finished.
//
//test:long
func TestUpgradeAndRollback(t *testing.T) {
	const newHome, newReplica, oldHome, oldReplica = ft.HostID("host-b"), ft.HostID("host-c"), ft.HostID("host-f"), ft.HostID("host-d")
	u, p := newReleasedCluster(t, previousRelease), &protectedGuest{at: "host-a"}
	db, writer := startUpgradedGuest(t, oldHome), startWriter(t, "web-log", newHome)
	writer.watch(t)
	db.write(t, oldHome)
	u.releasedCtl("protect", upgradedName, "--kind", "mirror", "--to", string(newReplica), "--yes")
	u.releasedCtl("protect", writer.name, "--kind", "mirror", "--to", string(oldReplica), "--activity-log", "always", "--yes")
	generations := func() [2]int {
		p.copied(t, upgradedName, newReplica)
		p.copied(t, writer.name, oldReplica)
		return [2]int{p.line(t, upgradedName).Protection.Generation, p.line(t, writer.name).Protection.Generation}
	}
	installUnnoticed := func(programs string) {
		t.Helper()
		before := generations()
		for _, h := range []ft.HostID{"host-a", newHome, newReplica} {
			u.install(programs, h)
			db.write(t, oldHome)
			writer.writesOn(t, newHome)
			if got := generations(); got != before {
				fatalf(t, "the replicas have the generations %v, want still %v", got, before)
			}
		}
	}
	installUnnoticed(bin(""))

	u.log("switchovers, under an old leader and under a new one")
	lead(t, "host-e")
	must(t, "switch", writer.name, "--yes")
	writer.writesOn(t, oldReplica)
	lead(t, "host-a")
	p.copied(t, writer.name, newHome)
	u.releasedCtl("switch", writer.name, "--yes")
	writer.writesOn(t, newHome)

	u.log("the rollback, and the second upgrade")
	installUnnoticed(u.released)
	installUnnoticed(bin(""))

	u.log("the hosts of both guests crash")
	lab(t, "crash", string(newHome), string(oldHome))
	t.Cleanup(func() { lab(t, "up") })
	p.failOverTo(t, writer.name, oldReplica)
	p.failOverTo(t, upgradedName, newReplica)
	writer.writesOn(t, oldReplica)
	u.install(bin(""), oldReplica)
	u.install(bin(""), "host-e")
	eventually(t, time.Minute, "the end of the upgrade", func() error { return typed("cluster", "finish-upgrade", "--yes") })
	writer.writesOn(t, oldReplica)
	db.check(t, newReplica)
}

// Version 0.2 has no relay, so its replicas may be missing writes. They are compared and repaired after the upgrade.
//
//test:long
func TestUpgradeWithAllAgentsStoppedFrom02(t *testing.T) {
	upgradeWithAllAgentsStopped(t, releaseWithoutRelay)
}

//test:long
func TestUpgradeWithAllAgentsStoppedFrom05(t *testing.T) {
	upgradeWithAllAgentsStopped(t, releaseWithArchives)
}

// upgradeWithAllAgentsStopped follows the manual for a cluster that is older than the previous release. The running guests keep
// their processes, and end up protected with equal replicas, and a guest that is shut off has a current replica. The running guests have every write when their host crashes.
func upgradeWithAllAgentsStopped(t *testing.T, release string) {
	t.Helper()
	const home, replica, off = ft.HostID("host-f"), ft.HostID("host-d"), "web-off"
	u, p := newReleasedCluster(t, release), &protectedGuest{at: "host-a"}
	db, writer := startUpgradedGuest(t, home), startWriter(t, "web-log", home)
	startWriter(t, off, "host-b")
	db.write(t, home)
	for _, name := range []string{off, upgradedName, writer.name} { // The leader must hear of the first before it is shut down.
		u.releasedCtl("protect", name, "--kind", "mirror", "--to", string(replica), "--yes")
	}
	db.write(t, home)
	_ = labErr("virsh", "host-b", "qemu-monitor-command", off, "--hmp", "quit") // To libvirt this is a shutdown. QEMU may exit before it answers.
	processes := func() string {
		return lab(t, "exec", string(home), "cat", "/run/libvirt/qemu/"+upgradedName+".pid", "/run/libvirt/qemu/"+writer.name+".pid")
	}
	before := processes()

	u.log("all agents are stopped")
	lab(t, "agent", "all", "stop")
	db.write(t, home)
	writer.writesOn(t, home)
	if release == releaseWithoutRelay { // The replica loses a write, which no bitmap of changes records.
		lab(t, "exec", string(replica), "sh", "-ec", `offset=$(qemu-img map -U $0 | awk '$1 == "0x100000" { print $3 }')
			dd if=/dev/zero of=$0 bs=4096 seek=$((offset / 4096)) count=1 conv=notrunc,fsync`, upgradedImage)
	}
	for _, h := range hosts {
		lab(t, "relay", string(h), "stop")
		lab(t, "relay", string(h), "start")
	}
	lab(t, "agent", "all", "start")
	for _, name := range []string{upgradedName, writer.name} {
		p.copied(t, name, replica)
		u.log(name + " is protected")
	}
	eventually(t, 2*time.Minute, "a replica of "+off, func() error {
		s, err := status(t, p.at)
		if !slices.ContainsFunc(s.Guests, func(g overview.GuestStatus) bool {
			return g.Name == off && g.State == overview.ServiceOff && g.Replica != ""
		}) {
			return errors.Join(err, fmt.Errorf("%+v", s.Guests))
		}
		return nil
	})
	db.write(t, home)
	writer.writesOn(t, home)
	if after := processes(); after != before {
		errorf(t, "the guests' processes have changed from %s to %s", before, after)
	}
	if out, err := outputOf("qemu-img", "compare", "-U", outside(home, upgradedImage), outside(replica, upgradedImage)); err != nil {
		errorf(t, "the replica differs: %v: %s", err, out)
	}
	must(t, "verify", writer.name)
	must(t, "config", "set", "verify.every", "14d") // This needs a ledger whose version was raised.
	eventually(t, time.Minute, "the end of the upgrade", func() error { return typed("cluster", "finish-upgrade", "--yes") })
	t.Log(must(t, "guests"))

	u.log("the guests' host crashes")
	lab(t, "crash", string(home))
	t.Cleanup(func() { lab(t, "up") })
	p.failOverTo(t, writer.name, replica)
	p.failOverTo(t, upgradedName, replica)
	writer.writesOn(t, replica) // It has read its last minute of writes back.
	db.check(t, replica)
}

// upgrade is a cluster that began with the programs of a release.
type upgrade struct {
	t        *testing.T
	released string // the directory of those programs
	began    time.Time
}

// newReleasedCluster starts the agents and relays of a release, without any state or guest.
func newReleasedCluster(t *testing.T, release string) *upgrade {
	t.Helper()
	u := &upgrade{t: t, released: build(t, release), began: time.Now()}
	clearProtected()
	lab(t, "mend")
	lab(t, "guests", "clear")
	spaceForAll(t)
	stopAll := func() {
		lab(t, "agent", "all", "stop")
		for _, h := range hosts {
			lab(t, "relay", string(h), "stop")
		}
	}
	t.Cleanup(func() { stopAll(); lab(t, "agent", "all", "start") }) // in today's version
	t.Cleanup(clearProtected)
	t.Cleanup(func() { tell(t) })
	stopAll()
	for _, h := range hosts {
		lab(t, "exec", string(h), "sh", "-c", "rm -rf /var/lib/ftagent/*")
	}
	u.start(u.released, hosts...)
	eventually(t, 2*time.Minute, "a settled leader", func() error { // Today's ftctl refuses the answers of most releases.
		out, errs, _ := u.tryReleasedCtl("status", "-o", "json")
		if !strings.Contains(out, `"settled": true`) || strings.Count(out, `"state": "alive"`) < len(hosts) {
			return errors.New(out + errs)
		}
		return nil
	})
	return u
}

func (u *upgrade) log(text string) {
	u.t.Helper()
	u.t.Logf("%4.0f s: %s", time.Since(u.began).Seconds(), text)
}

func (u *upgrade) tryReleasedCtl(args ...string) (stdout, stderr string, code int) {
	u.t.Helper()
	return command(u.t, exec.Command(filepath.Join(u.released, "ftctl"), append([]string{"--socket", socket("host-a")}, args...)...))
}

func (u *upgrade) releasedCtl(args ...string) {
	u.t.Helper()
	if out, errs, code := u.tryReleasedCtl(args...); code != 0 {
		fatalf(u.t, "released ftctl %s: exit %d\n%s%s", strings.Join(args, " "), code, out, errs)
	}
}

// start starts agents with the programs of a directory.
func (u *upgrade) start(programs string, hosts ...ft.HostID) {
	u.t.Helper()
	for _, h := range hosts {
		cmd := exec.Command("./lab", "agent", string(h), "start")
		cmd.Env = append(cmd.Environ(), "FTLAB_BIN="+programs)
		if out, err := cmd.CombinedOutput(); err != nil {
			fatalf(u.t, "%s: %v: %s", h, err, out)
		}
	}
}

// install restarts the relay and the agent of a host with the programs of a directory, and waits until a leader has its report.
func (u *upgrade) install(programs string, host ft.HostID) {
	u.t.Helper()
	u.log(string(host) + " gets " + programs)
	lab(u.t, "agent", string(host), "stop")
	lab(u.t, "relay", string(host), "stop")
	u.start(programs, host)
	eventually(u.t, 2*time.Minute, "a report of "+string(host), func() error {
		s, err := status(u.t, host)
		alive := slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == host && h.State == ft.StateAlive })
		if !s.Settled || !alive {
			return errors.Join(err, fmt.Errorf("alive: %v; %s", alive, s.Unsettled))
		}
		return nil
	})
}

// failOverTo runs ftctl failover until a guest runs on the given host.
func (p *protectedGuest) failOverTo(t *testing.T, name string, host ft.HostID) {
	t.Helper()
	eventually(t, 2*time.Minute, "the failover of "+name, func() error {
		if strings.TrimSpace(lab(t, "virsh", string(host), "domstate", name)) == "running" {
			return nil
		}
		out, errs, _ := ftctl(t, p.at, "failover", name)
		return errors.New(out + errs)
	})
}

// lead makes a host the leader.
func lead(t *testing.T, h ft.HostID) {
	t.Helper()
	eventually(t, time.Minute, string(h)+" leads", func() error {
		out, errs, _ := ftctl(t, "host-b", "leader", "transfer", string(h))
		if s, err := status(t, "host-b"); err != nil || !s.Settled || s.Leader == nil || *s.Leader != h {
			return errors.New(out + errs)
		}
		return nil
	})
}

// build builds a released commit from the repository's history, and returns the directory of its programs.
func build(t testing.TB, commit string) string {
	t.Helper()
	source, out := t.TempDir(), bin(commit) // hosts with another system do not see the temporary directory
	t.Cleanup(func() { _ = os.RemoveAll(out) })
	for _, c := range []string{
		"git -C ../.. archive " + commit + " | tar -x -C " + source,
		"cd " + source + " && CGO_ENABLED=0 go build -trimpath -buildvcs=false -o " + out + "/ ./cmd/ftagent ./cmd/ftctl",
	} {
		if log, err := exec.CommandContext(t.Context(), "bash", "-o", "pipefail", "-c", c).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", c, err, log)
		}
	}
	return out
}
