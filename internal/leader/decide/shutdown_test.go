package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
)

// shutdown describes how host-e shuts down. With the zero value, it stops web and its agent, and stays off.
type shutdown struct {
	explicitStop bool              // protect.on_shutdown is "stop"
	before       func(*world)      // what has happened before the shutdown
	stop         func(*ft.Guest)   // what the shutdown does to web
	replica      []func(*ft.Guest) // how the replica differs from the usual one
	upFor        time.Duration     // how long the host stays up after its agent has stopped
	meanwhile    func(*world, time.Duration)
}

// shutDown shuts host-e down, and lets an hour pass. It returns when the leader first did what is named, or 0 if it did not.
func (w *world) shutDown(s shutdown, what string) time.Duration {
	e := w.hosts["host-e"]
	if s.before != nil {
		s.before(w)
		w.step()
	}
	if !s.explicitStop {
		e.leftBehind = []string{uuidOf("web")}
	}
	w.step()
	if s.stop == nil {
		s.stop = stoppedAs(ft.StopShutOff)
	}
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, s.stop)
	w.step()
	e.silent, e.left, e.state = true, true, ft.StateDead
	for passed, tick := time.Second, time.Second; passed <= time.Hour; passed += tick {
		w.after(tick)
		if passed == time.Minute { // from now on, the tests count minutes
			tick = 5 * time.Second
		}
		e.dark = passed > s.upFor
		if s.meanwhile != nil {
			s.meanwhile(w, passed)
		}
		w.putInstance("host-b", ft.RoleSecondary, 3, append([]func(*ft.Guest){withPeer("host-e"), viaRelay, func(g *ft.Guest) {
			g.Health.Protection, g.Health.DisconnectedFor, g.Health.PeerAliveFor, g.Health.PeerSilent = ft.ProtectionDegraded, passed, min(passed, s.upFor), e.dark
		}}, s.replica...)...)
		if slices.ContainsFunc(w.step(), func(said string) bool { return strings.HasPrefix(said, what) }) {
			return passed
		}
	}
	return 0
}

func TestFailoverAfterAShutdown(t *testing.T) {
	tier.Check(t)
	const m = time.Minute
	at := func(when time.Duration, do func(*world)) func(*world, time.Duration) {
		return func(w *world, passed time.Duration) {
			if passed == when {
				do(w)
			}
		}
	}
	pause := func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryPause}) }
	resume := func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryResume}) }
	newLeader := func(w *world) { w.term, w.state, w.hosts["host-e"].mute = 4, leader.State{}, true }
	stoppedBefore := func(how ft.Stop) func(*world) {
		return func(w *world) {
			w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, stoppedAs(how))
		}
	}
	tests := []struct {
		name string
		shutdown
		begins time.Duration // 0: never
	}{
		{name: "the host stays off", begins: 10 * m},
		{name: "the shutdown saves the guest", shutdown: shutdown{stop: stoppedAs(ft.StopSaved)}, begins: 10 * m},
		{name: "the guest outlives the agent", shutdown: shutdown{stop: func(*ft.Guest) {}}, begins: 10 * m},
		{name: "the host is slow to power off", shutdown: shutdown{upFor: 90 * time.Second}, begins: 10 * m},
		{name: "the shutdown takes as long as systemd allows", shutdown: shutdown{upFor: 40 * m}, begins: 40 * m},
		{name: "the host stays up for longer than any shutdown", shutdown: shutdown{upFor: 50 * m}},
		{name: "the host was the leader", shutdown: shutdown{upFor: 90 * time.Second, meanwhile: at(time.Second, newLeader)}, begins: 10 * m},
		{name: "the leader changes later", shutdown: shutdown{meanwhile: at(4*m, newLeader)}, begins: 14 * m},
		{name: "a pause ends", shutdown: shutdown{before: pause, meanwhile: at(12*m, resume)}, begins: 22 * m},
		{name: "a pause lasts", shutdown: shutdown{before: pause}},
		{name: "there is no majority", shutdown: shutdown{meanwhile: at(m, func(w *world) { w.majority = false })}},
		{name: "the host stays up without its agent", shutdown: shutdown{upFor: never}},
		{name: "the host boots, and is lost before its agent starts", shutdown: shutdown{meanwhile: func(w *world, passed time.Duration) {
			w.hosts["host-e"].dark = passed < 2*m || passed > 3*m
		}}},
		{name: "on_shutdown is stop", shutdown: shutdown{explicitStop: true}},
		{name: "the guest was off", shutdown: shutdown{before: stoppedBefore(ft.StopShutOff)}},
		{name: "the guest was saved", shutdown: shutdown{before: stoppedBefore(ft.StopSaved), stop: stoppedAs(ft.StopSaved)}},
		{name: "the guest was paused", shutdown: shutdown{before: stoppedBefore(ft.StopPaused)}},
		{name: "the guest has ignored stop --all", shutdown: shutdown{before: func(w *world) {
			w.commit(ledger.Entry{Kind: ledger.EntryObserved, Target: "web", StoppedWithAll: new(true)})
		}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := requiredWorld(t)
			if got := w.shutDown(tt.shutdown, begins).Round(m); got != tt.begins {
				t.Errorf("the failover begins after %v, want %v: %+v", got, tt.begins, w.verdict())
			}
		})
	}
}

func TestAHostThatStaysOffAfterAShutdownIsFencedForSharedDisks(t *testing.T) {
	shared := func(g *ft.Guest) { g.Pair.Replication.Shared = []string{"vda"} }
	for upFor, want := range map[time.Duration]time.Duration{0: 10 * time.Minute, never: 0} {
		w := requiredWorld(t)
		w.with.Failover.HasFence = func(ft.HostID) bool { return true }
		if got := w.shutDown(shutdown{replica: []func(*ft.Guest){shared}, upFor: upFor}, "fence host-e").Round(time.Minute); got != want {
			t.Errorf("a host that stays up for %v is fenced after %v, want %v", upFor, got, want)
		}
	}
}

// The replica's host has shut down first.
func TestAGuestWithoutAReplicaIsDownWithItsHost(t *testing.T) {
	w := requiredWorld(t)
	e := w.hosts["host-e"]
	w.hosts["host-b"].guests = nil
	w.alone(3)
	w.standalone("web", "host-e", "host-b")
	e.leftBehind = []string{uuidOf("web")}
	w.step()
	stoppedAs(ft.StopDestroyed)(w.webOn("host-e"))
	w.step()
	e.silent, e.left, e.state = true, true, ft.StateDead
	w.after(time.Minute)
	w.step()
	if g := w.webLine(); g.State != overview.ServiceDown || !strings.Contains(g.Reason, "host-e, has shut down") || g.Recovery == "" {
		t.Errorf("got %+v, want it down with its host", g)
	}
}
