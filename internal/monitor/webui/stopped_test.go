package webui

import (
	"context"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// editedSource is a Source whose status a test has changed.
type editedSource struct {
	Source
	edit func(*overview.Status)
}

func (e editedSource) Status(ctx context.Context) (overview.Status, error) {
	s, err := e.Source.Status(ctx)
	e.edit(&s)
	return s, err
}

func TestTheOnlyCopyOfAStoppedGuestIsShown(t *testing.T) {
	source := editedSource{guests(6, 3, 12), func(s *overview.Status) {
		s.Guests = append(s.Guests, overview.GuestStatus{Name: "archive", State: overview.ServiceOff, Host: "host-1", Copies: []ft.HostID{"host-1"}})
	}}
	_, _, page := get(t, Options{Source: source}, "/?lose=rack%3Dr1", "")
	wantAll(t, page, "archive is missing a copy", "1 stopped guest would lose the last current copy")
}

func TestThePageAdvisesToFinishAnUpgrade(t *testing.T) {
	source := editedSource{guests(6, 3, 12), func(s *overview.Status) { s.CanFinishUpgrade = true }}
	_, _, page := get(t, Options{Source: source}, "/", "")
	wantAll(t, page, "ftctl cluster finish-upgrade")
}
