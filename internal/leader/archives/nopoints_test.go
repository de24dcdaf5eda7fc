package archives

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func TestAGuestWithoutPointsSaysWhy(t *testing.T) {
	report := wire.ArchiveReport{Guests: map[string]ft.Archived{"old": {Points: 3}}, Names: []string{"db"}}
	view := &ft.View{Protected: []ft.PairView{{Pair: "db"}, {Pair: "san"}, {Pair: "web"}}}
	view.Protected[1].Protection.Shared = true
	mirrored := func(name, uuid string) overview.GuestStatus {
		return overview.GuestStatus{Name: name, Pair: name, UUID: uuid, Kind: "mirror"}
	}
	for _, test := range []struct {
		name   string
		guest  overview.GuestStatus
		why    string
		alarms int
	}{
		{name: "invited", guest: mirrored("db", "old")},
		{name: "never invited", guest: mirrored("web", "other"), why: "no invitation"},
		{name: "never protected", guest: overview.GuestStatus{Name: "web", UUID: "other"}, why: "not mirrored"},
		{name: "shared", guest: mirrored("san", "other"), why: "shared storage"},
		{name: "rebuilt", guest: mirrored("db", "new"), why: "no invitation", alarms: 1},
		{name: "rebuilt, and not protected", guest: overview.GuestStatus{Name: "db", UUID: "new"}, why: "not mirrored", alarms: 1},
		{name: "unprotected and renamed", guest: overview.GuestStatus{Name: "db2", UUID: "old"}, why: "not mirrored", alarms: 1},
	} {
		s := overview.Status{Guests: []overview.GuestStatus{test.guest}}
		if PublishNoPoints(&s, view, nil); s.Guests[0].NoPoints != "" {
			t.Errorf("%s: a cluster without an archive speaks of points", test.name)
		}
		far := ft.Archive{Name: "far", Opened: ft.OpenedGuests{UUIDs: []string{"old"}}}
		far.Ended = GuestsWithEndedBackups(&s, view, far.Opened, report)
		PublishArchive(&s, view, time.Time{}, far)
		PublishNoPoints(&s, view, []ft.Archive{far})
		if why := s.Guests[0].NoPoints; !strings.Contains(why, test.why) || (why == "") != (test.why == "") || len(s.Alarms) != test.alarms {
			t.Errorf("%s: got %q and %+v, want %q and %d alarms", test.name, why, s.Alarms, test.why, test.alarms)
		}
	}
}

func TestTheNamesakeOfAnArchivedGuestRaisesNoAlarm(t *testing.T) {
	s := overview.Status{Guests: []overview.GuestStatus{{Name: "db", UUID: "other"}, {Name: "db", Pair: "db", UUID: "1", Kind: "mirror"}}}
	report := wire.ArchiveReport{Guests: map[string]ft.Archived{"1": {Points: 3}}, Names: []string{"db"}}
	if got := GuestsWithEndedBackups(&s, &ft.View{Protected: []ft.PairView{{Pair: "db"}}}, ft.OpenedGuests{All: true}, report); got != nil {
		t.Errorf("the points of %q have ended, want none", got)
	}
}
