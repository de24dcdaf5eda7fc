package archive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/clock"
)

// bootedPollInterval is how often a worker looks for recovery instances that ftctl restore has booted.
const bootedPollInterval = 5 * time.Second

// runBootedChecks verifies the restore point of each new recovery instance while that instance runs, until ctx is done.
func (w *guestWorker) runBootedChecks(ctx context.Context) {
	for ; ctx.Err() == nil; _ = clock.Sleep(ctx, bootedPollInterval) {
		var problems []string
		for _, instance := range restore.Unchecked(w.guest) {
			err := withSlot(ctx, w.archive.limits.bootedChecks, func() error { return instance.Check(ctx) })
			if errors.Is(err, store.ErrDamaged) {
				_, _ = w.refreshSummary() // runUpkeep reports an unreadable directory
			} else if err != nil && ctx.Err() == nil {
				problems = append(problems, fmt.Sprintf("the restore point of %s cannot be checked (%v)", instance.Name, err))
			}
		}
		w.recordBootedProblems(append(problems, w.damagedInstances()...))
	}
}

// damagedInstances returns a sentence for each recovery instance whose restore point is damaged.
func (w *guestWorker) damagedInstances() (problems []string) {
	if w.currentState().damage == "" {
		return nil
	}
	for _, instance := range restore.RecoveryInstancesOf(w.guest) {
		if damage := instance.Damage(); damage != "" {
			problems = append(problems, damage)
		}
	}
	return problems
}

// recordBootedProblems stores the problems of the guest's recovery instances, and has a change reported immediately.
func (w *guestWorker) recordBootedProblems(problems []string) {
	if slices.Equal(problems, w.currentState().bootedProblems) {
		return
	}
	if len(problems) > 0 {
		w.log.Error().Strs("problems", problems).Msg("a guest that was booted on the archive needs attention")
	}
	w.updateState(func(state *workerState) { state.bootedProblems = problems })
	w.archive.wakeReports.signal()
}

// bootedProblems returns the problems of the recovery instances of all guests.
func (a *Archive) bootedProblems() (problems []string) {
	for _, uuid := range slices.Sorted(maps.Keys(a.guestWorkers)) {
		problems = append(problems, a.guestWorkers[uuid].currentState().bootedProblems...)
	}
	return problems
}
