//go:build lab

package lab

import (
	"testing"

	"ftagent/internal/ft"
)

// A cluster of the fifth release is upgraded in part. A guest with an activity log is switched from a new host to an old one and back.
// Then a guest of a new host fails over to an old one, and a guest of an old host to a new one. Both have every write, also when
// the remaining hosts are upgraded.
//
//test:long
func TestUpgradeOfGuestsBetweenVersions(t *testing.T) { upgradeInPart(t, fifthRelease) }

// The same with a cluster of the sixth release.
//
//test:long
func TestUpgradeOfGuestsFromTheSixthRelease(t *testing.T) { upgradeInPart(t, sixthRelease) }

func upgradeInPart(t *testing.T, release string) {
	t.Helper()
	const newHome, newReplica, oldHome, oldReplica = ft.HostID("host-b"), ft.HostID("host-c"), ft.HostID("host-f"), ft.HostID("host-d")
	u, p := newReleasedCluster(t, release), &protectedGuest{at: "host-a"}
	db, writer := startUpgradedGuest(t, oldHome), startWriter(t, "web-log", newHome)
	writer.watch(t)
	db.write(t, oldHome)
	u.releasedCtl("protect", upgradedName, "--kind", "mirror", "--to", string(newReplica), "--yes")
	u.releasedCtl("protect", writer.name, "--kind", "mirror", "--to", string(oldReplica), "--activity-log", "always", "--yes")
	upgrade := func(h ft.HostID) {
		t.Helper()
		u.log(string(h) + " is upgraded")
		lab(t, "agent", string(h), "stop")
		lab(t, "relay", string(h), "stop")
		u.start("", h)
		awaitReportOf(t, h)
	}
	for _, h := range []ft.HostID{"host-a", newHome, newReplica} {
		upgrade(h)
		db.write(t, oldHome)
		writer.writesOn(t, newHome)
		p.awaitRelay(t, upgradedName)
		p.awaitRelay(t, writer.name)
	}

	u.log("switchovers, under an old leader and under a new one")
	lead(t, "host-e")
	must(t, "switch", writer.name, "--yes")
	writer.writesOn(t, oldReplica)
	lead(t, "host-a")
	p.copied(t, writer.name, newHome)
	u.releasedCtl("switch", writer.name, "--yes")
	writer.writesOn(t, newHome)
	p.copied(t, writer.name, oldReplica)

	u.log("the hosts of both guests crash")
	lab(t, "crash", string(newHome), string(oldHome))
	t.Cleanup(func() { lab(t, "up") })
	p.failOverSoon(t, writer.name)
	p.failOverSoon(t, upgradedName)
	writer.writesOn(t, oldReplica)
	upgrade(oldReplica)
	upgrade("host-e")
	writer.writesOn(t, oldReplica)
	db.check(t, newReplica)
}
