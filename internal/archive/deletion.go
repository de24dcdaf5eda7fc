package archive

import (
	"time"

	"ftagent/internal/archive/store"
)

// This file deletes the restore points of guests that are no longer backed up. Only the archive's operator can cause that, with the
// setting keep_deleted or with "ftctl points --delete".

// isDeletionDue reports whether keep_deleted has passed for a guest that was deleted in the cluster.
func (s Site) isDeletionDue(g store.Guest, now time.Time) bool {
	if s.KeepDeleted == 0 || s.CheckRetention() != nil {
		return false
	}
	deleted := g.Deleted()
	return !deleted.IsZero() && now.After(deleted.Add(s.KeepDeleted))
}

// expireDeleted deletes the guest's restore points without a hold, if keep_deleted has passed by the clocks of both the archive and
// the cluster. One wrong clock therefore deletes nothing, and neither does an archive whose cluster is down.
func (w *guestWorker) expireDeleted() error {
	now := time.Now()
	if clusterTime := w.archive.clusterTime.Load(); clusterTime == nil {
		return nil
	} else if clusterTime.Before(now) {
		now = *clusterTime
	}
	if !w.archive.site.isDeletionDue(w.guest, now) {
		return nil
	}
	return DeleteUnheld(w.guest, now)
}

// DeleteUnheld deletes the restore points of a guest that have no hold at the time now and are not in use. If none remains, it also
// removes the guest's directory.
func DeleteUnheld(g store.Guest, now time.Time) error {
	if err := g.Expire(store.Unheld{Now: now}); err != nil {
		return err
	}
	return g.RemoveIfEmpty()
}

// HasEndedBackups reports whether the cluster is known to no longer offer a guest for backup.
func (s Status) HasEndedBackups(g store.Guest) bool {
	if !g.Deleted().IsZero() || !g.Retired().IsZero() {
		return true
	}
	hasCatalog := s.IsCurrent(time.Now()) && s.Unanswered == ""
	return hasCatalog && s.Offered[g.UUID] == ""
}
