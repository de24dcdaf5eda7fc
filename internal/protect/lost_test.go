package protect

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
)

// A new host that falls silent does not close its connections. A timeout breaks its copies off, and the old secondary
// soon protects the pair again.
func TestNewHostFallsSilent(t *testing.T) {
	for at, silent := range map[string]func(string) bool{
		"while the disk is copied":  func(what string) bool { return what == "nbd2" },
		"while the disk is swapped": nil,
		"while memory is copied":    func(what string) bool { return strings.HasPrefix(what, "tcp:10.0.0.3:") },
	} {
		for _, strict := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				w := protected(t)
				q := w.primary()
				w.hosts["p"].mark().Replication.Strict = strict
				q.Silent = silent
				q.Before = func(command string) {
					if command == "stop" && silent == nil {
						q.Silent = func(what string) bool { return what == "nbd2" }
					}
					w.cut["y"] = w.cut["y"] || command == "blockdev-mirror"
				}
				stood := time.Duration(0)
				stop := make(chan struct{})
				go func() {
					for {
						select {
						case <-stop:
							return
						case <-time.After(100 * time.Millisecond):
							w.Lock()
							if q.Run != "running" {
								stood += 100 * time.Millisecond
							}
							w.Unlock()
						}
					}
				}()
				began := time.Now()
				_, err := w.carry(t.Context(), t, coloOrder("x", "y"), false)
				close(stop)
				if took := time.Since(began); err == nil || took > 3*time.Minute || stood > stallAfter+time.Second {
					t.Errorf("%s, strict %v: %v, after %v; the guest stood for %v", at, strict, err, took, stood)
				}
				w.wantProtectedOn(t, "x")
			})
		}
	}
}

// If a host is lost in the middle, the pair stays with the other one.
func TestNewHostLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protected(t)
		w.cut["y"] = true
		_, err := w.carry(t.Context(), t, coloOrder("x", "y"), false)
		wantCode(t, err, ft.RefusedUnreachable)
		w.wantProtectedOn(t, "x")

		w = protected(t)
		w.primary().Before = func(command string) {
			if command == "migrate" {
				w.cut["y"] = true
			}
		}
		began := time.Now()
		_, err = w.carry(t.Context(), t, coloOrder("x", "y"), false)
		wantCode(t, err, ft.RefusedMigration)
		w.wantProtectedOn(t, "x")
		if alone := time.Since(began); alone > 30*time.Second {
			t.Errorf("it waited for a host that is lost, alone, for %v", alone)
		}
		if g := w.hosts["p"].mark().Replication.Generation; g < 3 {
			t.Errorf("generation %d: want a fresh one for the old host", g)
		}
	})
}

// If the old secondary is lost while the next one is made, the guest does not have to wait for that: the primary runs
// alone at once.
func TestOldSecondaryLostWhileTheNextIsMade(t *testing.T) {
	for name, fails := range map[string]string{"": "", "and so is the copy": "concluded"} {
		synctest.Test(t, func(t *testing.T) {
			w := protected(t)
			q := w.primary()
			w.cut["x"] = true
			alone := false
			q.Silent = func(what string) bool { return what == "nbd2" } // the copy never ends
			q.Before = func(command string) {
				switch {
				case command == "query-jobs" && len(q.Jobs) > 0 && w.lost == "":
					w.lost = "no checkpoint for 9s"
				case command == "query-jobs" && q.Mode == "none" && !alone && !slices.Contains(q.Nodes(), "nbd1"):
					alone = true
					if all := writesTo(q, 0); q.Run != "running" || len(all) != 1 {
						t.Errorf("the copy goes on with the guest %s, children %q: want it alone", q.Run, all)
					}
					q.Silent = nil
					q.Boots = 20 // it may have been lost because of a reset
					if fails != "" {
						q.Jobs["resync2"].Status, q.Jobs["resync2"].Error = fails, "Input/output error"
					}
				}
			}
			began := time.Now()
			st, err := w.carry(t.Context(), t, coloOrder("x", "y"), false)
			if !alone || time.Since(began) > time.Minute {
				t.Errorf("%s: it went on alone: %v; after %v", name, alone, time.Since(began))
			}
			if got, want := fmt.Sprint(w.asked), "[build y 2 free alone "; !strings.HasPrefix(got, want) {
				t.Errorf("%s: asked %v, want %v first: nobody may promote the lost one any more", name, got, want)
			}
			if fails != "" {
				m := w.hosts["p"].mark().Replication
				if err == nil || m.State != ft.ProtectionUnprotected || q.Run != "running" {
					t.Errorf("%s: %v; %v, %s", name, err, m.State, q.Run)
				}
				wantGenerations(t, q, 1, 1)
				return
			}
			if err != nil || st.Unprotected <= 0 {
				t.Errorf("%v, unprotected for %v: want to hear how long", err, st.Unprotected)
			}
			if slices.Contains(q.Said, "seeded before it has booted") {
				t.Error("it was seeded before it has booted")
			}
			w.wantProtectedOn(t, "y")
		})
	}
}

// If a host is lost while the disk is copied to it, the next checkpoint would block the guest and QEMU's monitor until
// TCP gives up. So the kernel ends the connections: at once to a host known to be silent, later to whatever host QEMU
// waits for.
func TestQEMUWaitsForASilentHost(t *testing.T) {
	for holder, within := range map[ft.HostID]time.Duration{"y": 3 * time.Second, "x": 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := protected(t)
			q := w.primary()
			q.Silent = func(what string) bool { return what == "nbd2" }
			q.Before = func(command string) {
				if command == "object-add" && !w.cut["y"] { // for the packets
					w.cut["y"], w.silent = true, map[ft.HostID]bool{"y": true}
					q.Hangs, w.holder = true, holder
				}
			}
			began := time.Now()
			_, err := w.carry(t.Context(), t, coloOrder("x", "y"), false)
			if took := time.Since(began); err == nil || took > within {
				t.Errorf("%s holds it up: %v, after %v", holder, err, took)
			}
			if holder == "y" {
				wantCode(t, err, ft.RefusedUnreachable)
				w.wantProtectedOn(t, "x")
				return
			}
			m := w.hosts["p"].mark().Replication
			if got := fmt.Sprint(w.asked); q.Run != "running" || q.Mode != "none" || m.State != ft.ProtectionUnprotected || !strings.Contains(got, "free alone") {
				t.Errorf("%s %s, %v, asked %s: want it alone, by the leader's word", q.Run, q.Mode, m.State, got)
			}
			wantGenerations(t, q, 1, 1)
		})
	}
}

// The same, just while the disk is being swapped.
func TestQEMUWaitsInTheSwap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protected(t)
		q := w.primary()
		q.Before = func(command string) {
			if command == "x-blockdev-change" && !w.cut["y"] {
				w.cut["y"], w.silent = true, map[ft.HostID]bool{"y": true}
				q.Hangs, w.holder = true, "y"
			}
		}
		began := time.Now()
		_, err := w.carry(t.Context(), t, coloOrder("x", "y"), false)
		wantCode(t, err, ft.RefusedMigration)
		w.wantProtectedOn(t, "x")
		if took := time.Since(began); took > 15*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

// If a new host is lost while memory is copied, the move does not wait for it, and does not try it again.
func TestASilentHostIsNotSeededAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protected(t)
		q := w.primary()
		q.Silent = func(what string) bool { return strings.HasPrefix(what, "tcp:10.0.0.3:") }
		q.Before = func(command string) {
			if command == "migrate" && w.silent == nil {
				w.cut["y"], w.silent = true, map[ft.HostID]bool{"y": true}
			}
		}
		began := time.Now()
		_, err := w.carry(t.Context(), t, coloOrder("x", "y"), false)
		wantCode(t, err, ft.RefusedMigration)
		w.wantProtectedOn(t, "x")
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("it was alone for %v", took)
		}
	})
}

// COLO with a secondary that hangs does not end by itself. The guest must not stay paused because of that.
func TestNewSecondaryHangsBeforeItsFirstCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protected(t)
		p, y := w.hosts["p"], w.hosts["y"]
		var hangs, serves time.Time
		p.qemu().Before = func(command string) {
			q := p.qemu()
			if s := y.dom(); hangs.IsZero() && s != nil && s.QEMU != nil && q.With == s.QEMU {
				s.QEMU.Hangs, hangs = true, time.Now()
			}
			if !hangs.IsZero() && serves.IsZero() && q.Mode == "none" {
				serves = time.Now()
			}
		}
		_, err := w.carry(t.Context(), t, coloOrder("x", "y"), false)
		if took := serves.Sub(hangs); hangs.IsZero() || took < 0 || took > checkpointWithin+leaveWithin {
			t.Errorf("%v: it serves after %v, want it not to wait for a secondary that hangs", err, took)
		}
	})
}

// The new copy's host may take long to hear that the copy is complete. If the old copy is lost meanwhile, the guest
// leaves it, and does not wait.
func TestOldCopyLostWhileTheNewHostIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		q, began := w.primary(), time.Time{}
		w.told = func() error {
			w.mu.Lock()
			first := began.IsZero()
			if first {
				began, w.cut["x"], w.lost = time.Now(), true, "the host of its copy answers to nobody"
			}
			w.mu.Unlock()
			if first {
				time.Sleep(15 * time.Second) // its agent hangs
			}
			return nil
		}
		go func() {
			time.Sleep(5 * time.Second)
			w.Lock()
			defer w.Unlock()
			w.mu.Lock()
			defer w.mu.Unlock()
			if all := written(q, 1); began.IsZero() || !slices.Equal(all, []int{2}) {
				t.Errorf("after 5 s writes go to generations %v, want the new copy alone", all)
			}
		}()
		if _, err := w.carry(t.Context(), t, mirrorOrder("x", "y"), false); err != nil {
			t.Fatal(err)
		}
		w.wantMirror(t, "y", 1, "moved")
	})
}

// wantCopied checks that the guest's writes go to the copy on this host, which has all earlier data.
func (w *world) wantCopied(t *testing.T, at ft.HostID, what string) {
	t.Helper()
	w.Lock()
	defer w.Unlock()
	if goes, copied := w.primary().WritesTo(w.hosts[at].Host, w.hosts[at].mark().Replication.Generation); !goes || !copied {
		t.Errorf("%s: writes go to the copy on %s: %v, copied: %v", what, at, goes, copied)
	}
}

// An order that failed may leave its copy in QEMU, while the copy's host has removed it. The next order must not take it
// for its own copy on another host, which would be empty.
func TestACopyThatIsLeftIsNotAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		q := w.primary()
		w.told = func() error {
			q.Fail["query-yank"] = "no, for once"
			return &ft.Fault{Code: ft.FaultUnavailable, Text: "no route to x"}
		}
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err == nil {
			t.Fatal("want the order to fail")
		}
		if all := written(q, 1); len(all) != 1 || w.hosts["p"].mark().Replication.Next != "" {
			t.Fatalf("writes go to generations %v, %+v: want one left", all, w.hosts["p"].mark().Replication)
		}
		w.told, q.Fail = nil, map[string]string{}
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "y"), false); err != nil {
			t.Fatal(err)
		}
		w.wantMirror(t, "y", 1, "protected elsewhere")
		w.wantCopied(t, "y", "protected elsewhere")
	})
}

// If the agent is stopped after a copy has joined, and the copy's process dies before its host is told that it is
// complete, the copy is made again. An empty one is never declared complete.
func TestACopyThatDiesBeforeItIsWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		q := w.primary()
		q.Before = func(string) {
			if len(written(q, 1)) > 0 && q.Run == "running" {
				kill()
			}
		}
		_, err := w.carry(ctx, t, mirrorOrder("", "x"), false)
		if q.Before = nil; err == nil || len(written(q, 1)) != 1 {
			t.Fatalf("%v; writes go to %v: want it stopped after the copy joined", err, written(q, 1))
		}
		w.hosts["x"].End(guestUUID)
		copied := false
		q.Before = func(command string) { copied = copied || command == "blockdev-mirror" }
		for range 2 {
			if _, err = w.carry(t.Context(), t, mirrorOrder("", "x"), true); err == nil {
				break
			}
			if d := w.hosts["x"].dom(); d != nil && d.Mark().Replication.State == ft.ProtectionProtected {
				t.Errorf("after %v the copy counts as complete", err)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		if w.wantMirror(t, "x", 1, "made again"); !copied {
			t.Error("the new copy is empty, and counts as complete")
		}
	})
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
		{"slow", 4, false, "", buildWithin},
		{"lost while it works", 4, true, ft.RefusedUnreachable, buildSoon + 15*time.Second},
		{"not reached", 0, true, ft.RefusedUnreachable, buildSoon + 5*time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, mirrorShapes["one disk"])
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				w.loseCopy(t)
				w.late, w.cut["y"], w.silent = tt.slow, tt.lost && tt.slow == 0, map[ft.HostID]bool{"y": tt.lost}
				began := time.Now()
				_, err := w.carry(t.Context(), t, mirrorOrder("", "y"), false)
				if took := time.Since(began); took > tt.took {
					t.Errorf("%v after %v, want at most %v", err, took, tt.took)
				}
				if tt.code != "" || err != nil {
					wantCode(t, err, tt.code)
				}
			})
		})
	}
}
