package host

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/worker"
)

// pinged is a guest agent, and its host.
type pinged struct {
	answers, pings, resets int
	err                    error
	manual, freezing       bool
}

func (a *pinged) PingGuestAgent(context.Context, string) (bool, error) {
	a.pings++
	return a.answers > 0 && a.pings%a.answers == 0, a.err
}

func (a *pinged) Reset(context.Context, string) error     { a.resets++; return nil }
func (*pinged) WithHealth(g ft.Guest) ft.Guest            { return g }
func (a *pinged) mayReset(context.Context, ft.Guest) bool { return !a.manual }

func (a *pinged) isFreezing(string) bool { return a.freezing }

func TestWhichSilentGuestsAreReset(t *testing.T) {
	for _, tt := range []struct {
		name     string
		set      func(*ft.Guest)
		answers  int // every so many pings; 0: never
		err      error
		manual   bool
		freezing bool
		resets   int
	}{
		{name: "it hangs", resets: 1},
		{name: "it answers now and then", answers: 5},
		{name: "libvirt does not answer", err: errors.New("no answer")},
		{name: "the leader does not allow it", manual: true},
		{name: "its agent is not connected", set: func(g *ft.Guest) { g.AgentConnected = false }},
		{name: "ftagent is freezing it", freezing: true},
		{name: "it is paused", set: func(g *ft.Guest) { g.State = ft.GuestPaused }},
		{name: "its writes wait", set: func(g *ft.Guest) { g.Health.Protection = ft.ProtectionDegraded }},
		{name: "its relay is down", set: func(g *ft.Guest) { g.Health.RelayDown = true }},
		{name: "it is not protected", set: func(g *ft.Guest) { g.Pair = nil }},
	} {
		synctest.Test(t, func(t *testing.T) {
			meta := ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary("web", 1)
			g := ft.Guest{UUID: "u-1", State: ft.GuestRunning, Pair: &meta, AgentConnected: true, Health: &ft.ReplicationHealth{Protection: ft.ProtectionProtected}}
			if tt.set != nil {
				tt.set(&g)
			}
			a := &pinged{answers: tt.answers, err: tt.err, manual: tt.manual, freezing: tt.freezing}
			s := silentGuests{guestAgents: a, host: a, resetAfter: 30 * time.Second, workers: worker.NewPool(nil)}
			for began := time.Now(); time.Since(began) < time.Minute; {
				time.Sleep(s.check(t.Context(), g))
			}
			if a.resets != tt.resets {
				t.Errorf("%s: %d resets, want %d", tt.name, a.resets, tt.resets)
			}
		})
	}
}
