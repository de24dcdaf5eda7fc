package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

func crashed(g *ft.Guest) { stopped(g); g.Stopped = ft.StopCrashed }

func noReason(g *ft.Guest) { stopped(g); g.Stopped, g.StopUnknown = ft.StopShutOff, true }

func noHeartbeats(g *ft.Guest) {
	g.Health.Protection, g.Health.DisconnectedFor = ft.ProtectionDegraded, time.Minute
}

// shows has host-e report web so, and returns what the leader does in the next two steps.
func (w *world) shows(set ...func(*ft.Guest)) []string {
	w.after(time.Second)
	w.putInstance("host-e", ft.RolePrimary, 3, append([]func(*ft.Guest){withPeer("host-b"), viaRelay}, set...)...)
	return append(w.step(), w.step()...)
}

func (w *world) wantRemedy(remedy ft.Remedy, restarts int) {
	w.t.Helper()
	if c := w.ledger.FailoverRecord("web").LastKnown.Crashes; c.Remedy != remedy || c.Restarts != restarts {
		w.t.Fatalf("got %+v, want %q after %d restarts", c, remedy, restarts)
	}
}

func crashWorld(t *testing.T) *world {
	w := requiredWorld(t)
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, noHeartbeats)
	return w
}

func TestACrashedGuestIsRestartedThenFailedOverThenGivenUp(t *testing.T) {
	w := crashWorld(t)
	if said := w.shows(crashed); len(said) > 0 {
		t.Errorf("the leader does %q", said)
	}
	w.wantRemedy(ft.RemedyRestart, 1)
	w.shows()
	w.wantRemedy(ft.RemedyNone, 1)
	w.shows(crashed)
	w.shows(func(g *ft.Guest) { g.State = ft.GuestIncoming })
	w.shows(noReason) // the start has failed
	w.term, w.state = w.term+1, leader.State{}
	w.wantRemedy(ft.RemedyRestart, 2)
	w.after(assess.RemedyTimeout)
	if said := w.shows(noReason); !slices.Contains(said, begins) {
		t.Fatalf("the leader does %q", said)
	}
	w.putInstance("host-b", ft.RolePrimary, 3, viaRelay)
	w.step()
	w.step()
	w.wantRemedy(ft.RemedyNone, 2)
	w.putInstance("host-b", ft.RolePrimary, 3, viaRelay, crashed)
	w.hosts["host-e"].drop(uuidOf("web"))
	w.step()
	w.after(time.Hour)
	w.step()
	w.wantRemedy(ft.RemedyGivenUp, 2)
	v := w.view()
	wantText(t, "Reason", v.ProtectedPair("web").Protection.Reason, "crashed on host-b repeatedly, and it will not be restarted again")
}

func TestACrashedGuestStaysIfItsReplicaCannotTakeOver(t *testing.T) {
	replica := func(set func(*ft.Guest)) func(*world) {
		return func(w *world) {
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, noHeartbeats, set)
		}
	}
	for name, become := range map[string]func(*world){
		"it is outdated":          func(w *world) { w.alone(3) },
		"its process has ended":   replica(stopped),
		"its host lacks a bridge": replica(func(g *ft.Guest) { g.Unready = "no bridge" }),
		"it has shared disks":     replica(func(g *ft.Guest) { g.Pair.Replication.Shared = []string{"vda"} }),
		"the guest may have run without it": func(w *world) {
			lastKnown := w.ledger.FailoverRecord("web").LastKnown
			lastKnown.Unwatched = true
			w.commit(ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: "web", UUID: uuidOf("web"), LastKnown: lastKnown}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := crashWorld(t)
			become(w)
			for range 3 * assess.RestartsMax {
				if said := w.shows(crashed); len(said) > 0 {
					t.Errorf("the leader does %q", said)
				}
				w.after(assess.RemedyTimeout)
			}
			w.wantRemedy(ft.RemedyGivenUp, assess.RestartsMax)
		})
	}
}

// The guest crashes for the third time just after its resync, of which the replica's host has yet to report.
func TestACrashedGuestWaitsForTheReportOfItsReplica(t *testing.T) {
	w := crashWorld(t)
	for range assess.RestartsBeforeFailover {
		w.shows(crashed)
		w.shows()
	}
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, seeding)
	w.shows(crashed)
	w.wantRemedy(ft.RemedyFailover, assess.RestartsBeforeFailover)
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, noHeartbeats)
	if said := w.shows(crashed); !slices.Contains(said, begins) {
		t.Errorf("the leader does %q", said)
	}
}

func TestWhichEndsAreCrashes(t *testing.T) {
	for name, tt := range map[string]struct {
		reports []func(*ft.Guest)
		want    ft.Remedy
	}{
		"shut down":                      {[]func(*ft.Guest){stoppedAs(ft.StopShutOff)}, ft.RemedyNone},
		"destroyed":                      {[]func(*ft.Guest){stoppedAs(ft.StopDestroyed)}, ft.RemedyNone},
		"nobody knows":                   {[]func(*ft.Guest){noReason}, ft.RemedyNone},
		"kept by on_crash":               {[]func(*ft.Guest){func(g *ft.Guest) { g.State, g.Stopped = ft.GuestPaused, ft.StopCrashed }}, ft.RemedyNone},
		"its own disk has failed":        {[]func(*ft.Guest){func(g *ft.Guest) { crashed(g); g.Pair.Replication.LocalDiskFailure = "vda" }}, ft.RemedyNone},
		"crashed, and libvirt restarted": {[]func(*ft.Guest){crashed, noReason}, ft.RemedyOperator},
		"crashed, and then shut down":    {[]func(*ft.Guest){crashed, stoppedAs(ft.StopShutOff), noReason}, ft.RemedyNone},
	} {
		t.Run(name, func(t *testing.T) {
			w := crashWorld(t)
			w.with.Failover.Mode = leader.FailoverConfirm
			for _, r := range tt.reports {
				w.after(time.Minute)
				if said := w.shows(r); len(said) > 0 {
					t.Errorf("the leader does %q", said)
				}
			}
			w.wantRemedy(tt.want, 0)
		})
	}
}

func TestAPowerCutIsNotTakenForARequestedShutdown(t *testing.T) {
	w := crashWorld(t)
	for range 2 {
		if said := w.shows(noReason); len(said) > 0 {
			t.Errorf("the leader does %q", said)
		}
		if got := w.ledger.FailoverRecord("web").LastKnown.Stopped; got != ft.StopFoundOff {
			t.Errorf("got %q, want %q", got, ft.StopFoundOff)
		}
	}
}

func TestAPauseHoldsARestartButNotAnOperatorsFailover(t *testing.T) {
	w := crashWorld(t)
	w.commit(ledger.Entry{Kind: ledger.EntryPause})
	w.shows(crashed)
	w.wantRemedy(ft.RemedyOperator, 0)
	if p := w.verdict(); !p.Safe() || !p.ForceReason.IsZero() {
		t.Errorf("%+v: want that an operator may fail it over", p)
	}
	w.commit(ledger.Entry{Kind: ledger.EntryResume})
	w.shows(crashed)
	w.wantRemedy(ft.RemedyRestart, 1)
}

func TestCrashesAreForgotten(t *testing.T) {
	w := crashWorld(t)
	w.shows(crashed)
	w.shows()
	w.after(assess.CrashResetDelay)
	w.shows()
	w.wantRemedy(ft.RemedyNone, 0)
}

func TestACrashedGuestLeavesTheCapacityToAHigherPriority(t *testing.T) {
	for free, want := range map[int64]ft.Remedy{2048: ft.RemedyRestart, 1024: ft.RemedyFailover} {
		w := crashWorld(t)
		w.protects("db", "host-e", "host-c", ft.StartOrder{Priority: 1})
		w.namedInstance("db", "host-e", ft.RolePrimary, 3, withPeer("host-c"), viaRelay, crashed)
		w.hosts["host-e"].free.MemoryMiB = free
		w.shows(crashed)
		if web, db := w.ledger.FailoverRecord("web").LastKnown.Crashes, w.ledger.FailoverRecord("db").LastKnown.Crashes; web.Remedy != want || db.Remedy != ft.RemedyRestart {
			t.Errorf("%d MiB free: web: %q, db: %q: want %q, and a restart", free, web.Remedy, db.Remedy, want)
		}
	}
}

// A restart on its own host would leave out the disk.
func TestACrashedGuestWithSharedDisksIsFailedOverForALiveOnlyDisk(t *testing.T) {
	shared := func(g *ft.Guest) { g.Pair.Replication.Shared = []string{"vdz"} }
	w := crashWorld(t)
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, noHeartbeats, shared)
	w.shows(crashed, shared, func(g *ft.Guest) { g.LiveOnly = []string{"vdb"} })
	if f := w.ledger.FailoverRecord("web").Failover; f == nil || f.To != "host-b" {
		t.Errorf("got the failover %+v, want one to host-b", f)
	}
	if text := (ft.Crashes{Remedy: ft.RemedyFailover}).Text("host-e"); strings.Contains(text, "repeatedly") {
		t.Errorf("got %q after one crash", text)
	}
}

func TestACrashedGuestIsFailedOverAfterItHasDroppedItsNewestReplica(t *testing.T) {
	for name, needsFailover := range map[string]func(*ft.Guest){
		"a live-only disk": func(g *ft.Guest) { g.LiveOnly = []string{"vdb"} },
		"a breakdown":      func(g *ft.Guest) { g.Breakdown = ft.BreakdownHang },
	} {
		t.Run(name, func(t *testing.T) {
			keepsOlderReplica := func(g *ft.Guest) {
				g.Pair.Replication.Generation, g.Pair.Replication.Set = 4, ft.Replicas{currentOn("host-b", 3)}
			}
			w := crashWorld(t)
			w.asksFor(ft.ReplicaSpec{Count: 2})
			w.asksFor(ft.ReplicaSpec{Count: 1})
			w.keepsOnly("host-e", 4, 3)
			w.shows(crashed, keepsOlderReplica, needsFailover)
			w.wantRemedy(ft.RemedyFailover, 0)
			if f := w.ledger.FailoverRecord("web").Failover; f == nil || f.To != "host-b" {
				t.Errorf("got the failover %+v, want one to host-b", f)
			}
		})
	}
}

// libvirt can report a guest as crashed after a boot. Its host then starts it in the start order.
func TestAGuestThatIsDueAfterABootUsesUpNoRestart(t *testing.T) {
	w := crashWorld(t)
	w.shows(crashed, func(g *ft.Guest) { g.StartDue = true })
	w.wantRemedy(ft.RemedyNone, 0)
}
