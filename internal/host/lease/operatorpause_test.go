package lease

import (
	"context"
	"testing"

	"ftagent/internal/ft"
)

// pausing is a host on which a pause succeeds.
type pausing struct{ *booted }

func (pausing) Pause(context.Context, string) error { return nil }

// A check may list a guest while libvirt is still executing virsh start --paused.
func TestAGuestThatWasStartedPausedStaysTheOperators(t *testing.T) {
	metadata := ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary("web", 1)
	g := ft.Guest{UUID: "u-1", Pair: &metadata, State: ft.GuestPaused, Stopped: ft.StopPaused}
	k := newEnforcer(Options{Host: pausing{&booted{guest: g}}})
	k.with(g.UUID, func(p *primary) { p.listed = ft.Guest{UUID: g.UUID, Pair: g.Pair, State: ft.GuestIncoming} })
	k.pauseProcess(t.Context(), g.UUID, true)
	k.with(g.UUID, func(p *primary) {
		if !p.pausedByOperator() {
			t.Error("the agent takes the pause for its own, and would resume the guest")
		}
	})
}
