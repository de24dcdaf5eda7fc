package mirror_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/sim/protecttest"
)

// The old replica is lost and dropped during a move. The metadata say so at once, and the move goes on without asking the leader.
func TestTheOldReplicaIsLostDuringAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withReplica(t, protecttest.MirrorShapes["one disk"])
		p := w.Hosts["p"]
		p.Relay().Answers = func(context.Context) error {
			if len(w.Primary().Jobs) > 0 {
				p.Relay().Answers, w.Cut["x"], w.Freed = nil, true, errors.New("no leader")
				dropLost(t, w, 1)
			}
			return nil
		}
		w.Told = func() error {
			if s := p.Metadata().State(); s != ft.Syncing {
				t.Errorf("the metadata say %v, want Syncing", s)
			}
			return nil
		}
		mustOrder(t, w, "x", "y")
		wantMirror(t, w, "y", 1, "moved")
	})
}

// An order that failed may leave its replica in the relay, while the replica's host has removed it. The next order must not take it
// for its own replica on another host, which would be empty.
func TestAReplicaThatIsLeftIsNotAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		q := w.Primary()
		w.Told = func() error {
			w.Hosts["p"].Relay().Fail["Drop"] = errors.New("no, for once")
			return &ft.Fault{Code: ft.FaultUnavailable, Text: "no route to x"}
		}
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err == nil {
			t.Fatal("want the order to fail")
		}
		if all := written(q, 1); len(all) != 1 {
			t.Fatalf("writes go to generations %v, %+v: want one left", all, w.Hosts["p"].Metadata().Replication)
		}
		w.Told = nil
		clear(w.Hosts["p"].Relay().Fail)
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "y"), false); err != nil {
			t.Fatal(err)
		}
		wantMirror(t, w, "y", 1, "protected elsewhere")
		wantCopied(t, w, "y", "protected elsewhere")
	})
}

// The agent is stopped after a replica has become required, and the replica's process dies before its host learns that the
// replica is complete. The replica is then created again. An empty replica is never declared complete.
func TestAReplicaThatDiesBeforeItIsInSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		q := w.Primary()
		w.Hosts["p"].Relay().Before = func(method string) {
			if method == "Latch" {
				kill()
			}
		}
		_, err := w.Execute(ctx, t, protecttest.MirrorOrder("", "x"), false)
		if err == nil || len(written(q, 1)) != 1 {
			t.Fatalf("%v; writes go to %v: want it stopped after the replica was latched", err, written(q, 1))
		}
		w.Hosts["x"].End(protecttest.GuestUUID)
		q.Said = nil
		for range 2 {
			if _, err = w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), true); err == nil {
				break
			}
			if d := w.Hosts["x"].Dom(); d != nil && d.Metadata().Replication.State == ft.ProtectionProtected {
				t.Errorf("after %v the replica counts as complete", err)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		if wantMirror(t, w, "x", 1, "made again"); !sentInFull(w) {
			t.Error("the new replica is empty, and counts as complete")
		}
	})
}

// wantCopied checks that the guest's writes go to the replica on this host, which has all earlier data.
func wantCopied(t *testing.T, w *protecttest.World, at ft.HostID, what string) {
	t.Helper()
	w.Lock()
	defer w.Unlock()
	if goes, copied := w.Primary().WritesTo(w.Hosts[at].Host, w.Hosts[at].Metadata().Replication.Generation); !goes || !copied {
		t.Errorf("%s: writes go to the replica on %s: %v, copied: %v", what, at, goes, copied)
	}
}

// QEMU can take long to start with a lot of memory. A host that is busy with it is waited for; one that cannot be reached is not.
func TestASlowHostIsNotALostOne(t *testing.T) {
	tests := []struct {
		name string
		slow int // requests that get no answer in time
		lost bool
		code string
		took time.Duration
	}{
		{"slow", 4, false, "", protect.BuildTimeout},
		{"lost while it works", 4, true, ft.RefusedUnreachable, protect.ShortBuildTimeout + 15*time.Second},
		{"not reached", 0, true, ft.RefusedUnreachable, protect.ShortBuildTimeout + 5*time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				loseCopy(t, w)
				w.Late, w.Cut["y"], w.Silent = tt.slow, tt.lost && tt.slow == 0, map[ft.HostID]bool{"y": tt.lost}
				began := time.Now()
				_, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "y"), false)
				if took := time.Since(began); took > tt.took {
					t.Errorf("%v after %v, want at most %v", err, took, tt.took)
				}
				if tt.code != "" || err != nil {
					protecttest.WantCode(t, err, tt.code)
				}
			})
		})
	}
}

// An order is interrupted after it has made the replica required, and the guest gets another disk before the next order.
func TestAnUncommittedReplicaThatLacksADisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		q := w.Primary()
		w.Hosts["p"].Relay().Before = func(method string) {
			if method == "Latch" {
				kill()
			}
		}
		_, err := w.Execute(ctx, t, protecttest.MirrorOrder("", "x"), false)
		if err == nil || len(written(q, 1)) != 1 {
			t.Fatalf("%v; writes go to %v: want it stopped after the replica was latched", err, written(q, 1))
		}
		w.Hosts["p"].Attach(protecttest.GuestUUID, added, 1)
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), true); err != nil {
			t.Fatal(err)
		}
		wantMirror(t, w, "x", 2, "made again")
	})
}

// A move fails after the leader has outdated the old replica, and before the metadata name the new one. The guest then continues
// without a replica. The new one must be outdated too, because it would miss all writes after a restart of the guest.
func TestAStandaloneGuestKeepsNoUnrecordedReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withReplica(t, protecttest.MirrorShapes["one disk"])
		p := w.Hosts["p"]
		w.Told = func() error {
			p.Fail["set-pair"] = errors.New("libvirt does not answer")
			return nil
		}
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), false); err == nil {
			t.Fatal("want the order to fail")
		}
		clear(p.Fail)
		dropLost(t, w, 1)
		outdatedUpTo := 0
		watch := w.Engine(t, "p").Watching(protecttest.Watch{Drop: func(m ft.PairMetadata) error {
			outdatedUpTo = m.Replication.Generation
			return nil
		}})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := watch.Run(ctx); err != nil {
			t.Fatal(err)
		}
		if m := p.Metadata(); m.State() != ft.Unprotected || m.Replication.Generation != 2 {
			t.Errorf("%+v: want the guest standalone after generation 2", m.Replication)
		}
		if all := written(w.Primary(), 1); outdatedUpTo != 2 || len(all) > 0 {
			t.Errorf("outdated up to %d, and writes go to %v: want both replicas outdated and dropped", outdatedUpTo, all)
		}
	})
}
