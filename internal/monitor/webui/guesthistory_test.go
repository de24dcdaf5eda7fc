package webui

import (
	"context"
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// withFormerPairs is a Source whose history has guests that are no longer protected.
type withFormerPairs struct {
	Source
	pairs map[string]string
}

func (w withFormerPairs) History(context.Context) (wire.History, error) {
	return wire.History{FormerPairs: w.pairs}, nil
}

func TestAGuestKeepsItsHistoryAfterItsProtectionHasEnded(t *testing.T) {
	d := newTestActions(t, wire.AccessViewer)
	d.Source = withFormerPairs{d.Source, map[string]string{"uuid-old": "first-name"}}
	d.logging(
		ft.Event{Kind: ft.EventMove, Pair: "first-name", Text: "copying first-name to host-2: done"},
		ft.Event{Kind: ft.EventMove, Pair: "web", Text: "copying web to host-3: done"},
	)
	d.edit = func(s *overview.Status) {
		s.Guests = append(slices.Clone(s.Guests), overview.GuestStatus{Name: "old", UUID: "uuid-old", Host: "host-1", State: overview.ServiceRunning, Protection: overview.ProtectionLevelNone})
	}
	page := d.view("?guest=old")
	wantAll(t, page, "copying first-name to host-2")
	wantNone(t, page, "copying web to host-3")
}
