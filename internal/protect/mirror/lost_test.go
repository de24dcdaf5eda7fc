package mirror_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/protecttest"
)

// The new replica's host may take long to hear that the replica is complete. If the old replica is lost meanwhile, the guest
// leaves it, and does not wait.
func TestOldReplicaLostWhileTheNewHostIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		q, began := w.Primary(), time.Time{}
		w.Told = func() error {
			w.Mu.Lock()
			first := began.IsZero()
			if first {
				began, w.Cut["x"], w.Lost = time.Now(), true, "the host of its replica answers to nobody"
			}
			w.Mu.Unlock()
			if first {
				time.Sleep(15 * time.Second) // its agent hangs
			}
			return nil
		}
		go func() {
			time.Sleep(5 * time.Second)
			w.Lock()
			defer w.Unlock()
			w.Mu.Lock()
			defer w.Mu.Unlock()
			if all := written(q, 1); began.IsZero() || !slices.Equal(all, []int{2}) {
				t.Errorf("after 5 s writes go to generations %v, want the new replica alone", all)
			}
		}()
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("x", "y"), false); err != nil {
			t.Fatal(err)
		}
		wantMirror(t, w, "y", 1, "moved")
	})
}

// An order that failed may leave its replica in QEMU, while the replica's host has removed it. The next order must not take it
// for its own replica on another host, which would be empty.
func TestAReplicaThatIsLeftIsNotAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		q := w.Primary()
		w.Told = func() error {
			q.Fail["query-yank"] = "no, for once"
			return &ft.Fault{Code: ft.FaultUnavailable, Text: "no route to x"}
		}
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err == nil {
			t.Fatal("want the order to fail")
		}
		if all := written(q, 1); len(all) != 1 || w.Hosts["p"].Metadata().Replication.Next != "" {
			t.Fatalf("writes go to generations %v, %+v: want one left", all, w.Hosts["p"].Metadata().Replication)
		}
		w.Told, q.Fail = nil, map[string]string{}
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "y"), false); err != nil {
			t.Fatal(err)
		}
		wantMirror(t, w, "y", 1, "protected elsewhere")
		wantCopied(t, w, "y", "protected elsewhere")
	})
}

// If the agent is stopped after a replica has joined, and the replica's process dies before its host is told that it is
// complete, the replica is made again. An empty one is never declared complete.
func TestAReplicaThatDiesBeforeItIsInSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		q := w.Primary()
		q.Before = func(string) {
			if len(written(q, 1)) > 0 && q.Run == "running" {
				kill()
			}
		}
		_, err := w.Execute(ctx, t, protecttest.MirrorOrder("", "x"), false)
		if q.Before = nil; err == nil || len(written(q, 1)) != 1 {
			t.Fatalf("%v; writes go to %v: want it stopped after the replica joined", err, written(q, 1))
		}
		w.Hosts["x"].End(protecttest.GuestUUID)
		copied := false
		q.Before = func(command string) { copied = copied || command == "blockdev-mirror" }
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
		if wantMirror(t, w, "x", 1, "made again"); !copied {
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
		{"slow", 4, false, "", protect.BuildWithin},
		{"lost while it works", 4, true, ft.RefusedUnreachable, protect.BuildSoon + 15*time.Second},
		{"not reached", 0, true, ft.RefusedUnreachable, protect.BuildSoon + 5*time.Second},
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

// An order is interrupted after it has attached the replica, and the guest gets another disk before the next one.
func TestAnUncommittedReplicaThatLacksADisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		q := w.Primary()
		q.Before = func(string) {
			if len(written(q, 1)) > 0 && q.Run == "running" {
				kill()
			}
		}
		_, err := w.Execute(ctx, t, protecttest.MirrorOrder("", "x"), false)
		if q.Before = nil; err == nil || len(written(q, 1)) != 1 {
			t.Fatalf("%v; writes go to %v: want it stopped after the replica was attached", err, written(q, 1))
		}
		w.Hosts["p"].Attach(protecttest.GuestUUID, added, 1)
		if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), true); err != nil {
			t.Fatal(err)
		}
		wantMirror(t, w, "x", 2, "made again")
	})
}
