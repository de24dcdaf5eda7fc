package leader

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// This file decides what happens after a move of the running plan has failed. The failure's code determines whether the same
// move is repeated after a delay, and whether a later plan may try again, possibly with another destination.

const (
	// retryDelayFirst is the delay before the second attempt. Each further delay is three times as long: 10 s,
	// 30 s, 90 s.
	retryDelayFirst = 10 * time.Second
	retryDelayMax   = 10 * time.Minute
)

// backoff returns the delay after the given number of attempts.
func backoff(attempts int) time.Duration {
	return tripledDelay(retryDelayFirst, attempts, retryDelayMax)
}

// tripledDelay returns the nth delay of an exponential backoff that starts at first, triples each time, and is capped at limit.
func tripledDelay(first time.Duration, n int, limit time.Duration) time.Duration {
	for range n - 1 {
		first = min(3*first, limit)
	}
	return first
}

// retryOptions says what may help after a failure. The zero value means that nothing does.
type retryOptions struct {
	canRepeat      bool // repeat the same move later
	canGoElsewhere bool // choose another destination
	canReplan      bool // make a new plan from the present state
}

// refusesPermanently reports whether the destination will keep refusing until an operator changes something there.
func (r retryOptions) refusesPermanently() bool { return r.canGoElsewhere && !r.canRepeat }

// retryOptionsOf returns the remedy for the code of a failed or skipped move. A code that this version does
// not know is treated as a problem of the destination.
func retryOptionsOf(code string) retryOptions {
	switch code {
	case ft.RefusedUnreachable, ft.RefusedHypervisor, ft.RefusedCapacity:
		return retryOptions{canRepeat: true, canGoElsewhere: true, canReplan: true} // temporary, or else another host will do
	case ft.RefusedMigration, ft.RefusedStalled:
		return retryOptions{canRepeat: true, canGoElsewhere: true, canReplan: true} // libvirt reports a broken network and an unsuitable host alike
	case ft.RefusedBusy, ft.RefusedMember, ft.RefusedRestarted, ft.RefusedJournal, ft.RefusedStaleTerm:
		return retryOptions{canRepeat: true} // a problem of the source, which is temporary or would affect any destination
	case ft.RefusedPrimary:
		return retryOptions{canRepeat: true, canReplan: true} // the primary's host did not answer, or the primary has moved
	case ft.RefusedClash, ft.RefusedDestination, ft.RefusedCPU, ft.RefusedMachine, ft.RefusedVersion, ft.RefusedPages, ft.RefusedNUMA,
		ft.RefusedNetwork, ft.RefusedDisk, ft.RefusedPorts, ft.RefusedOverwrite:
		return retryOptions{canGoElsewhere: true, canReplan: true} // a problem of the destination that stays until an operator fixes it
	case ft.RefusedFaultDomain:
		return retryOptions{canRepeat: true, canReplan: true} // this leader and a host learned of a changed label at different times
	case ft.RefusedNotHere, ft.CodeUnneeded, codeAfter, codeHostDown, codeForgotten, codeRule:
		return retryOptions{canReplan: true} // the situation has changed since the plan was made
	case ft.RefusedTimeout:
		return retryOptions{} // the guest writes faster than it can be sent: another attempt would take as long
	case ft.RefusedNotSecondary, ft.RefusedMechanism, ft.RefusedHostDevice, ft.RefusedBlocked, ft.RefusedUnauthorized, ft.RefusedRestart, ft.RefusedOutdated, ft.RefusedAborted, ft.RefusedPostCopy, codeCancelled, codeConflict, codePinned:
		return retryOptions{} // the result was intended by an operator, or needs an operator's action
	}
	return retryOptions{canGoElsewhere: true, canReplan: true}
}

// The result codes that only this package uses.
const (
	codeCancelled = "cancelled"
	codeConflict  = "conflict"
	codePinned    = "pinned"
	codeAfter     = "after"
	codeHostDown  = "host-down"
	codeForgotten = "host-forgotten"
	codeRule      = "rule"
)

// failAttempt closes an attempt that has left the guest where it was. The move is retried later, or given
// up.
func (d *decision) failAttempt(m ft.Move, progress ft.MoveRun, code, detail string) {
	switch {
	case !retryOptionsOf(code).canRepeat || d.run.Cancel != nil || m.Auto: // a repair is retried according to its RepairState, so the run can end
		d.proposeResult(m, ft.MoveFailed, code, detail)
	case progress.Attempt < d.state.Settings.attempts():
		d.proposeResult(m, ft.MoveWaiting, code, detail)
	case progress.Attempt == 1:
		d.proposeResult(m, ft.MoveFailed, code, detail)
	default:
		d.proposeResult(m, ft.MoveFailed, code, fmt.Sprintf("gave up after %d attempts; %s", progress.Attempt, detail))
	}
}

// inBackoff reports whether a failed move is still in its backoff before the next attempt. A leader that did not see the failure
// waits for the full delay, because the clocks of two leaders are never compared.
func (d *decision) inBackoff(progress ft.MoveRun) bool {
	if progress.Attempt == 0 {
		return false
	}
	at, ok := d.state.RetryAt[progress.Move]
	if !ok {
		at = d.now.Add(backoff(progress.Attempt))
		d.state.RetryAt[progress.Move] = at
	}
	return d.now.Before(at)
}

// endForbiddenMove ends a move that must not start any more: as skipped, or as failed if it was attempted
// before.
func (d *decision) endForbiddenMove(m ft.Move, progress ft.MoveRun, code, why string) {
	if progress.Attempt == 0 {
		if d.isUnneeded(m, code) {
			code = ft.CodeUnneeded
		}
		d.proposeResult(m, ft.MoveSkipped, code, why)
		return
	}
	times := "attempts"
	if progress.Attempt == 1 {
		times = "attempt"
	}
	d.proposeResult(m, ft.MoveFailed, code, fmt.Sprintf("gave up after %d %s (%s); %s", progress.Attempt, times, progress.Code, why))
}

// isUnneeded reports whether a move that is skipped with the given code leaves nothing undone. That is so only for a move that the
// leader has planned automatically, for a guest that has changed since. An operator's move has a goal that the leader cannot judge.
func (d *decision) isUnneeded(m ft.Move, code string) bool {
	p := d.pairNow(m.Pair)
	primaryIsAlive := p != nil && p.Primary != nil && stateOf(d.view, p.Primary.Host) == ft.StateAlive
	hasChanged := code == ft.RefusedNotHere || code == ft.RefusedPrimary && primaryIsAlive
	switch {
	case !hasChanged:
		return false
	case m.Auto: // A guest that still lacks a replica gets a new repair.
		return true
	case d.run.By != ft.AutoBy || d.run.Failback || m.Unpaired:
		return false
	}
	return p == nil || d.isWellPlaced(p)
}

// isWellPlaced reports whether a pair is compliant, and has no secondary that is crowded or on a draining host.
func (d *decision) isWellPlaced(p *ft.Pair) bool {
	table := d.placementTable()
	row := slices.IndexFunc(table.Snapshot.Pairs, func(other ft.Pair) bool { return other.Name == p.Name })
	isDraining := func(secondary ft.Instance) bool {
		host := hostByName(d.view, secondary.Host)
		return host != nil && host.Draining
	}
	return table.Rows[row].Placed == ft.PairCompliant && !planner.Crowded(table, row) && !slices.ContainsFunc(p.Secondaries, isDraining)
}
