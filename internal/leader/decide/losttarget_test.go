package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// host-b was asked to start the mirrored guest web, and is lost before the leader hears that the guest runs there. The guest may
// have written there, so its old host, which is back, does not continue without that.
func TestALostTargetMayHaveWritten(t *testing.T) {
	const fails = "failover-result web host-e -> host-b failed"
	instance := func(role ft.Role, state ft.GuestState) func(*world) {
		return func(w *world) {
			w.hosts["host-b"].state, w.hosts["host-b"].silent = ft.StateAlive, false
			w.putInstance("host-b", role, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"), func(g *ft.Guest) {
				g.Pair.Mechanism, g.State = ft.MechanismMirror, state
			})
		}
	}
	for _, tt := range []struct {
		name   string
		become func(*world)
		want   []string // at once
		later  []string // after another 15 s
	}{
		{"the guest runs there", instance(ft.RolePrimary, ft.GuestRunning), []string{"failover-result web host-e -> host-b done"}, nil},
		{"it was started there, and its host was restarted", instance(ft.RolePrimary, ft.GuestShutOff), []string{"promote web at host-b"}, []string{"promote web at host-b"}},
		{"the request never arrived", instance(ft.RoleSecondary, ft.GuestPaused), []string{"promote web at host-b"}, []string{"promote web at host-b"}},
		{"the host was restarted, and never started it", instance(ft.RoleSecondary, ft.GuestShutOff), nil, []string{"withdraw web at host-b"}},
		{"the host is gone for good", func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-b"}) }, []string{fails}, nil},
	} {
		for _, anew := range []bool{false, true} {
			w := mirrorLost(t, watched)
			w.after(20 * time.Second)
			w.want(begins)
			w.want("promote web at host-b")
			w.hosts["host-b"].state, w.hosts["host-b"].silent = ft.StateDead, true
			if anew { // the next leader has never heard host-b
				w.hosts["host-b"].mute = true
				w.term, w.state = 4, leader.State{}
				w.want(begins)
				w.want("promote web at host-b")
			}
			w.after(time.Hour)
			w.want()
			w.hosts["host-e"].state, w.hosts["host-e"].silent = ft.StateAlive, false
			w.primary(func(g *ft.Guest) { g.State = ft.GuestPaused })
			w.after(time.Hour)
			w.want()
			if why := w.state.Attempts["web"].WaitReason; !strings.Contains(why.String(), "web is waiting for host-b, which was lost") || !strings.Contains(why.String(), ": ftctl forget host-b") {
				t.Errorf("%s: %q: want why it waits, and what to do", tt.name, why)
			}
			w.hosts["host-b"].mute = false
			tt.become(w)
			w.want(tt.want...)
			w.after(15 * time.Second)
			w.want(tt.later...)
			if why := w.state.Attempts["web"].WaitReason; strings.Contains(why.String(), "ftctl forget") {
				t.Errorf("%s: %v", tt.name, why)
			}
		}
	}
}
