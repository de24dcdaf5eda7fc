package store

import (
	"errors"
	"io/fs"
	"time"
)

// deletedFile is in a guest's directory while the guest counts as deleted.
const deletedFile = "deleted.json"

// Deleted returns when the archive learned that an administrator had deleted the guest in the cluster, or zero. A guest that is
// merely unprotected, renamed, missing or on a dead host is not deleted.
func (g Guest) Deleted() time.Time { return g.markedSince(deletedFile) }

// SetDeleted records when the guest was deleted, unless a time is already recorded. A zero time removes the record. No restore
// point is changed.
func (g Guest) SetDeleted(since time.Time) error {
	err := g.mark(deletedFile, since)
	if errors.Is(err, fs.ErrNotExist) { // The archive has nothing of this guest.
		return nil
	}
	return err
}
