package colo_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/colo"
	"ftagent/internal/sim/protecttest"
)

// A new host that falls silent does not close its connections. A timeout ends the resync or the seeding, and the old secondary
// soon protects the pair again.
func TestNewHostFallsSilent(t *testing.T) {
	for at, silent := range map[string]func(string) bool{
		"while the disk is copied":  func(what string) bool { return what == "nbd2" },
		"while the disk is swapped": nil,
		"while memory is copied":    func(what string) bool { return strings.HasPrefix(what, "tcp:10.0.0.3:") },
	} {
		for _, strict := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				w := protecttest.Protected(t)
				q := w.Primary()
				w.Hosts["p"].Metadata().Replication.Strict = strict
				q.Silent = silent
				q.Before = func(command string) {
					if command == "stop" && silent == nil {
						q.Silent = func(what string) bool { return what == "nbd2" }
					}
					w.Cut["y"] = w.Cut["y"] || command == "blockdev-mirror"
				}
				paused := time.Duration(0)
				stop := make(chan struct{})
				go func() {
					for {
						select {
						case <-stop:
							return
						case <-time.After(100 * time.Millisecond):
							w.Lock()
							if q.Run != "running" {
								paused += 100 * time.Millisecond
							}
							w.Unlock()
						}
					}
				}()
				began := time.Now()
				_, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
				close(stop)
				if took := time.Since(began); err == nil || took > 3*time.Minute || paused > protect.StallAfter+time.Second {
					t.Errorf("%s, strict %v: %v, after %v; the guest was paused for %v", at, strict, err, took, paused)
				}
				w.WantProtectedOn(t, "x")
			})
		}
	}
}

// If a host is lost in the middle, the pair stays with the other one.
func TestNewHostLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.Protected(t)
		w.Cut["y"] = true
		_, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
		protecttest.WantCode(t, err, ft.RefusedUnreachable)
		w.WantProtectedOn(t, "x")

		w = protecttest.Protected(t)
		w.Primary().Before = func(command string) {
			if command == "migrate" {
				w.Cut["y"] = true
			}
		}
		began := time.Now()
		_, err = w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
		protecttest.WantCode(t, err, ft.RefusedMigration)
		w.WantProtectedOn(t, "x")
		if standalone := time.Since(began); standalone > 30*time.Second {
			t.Errorf("it waited for a host that is lost, standalone, for %v", standalone)
		}
		if g := w.Hosts["p"].Metadata().Replication.Generation; g < 3 {
			t.Errorf("generation %d: want a fresh one for the old host", g)
		}
	})
}

// If the old secondary is lost while the next one is made, the guest does not have to wait for that: the primary runs
// standalone at once.
func TestOldSecondaryLostWhileTheNextIsMade(t *testing.T) {
	for name, fails := range map[string]string{"": "", "and so is the copy": "concluded"} {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.Protected(t)
			q := w.Primary()
			w.Cut["x"] = true
			standalone := false
			q.Silent = func(what string) bool { return what == "nbd2" } // the resync never ends
			lost := false
			q.Before = func(command string) {
				switch {
				case command == "query-jobs" && len(q.Jobs) > 0 && !lost:
					lost = true
					w.Hosts["p"].Lose("no checkpoint for 9s")
				case command == "query-jobs" && q.Mode == "none" && !standalone && !slices.Contains(q.Nodes(), "nbd1"):
					standalone = true
					if all := protecttest.WritesTo(q, 0); q.Run != "running" || len(all) != 1 {
						t.Errorf("the resync continues with the guest %s, children %q: want it standalone", q.Run, all)
					}
					q.Silent = nil
					q.Boots = 20 // it may have been lost because of a reset
					if fails != "" {
						q.Jobs["resync2"].Status, q.Jobs["resync2"].Error = fails, "Input/output error"
					}
				}
			}
			began := time.Now()
			st, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
			if !standalone || time.Since(began) > time.Minute {
				t.Errorf("%s: it ran standalone: %v; after %v", name, standalone, time.Since(began))
			}
			if got, want := fmt.Sprint(w.Asked), "[build y 2 free alone "; !strings.HasPrefix(got, want) {
				t.Errorf("%s: asked %v, want %v first: nobody may promote the lost one any more", name, got, want)
			}
			if fails != "" {
				m := w.Hosts["p"].Metadata().Replication
				if err == nil || m.State != ft.ProtectionUnprotected || q.Run != "running" {
					t.Errorf("%s: %v; %v, %s", name, err, m.State, q.Run)
				}
				protecttest.WantGenerations(t, q, 1, 1)
				return
			}
			if err != nil || st.Unprotected <= 0 {
				t.Errorf("%v, unprotected for %v: want to hear how long", err, st.Unprotected)
			}
			if slices.Contains(q.Said, "seeded before it has booted") {
				t.Error("it was seeded before it has booted")
			}
			w.WantProtectedOn(t, "y")
		})
	}
}

// If a host is lost while the disk is copied to it, the next checkpoint would block the guest and QEMU's monitor until
// TCP gives up. So the kernel ends the connections: at once to a host known to be silent, later to whatever host QEMU
// waits for.
func TestQEMUWaitsForASilentHost(t *testing.T) {
	for holder, within := range map[ft.HostID]time.Duration{"y": 3 * time.Second, "x": 30 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.Protected(t)
			q := w.Primary()
			q.Silent = func(what string) bool { return what == "nbd2" }
			q.Before = func(command string) {
				if command == "object-add" && !w.Cut["y"] { // for the packets
					w.Cut["y"], w.Silent = true, map[ft.HostID]bool{"y": true}
					q.Hangs, w.Holder = true, holder
				}
			}
			began := time.Now()
			_, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
			if took := time.Since(began); err == nil || took > within {
				t.Errorf("%s holds it up: %v, after %v", holder, err, took)
			}
			if holder == "y" {
				protecttest.WantCode(t, err, ft.RefusedUnreachable)
				w.WantProtectedOn(t, "x")
				return
			}
			m := w.Hosts["p"].Metadata().Replication
			if got := fmt.Sprint(w.Asked); q.Run != "running" || q.Mode != "none" || m.State != ft.ProtectionUnprotected || !strings.Contains(got, "free alone") {
				t.Errorf("%s %s, %v, asked %s: want it standalone, with the leader's agreement", q.Run, q.Mode, m.State, got)
			}
			protecttest.WantGenerations(t, q, 1, 1)
		})
	}
}

// The same, just while the disk is being swapped.
func TestQEMUWaitsInTheSwap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.Protected(t)
		q := w.Primary()
		q.Before = func(command string) {
			if command == "x-blockdev-change" && !w.Cut["y"] {
				w.Cut["y"], w.Silent = true, map[ft.HostID]bool{"y": true}
				q.Hangs, w.Holder = true, "y"
			}
		}
		began := time.Now()
		_, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
		protecttest.WantCode(t, err, ft.RefusedMigration)
		w.WantProtectedOn(t, "x")
		if took := time.Since(began); took > 15*time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

// If a new host is lost while memory is copied, the move does not wait for it, and does not try it again.
func TestASilentHostIsNotSeededAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.Protected(t)
		q := w.Primary()
		q.Silent = func(what string) bool { return strings.HasPrefix(what, "tcp:10.0.0.3:") }
		q.Before = func(command string) {
			if command == "migrate" && w.Silent == nil {
				w.Cut["y"], w.Silent = true, map[ft.HostID]bool{"y": true}
			}
		}
		began := time.Now()
		_, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
		protecttest.WantCode(t, err, ft.RefusedMigration)
		w.WantProtectedOn(t, "x")
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("it was standalone for %v", took)
		}
	})
}

// COLO with a secondary that hangs does not end by itself. The guest must not stay paused because of that.
func TestNewSecondaryHangsBeforeItsFirstCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.Protected(t)
		p, y := w.Hosts["p"], w.Hosts["y"]
		var hangs, serves time.Time
		p.QEMU().Before = func(command string) {
			q := p.QEMU()
			if s := y.Dom(); hangs.IsZero() && s != nil && s.QEMU != nil && q.With == s.QEMU {
				s.QEMU.Hangs, hangs = true, time.Now()
			}
			if !hangs.IsZero() && serves.IsZero() && q.Mode == "none" {
				serves = time.Now()
			}
		}
		_, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
		if took := serves.Sub(hangs); hangs.IsZero() || took < 0 || took > colo.CheckpointWithin+colo.LeaveWithin {
			t.Errorf("%v: it serves after %v, want it not to wait for a secondary that hangs", err, took)
		}
	})
}

// The primary's monitor is late just when it is to leave such a secondary. The order must not end then: that secondary may wake up, and
// be in lock-step although the metadata do not name it.
func TestALateMonitorDoesNotEndARollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.Protected(t)
		q, y := w.Hosts["p"].QEMU(), w.Hosts["y"]
		var hangs, late time.Time
		q.Before = func(command string) {
			if s := y.Dom(); hangs.IsZero() && s != nil && s.QEMU != nil && q.With == s.QEMU {
				s.QEMU.Hangs, hangs = true, time.Now()
			}
			if !hangs.IsZero() && late.IsZero() && command == "query-yank" {
				q.Hangs, late = true, time.Now()
				time.AfterFunc(9*time.Second, func() {
					w.Lock()
					defer w.Unlock()
					q.Hangs = false
				})
			}
		}
		_, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
		if m := w.Hosts["p"].Metadata().Replication; late.IsZero() || m.Next != "" {
			t.Errorf("%v: the monitor was late at %v, and the metadata are %+v: want a move that has ended", err, late, m)
		}
	})
}

// A QEMU that has crashed answers as little as one that waits for its secondary. But that secondary is then all that is left of the guest.
func TestPrimaryCrashesWhileTheNextSecondaryIsMade(t *testing.T) {
	for name, suspected := range map[string]bool{"the old one is well": false, "the watch misses the checkpoints": true} {
		synctest.Test(t, func(t *testing.T) {
			w := protecttest.Protected(t)
			q := w.Primary()
			q.Silent = func(what string) bool { return what == "nbd2" } // the resync never ends
			var crashed time.Time
			q.Before = func(command string) {
				if command != "query-jobs" || len(q.Jobs) == 0 || !crashed.IsZero() {
					return
				}
				crashed = time.Now()
				time.AfterFunc(time.Millisecond, func() { // between two commands
					w.Lock()
					defer w.Unlock()
					if w.Hosts["p"].End(protecttest.GuestUUID); suspected {
						w.Hosts["p"].Lose("no checkpoint for 9s")
					}
				})
			}
			_, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", "y"), false)
			if took := time.Since(crashed); err == nil || took > 5*time.Second {
				t.Errorf("%s: got %v after %v, want the order to fail at once", name, err, took)
			}
			if slices.Contains(w.Asked, "free alone") || w.Hosts["x"].Metadata().Replication.Outdated {
				t.Errorf("%s: asked %v, want the old secondary to stay current", name, slices.Compact(w.Asked))
			}
			if w.Hosts["y"].Dom() != nil {
				t.Errorf("%s: the unfinished secondary is left", name)
			}
		})
	}
}
