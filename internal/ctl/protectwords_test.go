package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// Guests that lack room are listed together, although another host comes nearest for each.
func TestGuestsWithoutRoomShareALine(t *testing.T) {
	lacking := func(name, nearest string) wire.Protectable {
		return wire.Protectable{Guest: name, Host: "h1", State: wire.ProspectCannot, Why: "all are full; try " + nearest, Common: "all are full"}
	}
	inTime(t, func(t *testing.T) {
		c := newMany()
		c.all = func(wire.ProtectAllRequest) wire.ProtectAll {
			return wire.ProtectAll{Guests: []wire.Protectable{lacking("a", "h2"), lacking("b", "h3")}}
		}
		got := ftctl(t.Context(), c, "protect", "--all", "--dry-run")
		if n := strings.Count(got.stdout, "all are full"); n != 1 {
			t.Errorf("the reason is given %d times, want once: %+v", n, got)
		}
	})
}

// The host's own detail stays as it is when a move is shown as the making of a replica.
func TestAStepThatCopies(t *testing.T) {
	var s step
	s.order(ft.OrderStatus{Phase: ft.OrderMigrating, Detail: "disk migrated.img"})
	if want := "copying 0 %: disk migrated.img"; s.copying != want {
		t.Errorf("got %q, want %q", s.copying, want)
	}
}
