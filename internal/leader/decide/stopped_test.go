package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/records"
)

func stoppedAs(s ft.Stop) func(*ft.Guest) {
	return func(g *ft.Guest) {
		if g.State, g.Stopped = ft.GuestPaused, s; s != ft.StopPaused && s != ft.StopSuspended {
			stopped(g)
		}
	}
}

// A guest that was stopped on purpose stays so when its host dies, also under a leader that has never heard that host.
func TestAStoppedGuestIsLeftToItsOwner(t *testing.T) {
	for stop, want := range map[ft.Stop]string{
		ft.StopNone:      "was shut off on host-e at 00:00:00 UTC (1 Jan), and a failover would start it", // the cause is unknown
		ft.StopShutOff:   "was shut off on host-e",
		ft.StopDestroyed: "was destroyed on host-e",
		ft.StopSaved:     "would boot it without its memory contents",
		ft.StopPaused:    "was paused on host-e",
		ft.StopSuspended: "was suspended on host-e",
	} {
		for _, anew := range []bool{false, true} {
			w := mirrorWorld(t, leader.FailoverAuto)
			w.with.Failover.HasFence = func(ft.HostID) bool { return true }
			w.primary(stoppedAs(stop))
			w.want()
			if anew {
				w.newLeader()
			}
			w.replica()
			w.loses()
			w.want("offer web host-e -> host-b intent")
			w.off(reportedVersion)
			w.want()
			p := w.verdict()
			wantText(t, "Unsafe", p.WhyUnsafe().String(), "")
			wantText(t, "Insist", p.ForceReason.String(), want)
			wantText(t, "Changes", p.Changes.String(), want)
		}
	}
}

// A backup may skip the suspension only if the guest's host would notice a change to the images.
func TestOnlyAGuestThatWasStoppedIsOff(t *testing.T) {
	for stop, want := range map[ft.Stop]bool{ft.StopShutOff: true, ft.StopSaved: true, ft.StopPaused: false, ft.StopCrashed: false, ft.StopFoundOff: false} {
		w := mirrorWorld(t, leader.FailoverAuto)
		w.primary(stoppedAs(stop))
		if at := assess.OffAt(w.now, w.state, new(w.view()), "web"); (at != nil) != want {
			t.Errorf("%s: off at %v, want a place: %v", stop, at, want)
		}
	}
}

func TestAGuestThatItsOwnerHasNotStoppedIsFailedOver(t *testing.T) {
	for name, become := range map[string]func(*world){
		"it has crashed":          func(w *world) { w.primary(stoppedAs(ft.StopCrashed)) },
		"its agent has paused it": func(w *world) { w.primary(pausedGuest) },
		"it was resumed":          func(w *world) { w.primary(stoppedAs(ft.StopPaused)); w.step(); w.primary() },
	} {
		t.Run(name, func(t *testing.T) {
			w := mirrorWorld(t, leader.FailoverAuto)
			become(w)
			w.want()
			w.newLeader()
			w.replica()
			w.loses()
			w.want(begins)
		})
	}
}

func TestADestroyedCOLOPrimaryIsNotFailedOver(t *testing.T) {
	for stop, want := range map[ft.Stop]string{ft.StopDestroyed: "offer web host-e -> host-b intent", ft.StopCrashed: begins, ft.StopNone: begins} {
		w := webWorld(t, leader.FailoverAuto)
		w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), stoppedAs(stop))
		w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"))
		w.want()
		w.after(goneConfirmDelay)
		w.want(want)
	}
}

func TestAStopIsUrgent(t *testing.T) {
	report := func(set ...func(*ft.Guest)) ft.Report {
		w := newWorld(t)
		w.primary(set...)
		return ft.Report{Guests: w.hosts["host-e"].guests}
	}
	if records.HasUrgentChanges(report(), report(pausedGuest)) || !records.HasUrgentChanges(report(), report(stopped)) || !records.HasUrgentChanges(report(), report(noMetadata)) {
		t.Error("want a stop and lost metadata to be urgent, and an agent's pause not")
	}
}

// Both hosts have lost power, and only that of the replica is back.
func TestAReplicaWithoutAProcessCanStart(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.newLeader()
	w.replica(stopped)
	w.loses()
	w.want("offer web host-e -> host-b intent")
	p := w.verdict()
	wantText(t, "Unsafe", p.WhyUnsafe().String(), "")
	wantText(t, "Insist", p.ForceReason.String(), "the replica on host-b has stopped")
	if s := ft.PairByName(w.pairs(), "web").FirstSecondary(); s == nil || s.Host != "host-b" {
		t.Errorf("the view shows the secondary %+v", s)
	}

	w = mirrorWorld(t, leader.FailoverAuto) // the watchdog has kept the guest from running on without its agent
	w.replica(stopped)
	w.loses()
	w.want(begins)

	for name, become := range map[string]func(*world){
		"outdated by its metadata": func(w *world) { w.replica(stopped, outdatedInstance) },
		"not complete":             func(w *world) { w.replica(stopped, seeding) },
		"outdated":                 func(w *world) { w.replica(stopped); w.alone(3) },
		"of another host":          func(w *world) { w.replica(stopped, withPeer("host-f")) },
	} {
		w := mirrorWorld(t, leader.FailoverAuto)
		become(w)
		w.loses()
		if w.want(); w.verdict().Safe() {
			t.Errorf("%s: %+v", name, w.verdict())
		}
	}
}

// The replica's host reboots during the failover. As long as the old host is lost, nothing else can serve.
func TestAFailoverOutlastsARebootOfItsNewHost(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.replica()
	w.loses()
	w.want(begins)
	w.want("promote web at host-b")
	w.hosts["host-b"].state, w.hosts["host-b"].silent = ft.StateDead, true
	w.after(time.Hour)
	w.want()
	w.hosts["host-b"].state, w.hosts["host-b"].silent = ft.StateAlive, false
	w.replica(stopped)
	w.want("promote web at host-b")
}

func seeding(g *ft.Guest) { g.Pair.Replication.State = ft.ProtectionSeeding }

func (w *world) alone(generation int) {
	e := ledger.Entry{Kind: ledger.EntryStandalone, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: generation}}
	e.At = w.now
	w.commit(e)
}

func (w *world) outdated() (*ft.OutdatedReplica, ft.Failover) {
	v := w.view()
	w.state.Ledger = w.ledger.Clone()
	return assess.JudgeOutdated(w.now, w.state, &v, "web")
}

func TestAnOutdatedReplicaIsTheLastResort(t *testing.T) {
	oldPrimary := func(g *ft.Guest) {
		stopped(g)
		g.Pair.Replication.Outdated, g.Pair.Replication.State = true, ft.ProtectionUnprotected
	}
	for _, tt := range []struct {
		name           string
		become         func(*world)
		none           bool
		unsafe, insist string
	}{
		{name: "by the ledger", become: func(w *world) { w.replica() }, insist: "nobody knows that host-e is off"},
		{name: "outdated", become: func(w *world) { w.replica(stopped, outdatedInstance); w.off(reportedVersion) }},
		{name: "the disks of a former primary", become: func(w *world) { w.replica(oldPrimary); w.off(reportedVersion) }},
		{name: "of one that has not heard of its failover", become: func(w *world) {
			w.putInstance("host-b", ft.RolePrimary, 3, mirrored, stopped)
			w.off(reportedVersion)
		}},
		{name: "under a new leader", become: func(w *world) { w.replica(); w.newLeader() }, unsafe: "the guest may still be running there", insist: "nobody knows"},
		{name: "its host is back", become: func(w *world) { w.replica(); w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateAlive, false }, unsafe: "the guest is running on host-e"},
		{name: "it runs elsewhere", become: func(w *world) {
			w.replica()
			w.putInstance("host-c", ft.RolePrimary, 0, noMetadata)
			w.off(reportedVersion)
		}, unsafe: "it is running on host-c"},
		{name: "its resync was interrupted", become: func(w *world) { w.putInstance("host-b", ft.RoleSecondary, 4, mirrored, stopped, seeding) }, none: true},
		{name: "and it was outdated then", become: func(w *world) { w.replica(stopped, seeding, outdatedInstance) }, none: true},
		{name: "there is a current one", become: func(w *world) {
			w.replica()
			w.putInstance("host-c", ft.RoleSecondary, 4, mirrored, withPeer("host-e"))
			w.lists("host-c", 4)
		}, none: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := mirrorWorld(t, leader.FailoverAuto)
			w.after(time.Minute)
			w.alone(3)
			w.loses()
			tt.become(w)
			is, f := w.outdated()
			if is == nil || tt.none {
				if is != nil || !tt.none {
					t.Fatalf("%+v, want none: %v", is, tt.none)
				}
				return
			}
			wantText(t, "Unsafe", is.UnsafeReason, tt.unsafe)
			wantText(t, "Insist", is.ForceReason, tt.insist)
			wantText(t, "Loses", is.LossDescription, "is missing at least all writes since 00:01:00 UTC (1 Jan), 40s ago")
			if said := strings.Join(w.step(), "\n"); strings.Contains(said, "failover") || strings.Contains(said, "offer") {
				t.Errorf("the leader does it on its own: %s", said)
			}
			if tt.unsafe != "" {
				return
			}
			w.commit(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
			w.want("promote web at host-b")
			w.putInstance("host-b", ft.RolePrimary, f.Generation, mirrored, runsStandalone)
			w.want("failover-result web host-e -> host-b done")
			if r := w.ledger.FailoverRecord("web"); f.OutdatedGeneration != 3 || !r.Stale("host-e", 9) || r.Stale("host-b", f.Generation) {
				t.Errorf("%+v, %+v", f, r)
			}
		})
	}
}

func TestARefusedLastResortOutdatesNothing(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverConfirm)
	w.replica(outdatedInstance)
	w.loses()
	_, f := w.outdated()
	w.commit(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
	w.refuses("web", "too old")
	w.want("failover-result web host-e -> host-b failed")
	if r := w.ledger.FailoverRecord("web"); r.OutdatedUpTo != 0 {
		t.Errorf("%+v", r)
	}
}

// After ftctl standalone the ledger outdates a replica only when there is a leader again.
func TestAnOutdatedReplicaLacksWhatWasWrittenBeforeTheLedgerKnew(t *testing.T) {
	for name, become := range map[string]func(*world){
		"the guest's host has said so": func(w *world) {
			w.putInstance("host-e", ft.RolePrimary, 3, mirrored, runsStandalone, func(g *ft.Guest) { g.Health.For = 9 * time.Minute })
			w.step()
			w.loses()
			w.replica(stopped)
		},
		"the replica's host knows": func(w *world) {
			w.loses()
			w.replica(func(g *ft.Guest) { g.Health.DisconnectedFor = 9*time.Minute + 40*time.Second })
		},
	} {
		w := mirrorWorld(t, leader.FailoverAuto)
		w.after(10 * time.Minute)
		w.alone(3)
		become(w)
		is, _ := w.outdated()
		wantText(t, name, is.LossDescription, "is missing at least all writes since 00:01:00")
	}
}

func TestARefusalSaysWhetherWaitingHelps(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverConfirm)
	if is := w.verdict(); is.Safe() || is.BecomesSafe {
		t.Errorf("a guest that runs: %+v", is)
	}
	w.replica()
	guests := w.hosts["host-e"].guests
	w.hosts["host-e"].drop(uuidOf("web"))
	if is := w.verdict(); is.Safe() || !is.BecomesSafe {
		t.Errorf("it has just been deleted: %+v", is)
	}
	w.hosts["host-e"].guests = guests
	w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateSuspect, true
	if is := w.verdict(); is.Safe() || !is.BecomesSafe {
		t.Errorf("its host has just fallen silent: %+v", is)
	}
	w.replica(outdatedInstance)
	if is := w.verdict(); is.Safe() || is.BecomesSafe {
		t.Errorf("its replica is outdated: %+v", is)
	}
}

// The primary's own generation is that of its newest replica, whether or not it still has that replica.
func TestAWatchdogVouchesForAnOlderReplicaThatTheGuestHasKept(t *testing.T) {
	for name, tt := range map[string]struct {
		listed int
		risk   string
	}{
		"the guest lists the replica":                 {listed: 3},
		"the guest lists another replica on its host": {listed: 2, risk: "the replica on host-b has stopped"},
	} {
		t.Run(name, func(t *testing.T) {
			w := mirrorWorld(t, leader.FailoverAuto)
			w.asksFor(ft.ReplicaSpec{Count: 2})
			w.asksFor(ft.ReplicaSpec{Count: 1})
			w.primary(func(g *ft.Guest) {
				g.Pair.Replication.Generation, g.Pair.Replication.Set = 4, ft.Replicas{currentOn("host-b", tt.listed)}
			})
			w.keepsOnly("host-e", 4, 3)
			w.replica(stopped)
			w.loses()
			verdict := w.verdict()
			wantText(t, "WhyUnsafe", verdict.WhyUnsafe().String(), "")
			wantText(t, "ForceReason", verdict.ForceReason.String(), tt.risk)
		})
	}
}
