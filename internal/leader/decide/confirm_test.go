package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// watched gives host-e a watchdog that resets it before anybody else would start its guests.
func watched(w *world) { w.hosts["host-e"].reset = 10 * time.Second }

// mirrorLost returns a world in which the mirrored guest web is lost with host-e.
func mirrorLost(t *testing.T, become func(*world)) *world {
	t.Helper()
	w := webWorld(t, leader.FailoverAuto)
	mirror := func(g *ft.Guest) { g.Pair.Mechanism = ft.MechanismMirror }
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), mirror)
	become(w)
	w.want()
	w.dies("host-e")
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"), mirror)
	return w
}

// The agent of a silent host may be dead, and its guest may still run. Even in the automatic mode, a mirrored guest starts
// elsewhere only when its host is known to be off, or when an operator has looked.
func TestAMirrorNeedsCertainty(t *testing.T) {
	const offered = "offer web host-e -> host-b intent"
	for name, tt := range map[string]struct {
		become func(*world)
		want   string
	}{
		"nobody can stop it":               {func(*world) {}, offered},
		"a watchdog":                       {watched, begins},
		"a watchdog, and a new leader":     {func(w *world) { watched(w); w.hosts["host-e"].mute = true }, begins},
		"no watchdog, and a new leader":    {func(w *world) { w.hosts["host-e"].mute = true }, offered},
		"the watchdogs of all other hosts": {func(w *world) { w.hosts["host-a"].reset, w.hosts["host-b"].reset = time.Second, time.Second }, offered},
	} {
		t.Run(name, func(t *testing.T) {
			w := mirrorLost(t, tt.become)
			w.want()
			w.after(20 * time.Second)
			w.want(tt.want)
			if tt.want == begins {
				return
			}
			if p := w.state.Offers; len(p) != 1 || !p[0].ForceReason.IsZero() || !strings.Contains(p[0].CheckAdvice.String(), "First check whether host-e has power") {
				t.Errorf("%+v: want it offered, with what to look at, and without --force", p)
			}
			w.after(time.Hour)
			w.want()
			w.off(reportedVersion)
			w.want(begins)
			w.want("promote web at host-b")
		})
	}
	t.Run("the host is back, and only its agent was dead", func(t *testing.T) {
		w := mirrorLost(t, func(*world) {})
		w.after(20 * time.Second)
		w.want(offered)
		w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateAlive, false
		w.after(time.Minute)
		if w.want(); len(w.state.Offers) > 0 {
			t.Errorf("%+v", w.state.Offers)
		}
	})
	t.Run("the fence device answers late", func(t *testing.T) {
		w := mirrorLost(t, func(w *world) { w.with.Failover.HasFence = func(ft.HostID) bool { return true } })
		w.after(20 * time.Second)
		w.want("fence host-e 1")
		w.want("switch host-e off 1")
		w.failsOff(1)
		w.want(offered)
		w.after(10 * time.Second)
		w.want("fence host-e 2")
		if is := w.state.Waiting; len(is) != 1 || !strings.HasSuffix(is[0].Text.String(), "its guests are waiting: no fence device has been able to switch it off since 00:00:20 UTC (no answer); web only when it is known to be off") {
			t.Errorf("%+v: want the leader to say that it goes on trying", is)
		}
		w.off(reportedVersion)
		w.want(begins)
	})
}
