package decide

import (
	"slices"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/records"
)

// copied returns a function that makes the metadata of an instance count the given disks as copied.
func copied(disks ...string) func(*ft.Guest) {
	return func(g *ft.Guest) {
		g.Pair.Replication.DiskOrder = disks
		g.Pair.Replication.SetCopied(len(disks))
	}
}

func changed(c ft.DiskChanges) func(*ft.Guest) {
	c.Generation = 3
	return func(g *ft.Guest) { g.Health.Disks = c.OrNil() }
}

func TestFailoverAfterAChangeOfDisks(t *testing.T) {
	one, two, vdb := copied("vda"), copied("vda", "vdb"), []string{"vdb"}
	for _, tt := range []struct {
		name           string
		guest, replica func(*ft.Guest)
		changes        ft.DiskChanges
		protected      bool
		without        []string
		insist         string
	}{
		{name: "none", guest: two, replica: two, protected: true},
		{name: "detached", guest: two, replica: two, changes: ft.DiskChanges{Detached: vdb}, protected: true, without: vdb},
		{name: "detached, and the replica has dropped it", guest: two, replica: one, changes: ft.DiskChanges{Detached: vdb}, protected: true, without: vdb},
		{name: "attached, and reported as not written to", guest: one, replica: one, changes: ft.DiskChanges{Added: vdb, Spare: vdb}, without: vdb, insist: "is missing the new disk vdb"},
		{name: "attached", guest: one, replica: one, changes: ft.DiskChanges{Added: vdb}, without: vdb, insist: "is missing the new disk vdb"},
		{name: "copied, and the replica's host was not told", guest: two, replica: one, without: vdb, insist: "is missing the new disk vdb"},
		{name: "copied, and only the replica's host has reported that", guest: one, replica: two, changes: ft.DiskChanges{Added: vdb}, protected: true},
		{name: "swapped", guest: two, replica: two, changes: ft.DiskChanges{Detached: vdb, Added: vdb}, without: vdb, insist: "is missing the new disk vdb"},
		{name: "swapped on shared storage", guest: one, replica: one, changes: ft.DiskChanges{Moved: true}, insist: "with the old one"},
	} {
		for lead, elect := range map[string]func(*world){
			"the same leader": func(*world) {},
			"a new leader":    func(w *world) { w.term, w.state, w.hosts["host-e"].mute = 4, leader.State{}, true },
		} {
			t.Run(tt.name+", "+lead, func(t *testing.T) {
				w := requiredWorld(t)
				w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, tt.guest, changed(tt.changes))
				w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, tt.replica)
				w.want()
				v := w.view()
				if p := v.ProtectedPair("web").Protection; p.State == ft.ProtectionProtected != tt.protected || strings.Contains(p.Reason, "--force") != (tt.insist != "") {
					t.Errorf("got %v, %q; want it protected: %v", p.State, p.Reason, tt.protected)
				}
				status := overview.PairStatus{Mechanism: ft.MechanismMirror, Protection: new(v.ProtectedPair("web").Protection)}
				if impact := status.FailureImpact(true); (impact == overview.ImpactRestarts) != (tt.insist == "") {
					t.Errorf("if its host is lost: %s", impact)
				}
				elect(w)
				if began := w.live(loss{set: []func(*ft.Guest){tt.replica}}) > 0; began != (tt.insist == "") {
					t.Errorf("the failover has begun by itself: %v", began)
				}
				v = w.view()
				if p := assess.Judge(w.now, w.state, &v, "web"); !slices.Equal(p.Failover.Without, tt.without) || !strings.Contains(p.ForceReason.String(), tt.insist) {
					t.Errorf("got a start without %q, and %q; want %q and %q", p.Failover.Without, p.ForceReason, tt.without, tt.insist)
				}
			})
		}
	}
}

func TestAMarkedHeartbeatCountsUntilTheNextOne(t *testing.T) {
	for want, unsent := range map[string]ft.Unsent{"a disk that was attached": {Disk: true}, "TPM": {TPM: true}} {
		t.Run(want, func(t *testing.T) {
			w := requiredWorld(t)
			marked := func(g *ft.Guest) { g.Health.Unsent = unsent }
			if w.live(loss{set: []func(*ft.Guest){marked}}) > 0 {
				t.Fatal("the failover has begun by itself")
			}
			rebooted := func(g *ft.Guest) { g.State, g.Health = ft.GuestShutOff, nil }
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, rebooted)
			v := w.view()
			if p := assess.Judge(w.now, w.state, &v, "web"); !strings.Contains(p.ForceReason.String(), want) {
				t.Errorf("after a reboot of the replica's host: %q", p.ForceReason)
			}
			w.live(loss{reports: never, replica: never, leader: never, heartbeats: true})
			if w.live(loss{}) == 0 {
				t.Error("there is no failover after a heartbeat without a mark")
			}
		})
	}
}

// A swap outdates the replica. The next agent does not know why.
func TestTheLastResortLacksADetachedVolume(t *testing.T) {
	w, vdb, two := requiredWorld(t), []string{"vdb"}, copied("vda", "vdb")
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, two, changed(ft.DiskChanges{Detached: vdb, Added: vdb}))
	w.step()
	w.commit(ledger.Entry{Kind: ledger.EntryStandalone, Instance: &webOnE})
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, two, is(ft.ProtectionUnprotected, "none"))
	w.step()
	w.live(loss{set: []func(*ft.Guest){two}})
	v := w.view()
	if is, f := assess.JudgeOutdated(w.now, w.state, &v, "web"); is == nil || !slices.Equal(f.Without, vdb) {
		t.Errorf("got %+v, %+v; want a start without vdb", is, f)
	}
}

func TestAChangeOfDisksIsUrgent(t *testing.T) {
	report := func(c ft.DiskChanges) ft.Report {
		g := ft.Guest{UUID: "u", State: ft.GuestRunning}
		asInstance(&g, ft.RolePrimary, 3)
		changed(c)(&g)
		return ft.Report{Guests: []ft.Guest{g}}
	}
	detached := ft.DiskChanges{Detached: []string{"vdb"}}
	if !records.HasUrgentChanges(report(ft.DiskChanges{}), report(detached)) || records.HasUrgentChanges(report(detached), report(detached)) {
		t.Error("want the first report of a detached disk to be urgent, and not the second")
	}
}

// The replica's process restarts to lose the old disk, and its host does not confirm it meanwhile.
func TestASwapCountsWhileTheReplicaRestarts(t *testing.T) {
	w, vdb := requiredWorld(t), []string{"vdb"}
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, copied("vda", "vdb"), changed(ft.DiskChanges{Detached: vdb, Added: vdb}))
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, copied("vda"), func(g *ft.Guest) { g.State, g.Health = ft.GuestIncoming, nil })
	v := w.view()
	if p := v.ProtectedPair("web").Protection; p.State != ft.ProtectionDegraded || !strings.Contains(p.Reason, "is missing the new disk vdb") {
		t.Errorf("got %v, %q; want it degraded", p.State, p.Reason)
	}
	if len(v.Alarms) > 0 {
		t.Errorf("got the alarms %+v", v.Alarms)
	}
}
