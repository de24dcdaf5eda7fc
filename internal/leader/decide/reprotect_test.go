package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

const rebuildAfter = 10 * time.Minute

// repairWorld has the mirrored guest web on host-b. It has lost its replica on host-d.
func repairWorld(t *testing.T, mode leader.FailoverMode) *world {
	t.Helper()
	w := newWorld(t)
	w.with.Failover.Mode, w.with.Reprotect = mode, leader.Reprotection{Always: true, RebuildAfter: rebuildAfter}
	w.standalone("web", "host-b", "host-d")
	return w
}

func (w *world) standalone(name string, at, former ft.HostID) {
	w.namedInstance(name, at, ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"), func(g *ft.Guest) {
		g.Pair.Mechanism = ft.MechanismMirror
		g.Pair.Replication.State, g.Pair.Replication.Peer.Host = ft.ProtectionUnprotected, former
	})
}

// plans requires a plan for web, sends its order, and returns the host of the replica.
func (w *world) plans() ft.HostID {
	w.t.Helper()
	if said := w.step(); len(said) != 1 || !strings.HasPrefix(said[0], "run by auto round 0: web protected on") {
		w.t.Fatalf("%q: want a plan for web; it waits: %s", said, w.state.Repairs["web"].WaitReason)
	}
	w.want("intent 1")
	w.want("order " + w.orderID(1))
	return w.ledger.Run.Plan.Moves[0].To
}

func (w *world) syncFails(code string) {
	w.t.Helper()
	w.report("host-b", ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderFailed, Code: code, Detail: "no luck"})
	w.want("result 1 failed "+code, "end partly")
}

// waits requires that nothing happens, and that the status of web says why.
func (w *world) waits(why string) ft.PairProtection {
	w.t.Helper()
	w.want()
	v := w.view()
	p := w.state.Explain("web", v.ProtectedPair("web").Protection)
	if !strings.Contains(p.Reason, why) {
		w.t.Errorf("reason %q: want %q", p.Reason, why)
	}
	return p
}

func TestAReplicaIsRestoredInEveryMode(t *testing.T) {
	for _, mode := range []leader.FailoverMode{leader.FailoverOff, leader.FailoverConfirm, leader.FailoverAuto} {
		if at := repairWorld(t, mode).plans(); at != "host-d" {
			t.Errorf("mode %v: on %s, want it where it was", mode, at)
		}
	}
	w := repairWorld(t, leader.FailoverConfirm)
	w.with.Reprotect.Always = false
	w.want()
}

// The replica is in sync, but its order has failed before the guest's metadata named it.
func TestAnOrderThatWasLeftHalfDoneIsGivenAgain(t *testing.T) {
	w := repairWorld(t, leader.FailoverConfirm)
	w.namedInstance("web", "host-b", ft.RolePrimary, 3, viaRelay, is(ft.ProtectionSeeding, "primary"), func(g *ft.Guest) {
		m := g.Pair.Replication
		m.State, m.Peer.Host, m.Next = ft.ProtectionSeeding, "host-d", "host-d"
	})
	w.namedInstance("web", "host-d", ft.RoleSecondary, 4, viaRelay, withPeer("host-b"))
	if at := w.plans(); at != "host-d" {
		t.Errorf("on %s, want it where it is", at)
	}
}

// Its report has the metadata of a primary, and the last health of the replica that it was.
func TestAGuestThatHasJustArrivedKeepsItsReplica(t *testing.T) {
	w := repairWorld(t, leader.FailoverConfirm)
	w.namedInstance("web", "host-b", ft.RolePrimary, 3, viaRelay, withPeer("host-d"), func(g *ft.Guest) { g.Health.Protection = ft.ProtectionSeeding })
	w.namedInstance("web", "host-d", ft.RoleSecondary, 3, viaRelay, withPeer("host-b"))
	w.want()
}

func TestAGuestWaitsForTheHostOfItsReplica(t *testing.T) {
	for name, tt := range map[string]struct {
		then  func(*world)
		there bool
	}{
		"it comes back":   {func(w *world) { w.hosts["host-d"].state = ft.StateAlive }, true},
		"it stays away":   {func(w *world) { w.after(time.Second) }, false},
		"it is forgotten": {func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-d"}) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := repairWorld(t, leader.FailoverAuto)
			w.hosts["host-d"].state, w.hosts["host-d"].guests = ft.StateDead, nil
			if p := w.waits("it is waiting for host-d until 00:10:00"); !p.NextAttempt.Equal(w.now.Add(rebuildAfter)) {
				t.Errorf("next attempt at %v", p.NextAttempt)
			}
			w.after(rebuildAfter - time.Second)
			w.waits("until 00:10:00")
			tt.then(w)
			if at := w.plans(); (at == "host-d") != tt.there {
				t.Errorf("on %s", at)
			}
		})
	}
}

func TestANewLeaderGoesOnWaitingForTheHostOfAReplica(t *testing.T) {
	for after, want := range map[time.Duration]string{
		9 * time.Minute: "until 00:10:00",
		time.Hour:       "until 01:10:00", // the cluster was off, and host-d may only boot later than the others
	} {
		w := repairWorld(t, leader.FailoverAuto)
		w.hosts["host-d"].state, w.hosts["host-d"].guests = ft.StateDead, nil
		w.ledger.Version = ft.LedgerNewest
		for _, generation := range []int{2, 3} {
			instance := &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-b", Generation: generation}
			w.commit(ledger.Entry{Kind: ledger.EntryStandalone, Instance: instance, AuditInfo: ft.AuditInfo{At: w.now}})
		}
		w.waits("until 00:10:00")
		w.after(after)
		w.term, w.state = w.term+1, leader.State{}
		w.waits(want)
	}
}

func TestNoReplicaIsMadeDuringAPause(t *testing.T) {
	w := repairWorld(t, leader.FailoverAuto)
	w.commit(ledger.Entry{Kind: ledger.EntryPause, AuditInfo: ft.AuditInfo{By: "ann@host-a"}})
	w.waits("ann@host-a")
	w.commit(ledger.Entry{Kind: ledger.EntryResume})
	w.plans()
}

// Nobody has to confirm the loss of a rack.
func TestReplicasAreRestoredAfterTheLossOfARack(t *testing.T) {
	w := repairWorld(t, leader.FailoverOff)
	w.with.Reprotect.RebuildAfter = 0
	for _, h := range []ft.HostID{"host-c", "host-d"} {
		w.hosts[h].state = ft.StateDead
	}
	w.waits("2 of 6 hosts")
	w.after(leader.DefaultBrakeWithin)
	w.plans()
}

func TestAFailedResyncBacksOff(t *testing.T) {
	w := repairWorld(t, leader.FailoverConfirm)
	for _, delay := range []time.Duration{2 * time.Second, 6 * time.Second, 18 * time.Second, 54 * time.Second} {
		if at := w.plans(); at != "host-d" {
			t.Fatalf("on %s: want patience with host-d", at)
		}
		w.syncFails(ft.RefusedUnreachable)
		w.after(delay - time.Second)
		w.waits("its replica could not be created on host-d; no luck; the leader will retry at " + w.now.Add(time.Second).Format("15:04:05 MST"))
		w.after(time.Second)
	}
	if at := w.plans(); at == "host-d" {
		t.Error("want another host at last")
	}
}

// Each host has an image in the way. The leader tries them all, and then begins again.
func TestAHostThatRefusesIsAvoided(t *testing.T) {
	w := repairWorld(t, leader.FailoverConfirm)
	var tried []ft.HostID
	for range 4 {
		tried = append(tried, w.plans())
		w.syncFails(ft.RefusedClash)
		w.after(repairDelayMax)
	}
	if slices.Sort(tried); !slices.Equal(tried, []ft.HostID{"host-c", "host-d", "host-e", "host-f"}) {
		t.Errorf("tried %v: want each host outside its rack", tried)
	}
	w.want()
	w.plans()
}

func TestAHostWhoseDiskHasFailedIsAvoided(t *testing.T) {
	w := repairWorld(t, leader.FailoverConfirm)
	w.putInstance("host-d", ft.RoleSecondary, 2, func(g *ft.Guest) {
		g.State, g.Health, g.Pair.Mechanism = ft.GuestShutOff, nil, ft.MechanismMirror
		g.Pair.Replication.Outdated, g.Pair.Replication.LocalDiskFailure = true, "I/O error"
	})
	if at := w.plans(); at == "host-d" {
		t.Error("want another host")
	}
}

// A guest that was shut down and started owes nothing to earlier failures.
func TestAStartedGuestIsProtectedAtOnce(t *testing.T) {
	w := repairWorld(t, leader.FailoverConfirm)
	w.plans()
	w.syncFails(ft.RefusedClash)
	guests := w.hosts["host-b"].guests
	guests[len(guests)-1].State = ft.GuestShutOff
	w.want()
	w.standalone("web", "host-b", "host-d")
	if at := w.plans(); at != "host-d" {
		t.Errorf("on %s", at)
	}
}

func TestASecondaryThatIsLostAtOnceHasFailed(t *testing.T) {
	for _, lasts := range []time.Duration{time.Second, repairProbation} {
		w := repairWorld(t, leader.FailoverOff)
		w.plans()
		w.putInstance("host-b", ft.RolePrimary, 4, withPeer("host-d"))
		w.putInstance("host-d", ft.RoleSecondary, 4, withPeer("host-b"))
		w.report("host-b", ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderDone})
		w.want("result 1 done ", "end done")
		w.after(lasts)
		w.hosts["host-d"].drop(uuidOf("web"))
		w.standalone("web", "host-b", "host-d")
		if lasts < repairProbation {
			w.waits("lost immediately")
			w.after(repairDelayFirst)
		}
		w.plans()
	}
}

func TestAGuestWithoutAHostSaysWhy(t *testing.T) {
	w := repairWorld(t, leader.FailoverConfirm)
	for _, h := range w.hosts {
		h.free = ft.Resources{}
	}
	w.waits("has enough capacity")
	w.hosts["host-f"].free = size
	w.after(leader.LookEvery)
	w.plans()
}

// A plan may last for hours. A guest that loses its replica meanwhile joins it, and its failure is not the plan's.
func TestAResyncJoinsTheRunningPlan(t *testing.T) {
	w := ordered(t)
	w.report("host-b", ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderMigrating})
	w.with.Reprotect.Always = true
	w.standalone("web", "host-a", "host-e")
	before := w.ledger.Clone()
	w.want("run by auto round 0: web protected on host-e")
	if len(before.Run.Moves) != 1 || len(before.Run.Plan.Moves) != 1 || w.ledger.Run.Plan.ID != "p-1" {
		t.Fatalf("before %+v, now %+v: want the same run with one more move", before.Run, w.ledger.Run)
	}
	w.want("intent 2")
	w.want("order " + w.orderID(2))
	w.report("host-a", ft.OrderStatus{ID: w.orderID(2), Phase: ft.OrderFailed, Code: ft.RefusedBusy})
	w.want("result 2 failed busy")
	w.put("vm-1s", "host-c")
	w.report("host-b", ft.OrderStatus{ID: w.orderID(1), Phase: ft.OrderDone})
	w.want("result 1 done ", "end done")
}

// The capacity that a running plan is going to use is not given to a new replica.
func TestAResyncLeavesThePlanItsCapacity(t *testing.T) {
	w := ordered(t)
	w.with.Reprotect.Always = true
	w.hosts["host-c"].free = size
	w.standalone("web", "host-a", "host-c")
	if w.step(); len(w.ledger.Run.Moves) != 2 || w.ledger.Run.Plan.Moves[1].To == "host-c" {
		t.Errorf("%v: want web on another host", w.ledger.Run.Plan.Moves)
	}
}

// After a power cut a leader is elected before it has heard of the guest's host. That does not end the guest's protection.
func TestAGuestOnAHostThatIsNotBackStaysProtected(t *testing.T) {
	w := repairWorld(t, leader.FailoverOff)
	w.commit(ledger.Entry{Kind: ledger.EntryPause})
	w.commit(ledger.Entry{Kind: ledger.EntryStandalone, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-b", Generation: 3}})
	w.want()
	home := w.hosts["host-b"]
	delete(w.hosts, "host-b")
	w.after(time.Minute)
	w.want()
	w.hosts["host-b"] = home
	w.commit(ledger.Entry{Kind: ledger.EntryResume})
	w.plans()

	delete(w.hosts, "host-b")
	w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-b"})
	if p := ft.PairByName(w.pairs(), "web"); p != nil {
		t.Errorf("%+v: want it gone with its forgotten host", p)
	}
}
