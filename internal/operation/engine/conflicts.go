package engine

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/operation"
)

// action is a kind of operation.
type action struct {
	needsGuests bool
	// These lists name the actions of running operations that claim the same guest or host. The new operation runs beside
	// those that no list names.
	replaces, waitsFor, refusedDuring []string
	// precedence says what happens if an operation that is to be replaced is in a step that can no longer be stopped.
	precedence precedence
	// atOnce limits how many operations of this action run at the same time. 0 is no limit.
	atOnce int
	// expires is true if a new leader does not resume an old operation. See operation.State.HasExpired.
	expires bool
}

// precedence is how far a new operation prevails over a step that can no longer be stopped. A higher value prevails further.
type precedence int

const (
	// isRefused refuses the new operation.
	isRefused precedence = iota
	// letsFinish begins after the step, which is brief. The newest request for a guest's protection always counts.
	letsFinish
	// overrides waits only for a step that the old operation needs to leave its guests protected.
	overrides
	// takesOver waits for no step, because its own steps deal with that work.
	takesOver
)

var (
	protecting = operation.Protecting
	powering   = []string{operation.ActionStart, operation.ActionStop, operation.ActionReboot}
	moving     = []string{operation.ActionSwitchover, operation.ActionFailback, operation.ActionDrain, operation.ActionRebalance}
	restoring  = []string{operation.ActionRestore, operation.ActionRehearse}
	// beforeMoves has the actions for which the move of a guest waits, because the guest can still be moved as it was shown.
	beforeMoves = []string{operation.ActionResize, operation.ActionRebalance}
	// blockingMoves has the actions during which the move of a guest is refused.
	blockingMoves = []string{operation.ActionDrain, operation.ActionMaintain, operation.ActionShutdown, operation.ActionUnprotect, operation.ActionRestore}
	// holding has the actions during which a guest's protection must not change.
	holding = []string{operation.ActionSwitchover, operation.ActionRestore}
)

// actions is the table of operations and their conflicts. A failover, a stop or a shutdown is never delayed or refused by another operation.
var actions = map[string]action{
	operation.ActionProtect:    {needsGuests: true, replaces: protecting, precedence: letsFinish, refusedDuring: holding, atOnce: 8},
	operation.ActionProtectAll: {replaces: protecting, precedence: letsFinish, refusedDuring: holding},
	operation.ActionApply:      {replaces: protecting, precedence: letsFinish, refusedDuring: holding},
	operation.ActionUnprotect:  {needsGuests: true, replaces: protecting, precedence: letsFinish, refusedDuring: holding, atOnce: 8},
	operation.ActionStart:      {needsGuests: true, replaces: powering, atOnce: 16, precedence: takesOver, expires: true},
	operation.ActionStop:       {needsGuests: true, replaces: powering, precedence: takesOver, expires: true},
	operation.ActionReboot:     {needsGuests: true, refusedDuring: []string{operation.ActionStop, operation.ActionRestore}, expires: true},
	operation.ActionFailover:   {needsGuests: true, replaces: []string{operation.ActionFailover}, precedence: takesOver, expires: true},
	operation.ActionSwitchover: {needsGuests: true, waitsFor: beforeMoves, refusedDuring: blockingOr(operation.ActionSwitchover, operation.ActionFailback), atOnce: 4},
	operation.ActionFailback:   {needsGuests: true, replaces: []string{operation.ActionFailback}, waitsFor: beforeMoves, refusedDuring: blockingOr(operation.ActionSwitchover)},
	operation.ActionRebalance:  {waitsFor: []string{operation.ActionSwitchover, operation.ActionFailback, operation.ActionResize}, refusedDuring: blockingOr(operation.ActionRebalance)},
	operation.ActionShutdown:   {needsGuests: true, replaces: movingOr(operation.ActionMaintain, operation.ActionShutdown), precedence: overrides, expires: true},
	operation.ActionDrain:      {waitsFor: movingOr(operation.ActionShutdown, operation.ActionResize), refusedDuring: []string{operation.ActionMaintain, operation.ActionRestore}},
	operation.ActionMaintain:   {replaces: []string{operation.ActionMaintain}, waitsFor: movingOr(operation.ActionShutdown, operation.ActionResize, operation.ActionRestore)},
	operation.ActionResize:     {needsGuests: true, waitsFor: []string{operation.ActionSwitchover}, refusedDuring: []string{operation.ActionResize, operation.ActionRestore}},
	operation.ActionVerify:     {needsGuests: true},
	operation.ActionDiscard:    {needsGuests: true, expires: true},
	operation.ActionTakePoint:  {needsGuests: true, refusedDuring: []string{operation.ActionTakePoint}, atOnce: 8},
	operation.ActionRestore:    {needsGuests: true, replaces: []string{operation.ActionRestore}, waitsFor: []string{operation.ActionEndRestore}, refusedDuring: movingOr(operation.ActionMaintain, operation.ActionShutdown, operation.ActionUnprotect, operation.ActionResize)},
	operation.ActionRehearse:   {needsGuests: true, waitsFor: []string{operation.ActionEndRestore}, refusedDuring: []string{operation.ActionRehearse}},
	operation.ActionEndRestore: {needsGuests: true, replaces: restoring, precedence: takesOver, expires: true},
}

func movingOr(others ...string) []string { return slices.Concat(moving, others) }

func blockingOr(others ...string) []string { return slices.Concat(blockingMoves, others) }

// endsWatchOf reports whether a cancelled operation leaves a step of some kind unwatched, because one with this precedence waits for its end.
func (p precedence) endsWatchOf(kind operation.Kind) bool {
	isOverridden := p == overrides && kind != operation.Closing
	return kind.CanBeStopped() || p == takesOver || isOverridden
}

// conflictsWith reports whether an operation of this kind must not run beside one of another action.
func (a action) conflictsWith(other string) bool {
	return slices.Contains(a.replaces, other) || slices.Contains(a.waitsFor, other) || slices.Contains(a.refusedDuring, other)
}

// heldGuests returns the guests that a running task still claims.
func heldGuests(task ledger.Task) []string { return without(task.Claims.Guests, task.Released) }

// without returns the elements of a list that another list does not have.
func without(list, removed []string) []string {
	isRemoved := map[string]bool{}
	for _, element := range removed {
		isRemoved[element] = true
	}
	return slices.DeleteFunc(slices.Clone(list), func(element string) bool { return isRemoved[element] })
}

// overlap reports whether two running tasks claim the same guest or host, or drive the cluster's one round of maintenance.
func overlap(a, b ledger.Task) bool {
	if a.Action == operation.ActionMaintain && b.Action == operation.ActionMaintain {
		return true
	}
	held := heldGuests(a)
	sharesHost := slices.ContainsFunc(a.Claims.Hosts, func(h ft.HostID) bool { return slices.Contains(b.Claims.Hosts, h) })
	return sharesHost || len(without(held, heldGuests(b))) < len(held)
}

// resolveConflicts returns the updates with which a new task replaces running ones, or an error if one of them must end first.
func resolveConflicts(task ledger.Task, all []ledger.Task) (updates []ledger.Task, err error) {
	kind := actions[task.Action]
	for _, other := range all {
		switch {
		case !other.Running() || !overlap(task, other):
		case other.Cancel != nil && !isAutomatic(task): // The new task waits for it, if they conflict.
		case isAutomatic(other) && !isAutomatic(task) && kind.conflictsWith(other.Action):
			updates = append(updates, replacement(task, other)...)
		case isAutomatic(task), slices.Contains(kind.refusedDuring, other.Action):
			return nil, refusalDuring(other)
		case slices.Contains(kind.replaces, other.Action):
			updates = append(updates, replacement(task, other)...)
		}
	}
	return updates, nil
}

// refusalDuring returns the error for a request that conflicts with a running task.
func refusalDuring(running ledger.Task) error {
	hint := "wait for it to end, or run ftctl cancel " + running.ID
	if running.Action == operation.ActionMaintain {
		hint = "wait until it has finished with these guests and hosts, or run ftctl maintain pause"
	}
	return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInProgress, NotApplied: true, Text: fmt.Sprintf("operation %s (%s) is running", running.ID, running.Text), Hint: hint}
}

// replacement returns the update that makes an older task give way to a new one. A task that has further work keeps running.
func replacement(task, older ledger.Task) []ledger.Task {
	held := heldGuests(older)
	kept := without(held, task.Claims.Guests)
	cancel := ledger.TaskCancel{Cause: ft.CauseReplaced, Text: "a newer request has replaced it with operation " + task.ID, AuditInfo: task.AuditInfo}
	switch {
	case older.Action == operation.ActionRebalance:
		// The leader refuses the switchover of a guest until its move in the plan has ended, and a plan can only be cancelled as a whole.
		cancel.StopsWork, cancel.Abort = true, true
		return []ledger.Task{{ID: older.ID, Cancel: &cancel}}
	case len(kept) == 0 && older.Action != operation.ActionApply, older.Action == operation.ActionMaintain:
		return []ledger.Task{{ID: older.ID, Cancel: &cancel}}
	case task.Action == older.Action && !slices.Contains([]string{operation.ActionRestore, operation.ActionApply, operation.ActionProtect, operation.ActionProtectAll}, task.Action):
		// Both want the same, as when one guest is powered off during ftctl stop --all.
		return nil
	}
	return []ledger.Task{{ID: older.ID, Released: without(held, kept)}}
}

// mustWaitFor reports whether a task may begin only after an older running one has ended. It also waits for a conflicting task
// that is being cancelled, whose last step could otherwise undo its work.
func mustWaitFor(task, older ledger.Task) bool {
	kind := actions[task.Action]
	waits := slices.Contains(kind.waitsFor, older.Action) || older.Cancel != nil && kind.conflictsWith(older.Action)
	return waits && overlap(task, older)
}

// checkReplaceable refuses a task that would replace an operation in the middle of a step that can no longer be stopped.
func (s *Service) checkReplaceable(task ledger.Task, all []ledger.Task) error {
	kind := actions[task.Action]
	if kind.precedence != isRefused {
		return nil
	}
	for _, other := range all {
		e := s.execution(other.ID)
		mayRefuse := other.Running() && slices.Contains(kind.replaces, other.Action) && !isAutomatic(other)
		if e == nil || !mayRefuse {
			continue
		}
		if step := e.step.Load(); step != nil && blocksReplacement(step, task, other) {
			why := fmt.Sprintf("operation %s (%s) is running, and %s can no longer be stopped", other.ID, other.Text, step.Name)
			return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInProgress, NotApplied: true, Text: why, Hint: "wait for it to end"}
		}
	}
	return nil
}

// blocksReplacement reports whether the step of an older task keeps a new task from replacing it. A new task only waits while a
// cancelled one cleans up. A restore that is completed after its cancellation is no cleanup.
func blocksReplacement(step *operation.Step, task, older ledger.Task) bool {
	isCleanup := step.Kind == operation.Closing && older.Cancel != nil && older.Action != operation.ActionRestore
	if step.Kind.CanBeStopped() || isCleanup {
		return false
	}
	isClaimed := func(g operation.Guest) bool { return slices.Contains(task.Claims.Guests, g.Key()) }
	return slices.ContainsFunc(step.Guests, isClaimed)
}
