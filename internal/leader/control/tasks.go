package control

import (
	"cmp"
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/loop"
)

// This file gives package operation access to the ledger, the replicated cluster state.

// Tasks returns the stored tasks, oldest first. The caller must not modify them.
func (l *Controller) Tasks() ([]ledger.Task, error) {
	if !l.Leading() {
		return nil, loop.ErrNotLeading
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
	return loop.WriteFault(l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, Tasks: tasks}), "the request was accepted")
}

// StopWork cancels the failbacks, the switchovers and the requests for replicas of some guests. It cancels the running plan too,
// unless that also has work left for other guests. isMeant gets the name of a pair, or of a guest that is in none.
func (l *Controller) StopWork(ctx context.Context, o wire.Operation, isMeant func(name string) bool) error {
	_, err := l.withdrawRequests(ctx, reasons.RequestCancelled.With(byWhom(o.By)), isMeant)
	errs := []error{err}
	for _, record := range l.Voter.Ledger().FailoverRecords {
		isMoving := record.Failback.Open() || isSwitching(record) && !record.Diskless
		if isMoving && isMeant(record.Pair) {
			ofGuest := o
			ofGuest.Switchover = record.Pair
			_, err := l.cancelWithFailbacks(ctx, ofGuest)
			errs = append(errs, err)
		}
	}
	if run := l.Voter.Ledger().Run; run != nil && worksOnlyFor(run, isMeant) {
		o.Target = run.Plan.ID
		// If the end of a drain has already cancelled the plan, the other drains must still continue.
		endedDrain := cmp.Or(run.Cancel, &ft.Cancel{}).Undrain
		_, err := l.cancel(ctx, o, endedDrain)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// worksOnlyFor reports whether a run has moves that are not done, and all of them are for the guests that are meant.
func worksOnlyFor(run *ft.Run, isMeant func(name string) bool) (hasWork bool) {
	for i, move := range run.Plan.Moves {
		switch phase := run.Moves[i].Phase; {
		case phase == ft.MoveDone:
		case isMeant(move.Pair) || move.Unpaired && isMeant(move.Domain):
			hasWork = true
		case !phase.Ended():
			return false
		}
	}
	return hasWork
}

// StatusOf returns the status of the guests that an operation claims. The caller must not modify it.
func (l *Controller) StatusOf(_ context.Context, claims ledger.Claims) (overview.Status, error) {
	if !l.Leading() {
		return overview.Status{}, loop.ErrNotLeading
	}
	return l.PartialStatus(claims), nil
}
