package backup

import (
	"context"
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

const (
	olderUUID = "0a0a0a0a-0000-4000-8000-000000000000"
	newerUUID = "0b0b0b0b-0000-4000-8000-000000000000"
)

// twoGuestsNamedDB has an archive with a deleted guest, and with the guest that was rebuilt under its name.
type twoGuestsNamedDB struct{ Cluster }

func (twoGuestsNamedDB) ArchivedNames(context.Context, string) (map[string]string, error) {
	return map[string]string{olderUUID: "db", newerUUID: "db"}, nil
}

func TestANewInvitationKeepsAnEarlierGuestOnlyIfItWasOpened(t *testing.T) {
	for opened, want := range map[string][]string{olderUUID: {newerUUID, olderUUID}, newerUUID: {newerUUID}} {
		s := overview.Status{
			Archives:   []ft.Archive{{Name: "far", Opened: ft.OpenedGuests{UUIDs: []string{opened}}}},
			GuestCount: &overview.GuestCount{},
			Guests:     []overview.GuestStatus{{Name: "db", UUID: newerUUID, State: overview.ServiceRunning}},
		}
		if got := withEarlierReadable(t.Context(), twoGuestsNamedDB{}, s, "far", []string{newerUUID}); !slices.Equal(got, want) {
			t.Errorf("after an invitation for %s: got %v, want %v", opened, got, want)
		}
	}
}
