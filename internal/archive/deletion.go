package archive

import (
	"fmt"
	"slices"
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
	clusterTime := w.archive.clusterTime.Load()
	if clusterTime == nil {
		return nil
	}
	now := slices.MinFunc([]time.Time{time.Now(), *clusterTime}, time.Time.Compare)
	if !w.archive.site.isDeletionDue(w.guest, now) {
		return nil
	}
	return DeleteUnheld(w.guest, now)
}

// pendingDeletions returns a sentence for each guest whose restore points keep_deleted is going to delete.
func (a *Archive) pendingDeletions() (sentences []string) {
	for _, worker := range a.guestWorkers {
		summary := worker.currentState().summary
		if a.site.KeepDeleted == 0 || summary.Points == summary.Held {
			continue
		}
		if deleted := worker.guest.Deleted(); !deleted.IsZero() {
			due := deleted.Add(a.site.KeepDeleted).Local().Format(time.DateOnly)
			sentences = append(sentences, fmt.Sprintf("the cluster has reported %s as deleted, so its restore points will be deleted on %s", worker.name(), due))
		}
	}
	slices.Sort(sentences)
	return sentences
}

// deletionAlarm goes to the archive's own receivers, because a compromised cluster could report a running guest as deleted.
func deletionAlarm() localAlarm {
	return localAlarm{code: "keep-deleted", title: "restore points are going to be deleted on the archive", over: "over: no restore points are going to be deleted", isWarning: true}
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
