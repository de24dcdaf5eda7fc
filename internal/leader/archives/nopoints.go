package archives

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// An archive (a backup server) takes restore points only of mirrored guests that its invitation includes. This file explains in
// the status why a guest gets none, and raises an alarm if its backups have stopped.

// GuestsWithEndedBackups returns the names of the guests that have restore points on an archive but get no new ones. It also matches by name,
// because a guest that was rebuilt has a new UUID.
func GuestsWithEndedBackups(s *overview.Status, v *ft.View, opened ft.OpenedGuests, r wire.ArchiveReport) (names []string) {
	ended := map[string]bool{}
	for _, name := range r.Names {
		ended[name] = true
	}
	for i := range s.Guests {
		if guest := &s.Guests[i]; isArchived(guest, v, opened) { // the restore points under that name belong to this guest
			delete(ended, guest.Name)
		}
	}
	for i := range s.Guests {
		g := &s.Guests[i]
		if ended[g.Name] || r.Guests[g.UUID].Points > 0 && !isArchived(g, v, opened) {
			names = append(names, g.Name)
		}
	}
	return names
}

// PublishNoPoints adds the reason to the status of each guest that gets no restore points, and an alarm if the guest used to
// get them. Call it after PublishArchive.
func PublishNoPoints(s *overview.Status, v *ft.View, archives []ft.Archive) {
	if len(archives) == 0 {
		return
	}
	for i := range s.Guests {
		guest := &s.Guests[i]
		if len(guest.Archived) > 0 || guest.UUID == "" || ft.IsSelftest(guest.UUID) {
			continue
		}
		why := whyNoPoints(guest, v)
		guest.NoPoints = why.String()
		at := slices.IndexFunc(archives, func(a ft.Archive) bool {
			return a.Guests[guest.UUID].Points > 0 || slices.Contains(a.Ended, guest.Name)
		})
		if at >= 0 {
			message := ft.JoinReasons(". ", reasons.BackupsEnded.With(guest.Name, archives[at].Name, why), reasons.DeleteOldPoints.With()).String()
			s.Alarms = append(s.Alarms, ft.Alarm{Code: ft.AlarmArchive, Pair: cmp.Or(guest.Pair, guest.Name), Text: message})
		}
	}
}

func whyNoPoints(guest *overview.GuestStatus, v *ft.View) ft.Reason {
	switch pair := v.ProtectedPair(guest.Pair); {
	case guest.Kind != ft.MechanismMirror.String():
		return reasons.BackupNeedsMirroring.With()
	case pair == nil:
		return reasons.BackupAwaitsReplica.With()
	case pair.Protection.Shared:
		return reasons.AllDisksShared.With()
	}
	return reasons.NotInInvitation.With()
}
