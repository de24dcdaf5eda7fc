package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
)

func pausedCopy(g *ft.Guest) { g.State = ft.GuestPaused }

func asMirror(g *ft.Guest) { g.Pair.Mechanism = ft.MechanismMirror }

// beginSwitchover returns a world in which web is being switched over from host-e to host-b, and host-e has handed it over.
func beginSwitchover(t *testing.T) *world {
	t.Helper()
	w := webWorld(t, leader.FailoverAuto)
	watched(w)
	w.putInstance("host-e", ft.RoleSecondary, 3, withPeer("host-b"), asMirror, pausedCopy, is(ft.ProtectionProtected, "secondary"))
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), asMirror, pausedCopy, is(ft.ProtectionProtected, "secondary"))
	w.commit(ledger.Entry{Kind: ledger.EntryFailover, Term: w.term, Failover: &ft.Failover{
		Pair: "web", Domain: "web", UUID: uuidOf("web"), From: "host-e", To: "host-b", Generation: 3, Planned: true, Switch: true,
	}})
	return w
}

// A switchover ends when the guest is the primary on its new host, unless it still waits to be resumed there.
func TestASwitchoverEndsAlthoughItsGuestDoesNotRun(t *testing.T) {
	for _, tt := range []struct {
		name   string
		state  ft.GuestState
		paused bool
		apart  time.Duration
		want   ft.FailoverPhase
	}{
		{name: "its host has rebooted", state: ft.GuestShutOff, want: ft.FailoverDone},
		{name: "it was paused", state: ft.GuestPaused, paused: true, want: ft.FailoverDone},
		{name: "it waits to leave its replica", state: ft.GuestPaused, apart: 10 * time.Second, want: ft.FailoverDone},
		{name: "its replica does not listen yet", state: ft.GuestPaused, apart: time.Second, want: ft.FailoverIntent},
		{name: "it has not run yet", state: ft.GuestPaused, want: ft.FailoverIntent},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := beginSwitchover(t)
			w.putInstance("host-b", ft.RolePrimary, 3, withPeer("host-e"), asMirror, func(g *ft.Guest) {
				if g.State, g.Health.Paused = tt.state, tt.paused; tt.apart > 0 {
					g.Health.Protection, g.Health.For = ft.ProtectionDegraded, tt.apart
				}
			})
			w.step()
			if got := w.ledger.FailoverRecord("web").Failover.Phase; got != tt.want {
				t.Errorf("the switchover is %v, want %v", got, tt.want)
			}
		})
	}
}

// If the guest has written on the target before it had a replica, the source may never hear that its disks are outdated. No
// failover may use them once the ledger says that the guest has moved.
func TestASwitchoverOutdatesTheSourceIfTheGuestArrivedWithoutAReplica(t *testing.T) {
	for state, wantOutdated := range map[ft.ReplicationState]bool{ft.Protected: false, ft.NeedsResync: true} {
		w := beginSwitchover(t)
		w.putInstance("host-b", ft.RolePrimary, 3, withPeer("host-e"), asMirror, func(g *ft.Guest) {
			g.Pair.Replication.State = state.Protection()
			if state == ft.NeedsResync {
				g.Pair.Replication.Suspended = &ft.Suspension{}
			}
		})
		w.step()
		record := w.ledger.FailoverRecord("web")
		if record.Failover.Phase != ft.FailoverDone || record.Host != "host-b" {
			t.Errorf("%v: the switchover is %v with the guest on %s, want it done on host-b", state, record.Failover.Phase, record.Host)
		}
		if got := record.Outdated(3); got != wantOutdated {
			t.Errorf("%v: the disks on host-e are outdated: %v, want %v", state, got, wantOutdated)
		}
	}
}

// A switchover has failed with a replica on both hosts. The connection that is left between them does not mean that the guest runs.
func TestFailoverBetweenTwoReplicas(t *testing.T) {
	for _, outdated := range []bool{false, true} {
		w := beginSwitchover(t)
		if outdated { // a write to the old host's disks has failed
			w.putInstance("host-e", ft.RoleSecondary, 3, withPeer("host-b"), asMirror, pausedCopy, is(ft.ProtectionUnprotected, "none"),
				func(g *ft.Guest) { g.Pair.Replication.Outdated = true })
		}
		w.refuses("web", "it has stopped")
		w.step()
		w.step()
		w.after(2 * goneConfirmDelay)
		w.step()
		if f := w.ledger.FailoverRecord("web").Failover; f.Switch || f.Phase != ft.FailoverIntent {
			t.Errorf("old host's disks outdated: %v: %+v: want a failover under way", outdated, f)
		}
	}
}

// Both instances of a switchover have the same generation. A request to outdate the instance on the target must not outdate the
// only instance that is left.
func TestAfterAFailedSwitchoverOnlyAPrimaryOutdates(t *testing.T) {
	w := beginSwitchover(t)
	w.refuses("web", "it has stopped")
	w.step()
	w.step()
	record := w.ledger.FailoverRecord("web")
	record.Host = "host-e"
	now := record.Failover.Ended.Add(time.Minute)
	instance := func(r ft.Role) []ft.Guest {
		return []ft.Guest{{UUID: record.UUID, Pair: &ft.PairMetadata{Name: "web", Role: r, Mechanism: ft.MechanismMirror}}}
	}
	for _, tt := range []struct {
		name string
		host ft.HostView
		want bool
	}{
		{"it has the primary", ft.HostView{Host: "host-e", Known: true, Fresh: true, Guests: instance(ft.RolePrimary)}, false},
		{"it has handed over", ft.HostView{Host: "host-e", Known: true, Fresh: true, Guests: instance(ft.RoleSecondary)}, true},
		{"the leader does not know the host", ft.HostView{Host: "host-b"}, true},
		{"it has not reported to this leader", ft.HostView{Host: "host-e"}, true},
		{"its last report is from before the end", ft.HostView{Host: "host-e", Known: true, Age: 2 * time.Minute, Guests: instance(ft.RolePrimary)}, true},
		{"it is overdue, but from after the end", ft.HostView{Host: "host-e", Known: true, Age: 30 * time.Second, Guests: instance(ft.RolePrimary)}, false},
	} {
		tt.host.State = ft.StateAlive
		view := func() ft.View { return ft.View{Hosts: []ft.HostView{tt.host}} }
		if got := unproven(now, record, ft.LeaseHolder{Pair: "web", UUID: record.UUID, Host: "host-e", Generation: 3}, view); got != tt.want {
			t.Errorf("%s: unproven is %v, want %v", tt.name, got, tt.want)
		}
	}
}

// givenUpAfterSwitchover returns a world in which the switchover from host-e to host-b has failed, and then the failover between them.
func givenUpAfterSwitchover(t *testing.T, from, to ft.HostID) *world {
	t.Helper()
	w := beginSwitchover(t)
	w.ledger.FailoverRecords[0].Host = "host-e"
	end := func(how ft.FailoverEnd) {
		w.commit(ledger.Entry{Kind: ledger.EntryFailoverResult, Term: w.term, Failover: new(w.ledger.FailoverRecord("web").Failover.WithEnd(how, "it is lost"))})
	}
	end(ft.EndVoid)
	w.commit(ledger.Entry{Kind: ledger.EntryFailover, Term: w.term, Failover: &ft.Failover{
		Pair: "web", Domain: "web", UUID: uuidOf("web"), From: from, To: to, Generation: 3, RecordRevision: w.ledger.FailoverRecord("web").Revision,
	}})
	end(ft.EndFailed)
	return w
}

// The guest had continued on host-b, which was cut off before it could say so.
func TestAGuestStaysOnTheTargetOfAnUnheardSwitchoverIfItCannotGoBack(t *testing.T) {
	for name, tt := range map[string]struct {
		become func(*world)
		want   ft.HostID
	}{
		"the old host has only its replica": {func(*world) {}, "host-b"},
		"the old host may have started it":  {func(w *world) { w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateDead, true }, "host-e"},
		"the old host has started it":       {func(w *world) { w.putInstance("host-e", ft.RolePrimary, 3, asMirror, stopped) }, "host-e"},
		"the guest was deleted there since": {func(w *world) { w.hosts["host-e"].drop(uuidOf("web")) }, "host-e"},
	} {
		w := givenUpAfterSwitchover(t, "host-b", "host-e")
		w.putInstance("host-b", ft.RolePrimary, 3, withPeer("host-e"), asMirror, stopped)
		tt.become(w)
		w.step()
		if record := w.ledger.FailoverRecord("web"); record.Host != tt.want || record.Stale(tt.want, 3) {
			t.Errorf("%s: %+v: want that only %s may serve", name, record, tt.want)
		}
	}
}

func TestEitherReplicaOfABrokenSwitchoverIsALastResort(t *testing.T) {
	for _, way := range [][2]ft.HostID{{"host-e", "host-b"}, {"host-b", "host-e"}} {
		left, lost := way[0], way[1]
		w := givenUpAfterSwitchover(t, left, lost)
		w.dies(lost)
		w.putInstance(left, ft.RoleSecondary, 3, withPeer(lost), asMirror, func(g *ft.Guest) { g.State = ft.GuestShutOff })
		w.after(time.Minute)
		w.step()
		is, f := w.outdated()
		if is == nil || is.UnsafeReason != "" || is.ForceReason == "" || f.From != lost || f.To != left {
			t.Errorf("%s is lost: %+v, from %s to %s: want a failover to %s that needs --force", lost, is, f.From, f.To, left)
		}
	}
}

func TestASwitchoverWithSharedDisksWaitsForALostTargetOnlyAfterTheHandOver(t *testing.T) {
	for role, want := range map[ft.Role]ft.FailoverPhase{ft.RolePrimary: ft.FailoverFailed, ft.RoleSecondary: ft.FailoverIntent} {
		w := beginSwitchover(t)
		w.putInstance("host-e", role, 3, withPeer("host-b"), asMirror, func(g *ft.Guest) { g.State = ft.GuestShutOff })
		w.dies("host-b")
		w.webOn("host-b").Pair.Replication.Shared = []string{"vdb"}
		w.after(time.Hour)
		w.step()
		if got := w.ledger.FailoverRecord("web").Failover.Phase; got != want {
			t.Errorf("the source has the %v: got %v, want %v", role, got, want)
		}
	}
}

func TestTheOwnDisksOfABrokenSwitchoverLackNothing(t *testing.T) {
	w := requiredWorld(t)
	apart := func(g *ft.Guest) { g.Health.Protection, g.Health.DisconnectedFor = ft.ProtectionDegraded, time.Minute }
	w.putInstance("host-e", ft.RoleSecondary, 3, withPeer("host-b"), viaRelay, apart)
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, apart)
	w.step()
	if p := w.verdict(); p.Failover.To != "host-e" || !p.ForceReason.IsZero() {
		t.Errorf("got %+v, want a start on host-e without --force", p)
	}
}

func TestAGuestThatWasHandedToASilentHostIsNotShownAsRunning(t *testing.T) {
	for _, state := range []ft.HostState{ft.StateSuspect, ft.StateDead} {
		w := beginSwitchover(t)
		w.hosts["host-b"].state = state
		if got := w.webLine(); got.State != overview.ServiceUnknown || got.Help.Line != "" {
			t.Errorf("host-b is %v: got %v (%s) and the advice %q, want an unknown state and no command", state, got.State, got.Reason, got.Help.Line)
		}
	}
}
