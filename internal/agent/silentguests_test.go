package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
)

func TestWhichSilentGuestsAreReset(t *testing.T) {
	for _, tt := range []struct {
		name    string
		set     func(*ft.Guest)
		answers int // every so many pings; 0: never
		err     error
		manual  bool
		resets  int
	}{
		{name: "it hangs", resets: 1},
		{name: "it answers now and then", answers: 5},
		{name: "libvirt does not answer", err: errors.New("no answer")},
		{name: "the leader does not allow it", manual: true},
		{name: "its agent is not connected", set: func(g *ft.Guest) { g.AgentConnected = false }},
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
			pings, resets := 0, 0
			s := &silentGuests{
				after:  30 * time.Second,
				guests: func(context.Context) ([]ft.Guest, error) { return []ft.Guest{g}, nil },
				ping: func(context.Context, string) (bool, error) {
					pings++
					return tt.answers > 0 && pings%tt.answers == 0, tt.err
				},
				automatic: func(context.Context, ft.Guest) bool { return !tt.manual },
				reset:     func(context.Context, string) error { resets++; return nil },
			}
			ctx, cancel := context.WithTimeout(t.Context(), 62*time.Second)
			defer cancel()
			if err := s.Run(ctx); err != nil || resets != tt.resets {
				t.Errorf("%s: %d resets, %v: want %d", tt.name, resets, err, tt.resets)
			}
		})
	}
}
