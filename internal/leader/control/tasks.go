package control

import (
	"context"

	"ftagent/internal/ft/ledger"
)

// This file stores the tasks of the published API in the ledger, the replicated cluster state. Package automation executes them.

// Tasks returns the stored tasks, oldest first. The caller must not modify them.
func (l *Controller) Tasks() ([]ledger.Task, error) {
	if !l.Leading() {
		return nil, ErrNotLeading
	}
	return l.Voter.Ledger().Tasks, nil
}

// IsProtected reports whether the ledger says that a guest is to be protected. The status shows that only after the host's next report.
func (l *Controller) IsProtected(uuid string) bool {
	record, _ := new(l.Voter.Ledger()).StoredGuest(uuid)
	return record.Spec.Protected
}

// StoreTasks adds or updates tasks in one entry.
func (l *Controller) StoreTasks(ctx context.Context, tasks ...ledger.Task) error {
	return writeFault(l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, Tasks: tasks}), "the request was accepted")
}
