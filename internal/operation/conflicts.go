package operation

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// The names of the actions. They are published, and stored in the ledger.
const (
	actionProtect    = "protect"
	actionProtectAll = "protect-all"
	actionApply      = "apply"
	actionUnprotect  = "unprotect"
	actionStart      = "start"
	actionStop       = "stop"
	actionReboot     = "reboot"
	actionSwitchover = "switchover"
	actionFailback   = "failback"
	actionDrain      = "drain"
	actionMaintain   = "maintain"
	actionFailover   = "failover"
	actionResize     = "resize"
	actionVerify     = "verify"
	actionDiscard    = "discard"
	actionTakePoint  = "take-restore-point"
	actionRestore    = "restore"
	actionRehearse   = "restore-isolated"
	actionEndRestore = "cancel-restore"
)

// action is a kind of operation.
type action struct {
	newGoal     func() Goal
	needsGuests bool
	// role is needed to submit the operation. Its steps may need a higher one for some guests.
	role wire.Access
	// These lists name the actions of running operations that claim the same guest or host. The new operation runs beside
	// those that no list names.
	replaces, waitsFor, refusedDuring []string
	// atOnce limits how many operations of this action run at the same time, because each one polls the status. 0 is no limit.
	atOnce int
	// expires is true if resumeWithin applies.
	expires bool
}

var (
	protecting = []string{actionProtect, actionProtectAll, actionApply, actionUnprotect}
	powering   = []string{actionStart, actionStop, actionReboot}
	moving     = []string{actionSwitchover, actionFailback, actionDrain}
	restoring  = []string{actionRestore, actionRehearse}
	// holding has the actions during which a guest's protection must not change.
	holding = []string{actionSwitchover, actionRestore}
)

// actions is the table of operations and their conflicts. A failover or a stop is never delayed or refused by another operation.
var actions = map[string]action{
	actionProtect:    {newGoal: newGoal[Protect], needsGuests: true, role: wire.AccessAdmin, replaces: protecting, refusedDuring: holding, atOnce: 8},
	actionProtectAll: {newGoal: newGoal[ProtectMany], role: wire.AccessAdmin, replaces: protecting, refusedDuring: holding},
	actionApply:      {newGoal: newGoal[ApplyFile], role: wire.AccessAdmin, replaces: protecting, refusedDuring: holding},
	actionUnprotect:  {newGoal: newGoal[Unprotect], needsGuests: true, role: wire.AccessAdmin, replaces: protecting, refusedDuring: holding, atOnce: 8},
	actionStart:      {newGoal: newGoal[Power], needsGuests: true, role: wire.AccessOperator, replaces: powering, atOnce: 16, expires: true},
	actionStop:       {newGoal: newGoal[Power], needsGuests: true, role: wire.AccessOperator, replaces: powering, expires: true},
	actionReboot:     {newGoal: newGoal[Power], needsGuests: true, role: wire.AccessOperator, refusedDuring: []string{actionStop, actionRestore}, expires: true},
	actionFailover:   {newGoal: newGoal[Failover], needsGuests: true, role: wire.AccessOperator, replaces: []string{actionFailover}, expires: true},
	actionSwitchover: {newGoal: newGoal[Switch], needsGuests: true, role: wire.AccessOperator, waitsFor: []string{actionResize}, refusedDuring: movingOr(actionMaintain, actionUnprotect, actionRestore), atOnce: 4},
	actionFailback:   {newGoal: newGoal[Failback], needsGuests: true, role: wire.AccessOperator, replaces: []string{actionFailback}, waitsFor: []string{actionResize}, refusedDuring: []string{actionSwitchover, actionDrain, actionMaintain, actionUnprotect, actionRestore}},
	actionDrain:      {newGoal: newGoal[DrainHosts], role: wire.AccessOperator, waitsFor: movingOr(actionResize), refusedDuring: []string{actionMaintain, actionRestore}},
	actionMaintain:   {newGoal: newGoal[Maintain], role: wire.AccessOperator, replaces: []string{actionMaintain}, waitsFor: movingOr(actionResize, actionRestore)},
	actionResize:     {newGoal: newGoal[Resize], needsGuests: true, role: wire.AccessAdmin, waitsFor: []string{actionSwitchover}, refusedDuring: []string{actionResize, actionRestore}},
	actionVerify:     {newGoal: newGoal[Verify], needsGuests: true, role: wire.AccessOperator},
	actionDiscard:    {newGoal: newGoal[Discard], needsGuests: true, role: wire.AccessAdmin, expires: true},
	actionTakePoint:  {newGoal: newGoal[TakePoint], needsGuests: true, role: wire.AccessOperator, refusedDuring: []string{actionTakePoint}, atOnce: 8},
	actionRestore:    {newGoal: newGoal[Restore], needsGuests: true, role: wire.AccessAdmin, replaces: []string{actionRestore}, waitsFor: []string{actionEndRestore}, refusedDuring: movingOr(actionMaintain, actionUnprotect, actionResize)},
	actionRehearse:   {newGoal: newGoal[Restore], needsGuests: true, role: wire.AccessAdmin, waitsFor: []string{actionEndRestore}, refusedDuring: []string{actionRehearse}},
	actionEndRestore: {newGoal: newGoal[CancelRestores], needsGuests: true, role: wire.AccessAdmin, replaces: restoring, expires: true},
}

func newGoal[G any, P interface {
	*G
	Goal
}]() Goal {
	return P(new(G))
}

func movingOr(others ...string) []string { return slices.Concat(moving, others) }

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
	if a.Action == actionMaintain && b.Action == actionMaintain {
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
	if running.Action == actionMaintain {
		hint = "wait until it has finished with these guests and hosts, or run ftctl maintain pause"
	}
	return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInProgress, NotApplied: true, Text: fmt.Sprintf("operation %s (%s) is running", running.ID, running.Text), Hint: hint}
}

// replacement returns the update that makes an older task give way to a new one. A task that has further work keeps running.
func replacement(task, older ledger.Task) []ledger.Task {
	held := heldGuests(older)
	kept := without(held, task.Claims.Guests)
	switch {
	case len(kept) == 0 && older.Action != actionApply, older.Action == actionMaintain:
		cancel := ledger.TaskCancel{Cause: ft.CauseReplaced, Text: "a newer request has replaced it with operation " + task.ID, AuditInfo: task.AuditInfo}
		return []ledger.Task{{ID: older.ID, Cancel: &cancel}}
	case task.Action == older.Action && !slices.Contains([]string{actionRestore, actionApply, actionProtect, actionProtectAll}, task.Action):
		// Both want the same, as when one guest is powered off during ftctl stop --all.
		return nil
	}
	return []ledger.Task{{ID: older.ID, Released: without(held, kept)}}
}

// mustWaitFor reports whether a task may begin only after an older running one has ended. It also waits for a conflicting task
// that is being cancelled, whose last step could otherwise undo its work.
func mustWaitFor(task, older ledger.Task) bool {
	kind := actions[task.Action]
	conflicts := slices.Contains(kind.replaces, older.Action) || slices.Contains(kind.refusedDuring, older.Action)
	waits := slices.Contains(kind.waitsFor, older.Action) || conflicts && older.Cancel != nil
	return waits && overlap(task, older)
}
