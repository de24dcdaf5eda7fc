package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/status"
	"ftagent/internal/leader/verify"
)

func currentOn(at ft.HostID, generation int) ft.Replica {
	return ft.Replica{Generation: generation, Peer: ft.Peer{Host: at}}
}

func outdatedOn(at ft.HostID, generation int) ft.Replica {
	return ft.Replica{Generation: generation, Peer: ft.Peer{Host: at}, Outdated: true}
}

// twoReplicas has the mirrored guest web on host-b, with replicas on host-d and host-f.
func twoReplicas(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.with.Reprotect = leader.Reprotection{Always: true, RebuildAfter: rebuildAfter}
	w.commit(ledger.Entry{Kind: ledger.EntryLedger, Version: ft.LedgerNewest, Ledger: &w.ledger})
	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-b", Generation: 4}})
	w.asksFor(ft.ReplicaSpec{Count: 2})
	w.runsWith("host-b", currentOn("host-d", 3), currentOn("host-f", 4))
	w.want()
	w.requestIs(ft.RequestMet)
	return w
}

func (w *world) asksFor(spec ft.ReplicaSpec) {
	w.after(time.Millisecond)
	spec.Pair = "web"
	w.commit(ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: ft.AuditInfo{At: w.now}, Specs: []ft.ReplicaSpec{spec}})
}

// runsWith makes the hosts and the ledger agree on the replica set of web. Instances that are not current stay as they are.
func (w *world) runsWith(at ft.HostID, replicas ...ft.Replica) {
	set := ft.Replicas(replicas)
	newest := max(slices.Max(set.Generations()), w.ledger.FailoverRecord("web").OutdatedUpTo)
	w.putInstance(at, ft.RolePrimary, newest, viaRelay, withPeer(set.Current().First().Host), func(g *ft.Guest) {
		if g.Pair.Replication.Set = set; set.Current() == nil {
			g.Pair.Replication.State, g.Health.Protection, g.Health.Mode = ft.ProtectionUnprotected, ft.ProtectionUnprotected, "none"
		}
	})
	for _, r := range set.Current() {
		w.putInstance(r.Host, ft.RoleSecondary, r.Generation, viaRelay, withPeer(at))
	}
	w.keepsOnly(at, newest, set.Current().Generations()...)
}

func (w *world) keepsOnly(at ft.HostID, upTo int, keep ...int) {
	w.commit(ledger.Entry{
		Kind: ledger.EntryStandalone, AuditInfo: ft.AuditInfo{At: w.now},
		Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: at, Generation: upTo, Keep: keep},
	})
}

func (w *world) webOn(at ft.HostID) *ft.Guest {
	all := w.hosts[at].guests
	return &all[slices.IndexFunc(all, func(g ft.Guest) bool { return g.Name == "web" })]
}

// webLine returns what the status says of web.
func (w *world) webLine() overview.GuestStatus {
	w.t.Helper()
	w.state.Ledger = w.ledger
	v := assess.JoinSwaps(w.now, w.state, w.view())
	if err := v.Snapshot.Validate(); err != nil {
		w.t.Fatal(err)
	}
	s := fdmatrix.Status(v.Snapshot)
	s.Failover = &overview.FailoverTerms{Mode: "auto", Voters: []ft.HostID{"host-a", "host-c", "host-e"}}
	s.Controls = &w.ledger.Controls
	status.Publish(&s, w.now, w.state, &v)
	return s.Guests[slices.IndexFunc(s.Guests, func(g overview.GuestStatus) bool { return g.Name == "web" })]
}

func (w *world) raises(code string) bool {
	return slices.ContainsFunc(w.view().Alarms, func(a ft.Alarm) bool { return a.Code == code })
}

func TestStatusOfASet(t *testing.T) {
	resyncs := func(w *world) {
		w.runsWith("host-b", outdatedOn("host-d", 3), currentOn("host-f", 4))
		w.plans()
		g := w.webOn("host-b")
		g.Pair.Replication.State, g.Pair.Replication.Next, g.Health.Protection = ft.ProtectionMoving, "host-d", ft.ProtectionMoving
		w.putInstance("host-d", ft.RoleSecondary, 5, viaRelay, withPeer("host-b"), is(ft.ProtectionSeeding, "none"))
		w.webOn("host-d").Pair.Replication.State = ft.ProtectionSeeding
	}
	dies := func(w *world) { w.hosts["host-d"].state = ft.StateDead }
	for _, tt := range []struct {
		name   string
		change func(*world)
		by     ft.HostID // the first replica; empty: it is degraded
		reason string
	}{
		{"both are in sync", func(*world) {}, "host-d", ""},
		{"a host is dead", dies, "host-f", "1 of 2 replicas; the host of its replica, host-d, is dead"},
		{"one is not ready", func(w *world) { w.webOn("host-d").Unready = "no bridge" }, "host-f", "1 of 2 replicas; host-d could not start"},
		{"one is gone", func(w *world) { w.hosts["host-d"].drop(uuidOf("web")) }, "host-f", "1 of 2 replicas; its replica on host-d is gone"},
		{"the ledger has outdated the newer one", func(w *world) { w.keepsOnly("host-b", 4, 3) }, "host-d", "1 of 2 replicas; its replica on host-f is outdated"},
		{"the guest has left one", func(w *world) { w.runsWith("host-b", outdatedOn("host-d", 3), currentOn("host-f", 4)) }, "host-f", "1 of 2 replicas"},
		{"one is not compared", func(w *world) { w.webOn("host-b").Pair.Replication.Set[0].Uncompared = true }, "host-f", "1 of 2 replicas"},
		{"one is resynced", resyncs, "host-f", "1 of 2 replicas; its replica on host-d is not in sync yet"},
		{"and the other is outdated", func(w *world) { resyncs(w); w.keepsOnly("host-b", 4) }, "", "host-f is outdated"},
		{"and the other is gone", func(w *world) { resyncs(w); w.hosts["host-f"].drop(uuidOf("web")) }, "", "host-f is gone"},
		{"neither could take over", func(w *world) { dies(w); w.webOn("host-f").Unready = "no bridge" }, "", "host-f could not start"},
		{"both are outdated", func(w *world) { w.keepsOnly("host-b", 4) }, "", "outdated"},
		{"and the guest has not noticed", func(w *world) { w.keepsOnly("host-b", 4); w.after(dropReportTimeout) }, "", "outdated"},
		{"the one that is left shares the rack", func(w *world) { w.webOn("host-d").Unready, w.hosts["host-f"].rack = "no bridge", "fd1" }, "", "outside the fault domain"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := twoReplicas(t)
			tt.change(w)
			g := w.webLine()
			if (g.Protection == overview.ProtectionLevelProtected) != (tt.by != "") || tt.by != "" && g.Replica != tt.by || g.Wanted != 2 {
				t.Errorf("got %+v, want it protected by %q", g, tt.by)
			}
			if !strings.Contains(g.Reason, tt.reason) || tt.reason == "" && g.Reason != "" {
				t.Errorf("got the reason %q, want %q", g.Reason, tt.reason)
			}
			if w.raises(ft.AlarmStaleCopy) {
				t.Errorf("got the alarms %v", w.view().Alarms)
			}
		})
	}
}

func TestAReplicaBesideAFullSetIsLeftOver(t *testing.T) {
	w := twoReplicas(t)
	w.putInstance("host-c", ft.RoleSecondary, 2, viaRelay, withPeer("host-b"))
	if g := w.webLine(); !w.raises(ft.AlarmStaleCopy) || len(g.Replicas) != 2 {
		t.Errorf("got %+v and the alarms %v", g.Replicas, w.view().Alarms)
	}
}

func TestLostMetadataOutdateTheReplicasThatWereKept(t *testing.T) {
	w := twoReplicas(t)
	w.keepsOnly("host-b", 4, 3)
	w.webOn("host-b").Pair = nil
	w.want("alone")
	w.want("restore web at host-b")
}

func TestATargetWithoutMetadataOrLastKnownStateGetsTheSettingsOfTheOldHost(t *testing.T) {
	w := twoReplicas(t).failedOverToD()
	w.webOn("host-d").Pair, w.ledger.FailoverRecords[0].LastKnown, w.hosts["host-b"].silent = nil, ft.LastKnownGuest{}, false
	if w.step(); !w.ledger.FailoverRecord("web").LastKnown.MetadataRecreated {
		t.Errorf("got the note %+v, want one from which its metadata are restored", w.ledger.FailoverRecord("web").LastKnown)
	}
}

func TestEachReplicaIsVerifiedInTurn(t *testing.T) {
	w := twoReplicas(t)
	w.with.Verify.Every = week
	for i, r := range []ft.Replica{currentOn("host-d", 3), currentOn("host-f", 4)} {
		w.want("verify web at host-b")
		v := w.view()
		if a, no := verify.Now(w.now, &v, wire.VerifyRequest{Pair: "web"}, func(string) bool { return false }); no != nil || a.Order.Generation != r.Generation {
			t.Fatalf("got %+v, %v; want %+v verified", a, no, r)
		}
		if at, ref, no := verify.Bootable(&v, "web", r.Host); no != nil || at != r.Host || ref.Generation != r.Generation {
			t.Fatalf("got %s, %+v, %v; want %+v booted", at, ref, no, r)
		}
		w.webOn("host-b").Verification = &ft.Verification{Began: w.now, Ended: w.now, Replica: r.Host, DifferentBytes: uint64(1 - i)}
		w.after(verifyRetryDelay)
	}
	if w.want(); !w.raises(ft.AlarmDiffered) {
		t.Error("the second replica has ended the alarm about the first")
	}
	w.after(week)
	w.want("verify web at host-b")
	if w.webOn("host-b").Verification = (&ft.Verification{Began: w.now, Ended: w.now, Replica: "host-d"}); w.raises(ft.AlarmDiffered) {
		t.Error("the alarm stays although the first is equal now")
	}
}
