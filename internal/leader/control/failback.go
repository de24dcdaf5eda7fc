package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/failback"
)

// This file opens and cancels failbacks, which return guests to their preferred hosts. The requests are only committed to the ledger
// (the replicated cluster state) here. The leader's steps execute them.

// Failback begins to return guests to their preferred hosts, and says what that takes, also in a dry run. Guests that cannot
// return do not keep the others from returning.
func (b API) Failback(ctx context.Context, r wire.FailbackRequest) (wire.FailbackPlan, error) {
	l, err := b.leading()
	if err != nil {
		return wire.FailbackPlan{}, err
	}
	v, state := l.View(), l.StateWith(l.Voter.Ledger())
	if err := checkFailbackRequest(&v, r); err != nil {
		return wire.FailbackPlan{}, err
	}
	plan, requests, err := failback.Plan(time.Now(), state, &v, r)
	if err != nil || len(plan.Moves) == 0 {
		return plan, err
	}
	if why := pauseReason(state.Ledger, time.Now()); !why.IsZero() {
		return plan, why.Fault(ft.FaultRefused)
	}
	if state.Brake != nil {
		return plan, reasons.FailbackDuringBrake.With(state.Brake.Text).Fault(ft.FaultRefused)
	}
	if api.IsDryRun(ctx) || len(requests) == 0 {
		return plan, nil
	}
	entry := ledger.Entry{Kind: ledger.EntryObserved, Failbacks: requests, AuditInfo: ft.AuditInfo{By: r.By, Reason: r.Reason}}
	if err := l.Write(ctx, entry); err != nil {
		return plan, loop.WriteFault(err, "the failback has begun")
	}
	l.log.Info().Int("guests", len(requests)).Str("by", r.By).Msg("failback requested")
	return plan, nil
}

// submitFailbacks submits an operation for the automatic failbacks that the leader's steps have found due, until ctx ends.
func (l *Controller) submitFailbacks(ctx context.Context) error {
	for clock.Sleep(ctx, leader.StepEvery) == nil {
		if !l.Leading() || l.settings().Auto.Failback == 0 {
			continue
		}
		tasks, err := l.Operations.Tasks()
		state := l.StateWith(l.Voter.Ledger())
		if pairs := failback.ToSubmit(state, tasks); err == nil && len(pairs) > 0 && pauseReason(state.Ledger, time.Now()).IsZero() {
			err = l.Operations.FailBackAutomatically(ctx, pairs)
		}
		if err != nil {
			l.log.Debug().Err(err).Msg("an automatic failback was not accepted: trying again")
		}
	}
	return nil
}

// EndAutomaticFailbacks ends the automatic failbacks of the guests with the given UUIDs, so that an operator's request can move
// them. It aborts a plan that only prepares these failbacks. Unlike a cancellation, this does not delay the next failback.
func (l *Controller) EndAutomaticFailbacks(ctx context.Context, uuids []string, by string) error {
	committed := l.Voter.Ledger()
	entry := ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: ft.AuditInfo{By: by}}
	isEnded := map[string]bool{}
	for _, record := range committed.FailoverRecords {
		if !record.Failback.Open() || !record.Failback.Auto || !slices.Contains(uuids, record.UUID) {
			continue
		}
		change := ledger.EndFailback(record, ft.FailbackCancelled, reasons.FailbackReplacedByRequest.With().String())
		if record.Host == record.Failback.To {
			change = ledger.EndFailback(record, ft.FailbackDone, "")
		}
		entry.Failbacks = append(entry.Failbacks, change)
		isEnded[record.Pair] = true
	}
	if len(isEnded) == 0 {
		return nil
	}
	if err := l.Write(ctx, entry); err != nil {
		return loop.WriteFault(err, "the automatic failback has ended")
	}
	run := l.Voter.Ledger().Run
	if run == nil || !run.Failback || !worksOnlyFor(run, func(pair string) bool { return isEnded[pair] }) {
		return nil
	}
	_, err := l.cancel(ctx, wire.Operation{Do: ledger.EntryCancel, Target: run.Plan.ID, Abort: true, By: by}, "")
	return err
}

// checkFailbackRequest returns an error if a request is malformed, or if the leader cannot plan a failback now.
func checkFailbackRequest(v *ft.View, r wire.FailbackRequest) error {
	if r.All == (len(r.Pairs) > 0) || r.Target != "" && !r.All {
		return lookup.BadInput("failback: name either some guests, or all of them with an optional target")
	}
	if err := checkSettled(v); err != nil {
		return err
	}
	for _, pair := range r.Pairs {
		if ft.PairByName(v.Snapshot.Pairs, pair) == nil {
			return lookup.NoPair(v, pair)
		}
		if v.ProtectedPair(pair) == nil {
			return reasons.PairHasNoPreferredHost.With(pair).Fault(ft.FaultInput)
		}
	}
	return nil
}

// cancelWithFailbacks is cancelWork, but first cancels the failbacks that would otherwise begin new work.
func (l *Controller) cancelWithFailbacks(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	cancelled, err := l.cancelFailbacks(ctx, o)
	if err != nil {
		return wire.OperationResponse{}, err
	}
	resp, err := l.cancelWork(ctx, o)
	switch {
	case cancelled == "" || err != nil:
	case resp.Changed:
		resp.Text = cancelled + "; " + resp.Text
	default:
		resp = wire.OperationResponse{Changed: true, Text: cancelled}
	}
	return resp, err
}

// cancelFailbacks cancels the open failbacks that an operator's cancellation covers: all of them, or the one of the guest whose
// switchover is cancelled. The result describes what it has done, and is empty if no such failback is open.
func (l *Controller) cancelFailbacks(ctx context.Context, o wire.Operation) (string, error) {
	committed := l.Voter.Ledger()
	run := committed.Run
	namesFailbackPlan := run != nil && run.Failback && refersToRun(o, run)
	if o.Target != "" && !namesFailbackPlan {
		return "", nil
	}
	var changes []ledger.FailbackChange
	for _, record := range committed.FailoverRecords {
		if record.Failback.Open() && slices.Contains([]string{"", record.Pair}, o.Switchover) {
			change := ledger.EndFailback(record, ft.FailbackCancelled, reasons.FailbackCancelledByOperator.With().String())
			change.Failback.Failures = record.Failback.Failures + 1 // Otherwise auto.failback would begin again at once.
			changes = append(changes, change)
		}
	}
	if len(changes) == 0 {
		return "", nil
	}
	err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, Failbacks: changes, AuditInfo: auditInfo(o)})
	return phrase.CountOf(len(changes), "failback is", "failbacks are") + " cancelled", loop.WriteFault(err, "the failback is cancelled")
}

// failbackAdvice returns the command that returns guests to a host or fault domain, or an empty string if no guest that prefers it is
// elsewhere.
func (l *Controller) failbackAdvice(v *ft.View, target string) string {
	away, _ := failback.AwayFromPreferred(new(l.Voter.Ledger()), v, target) // A host that has left the cluster gets no guests.
	if len(away) == 0 {
		return ""
	}
	return fmt.Sprintf("to move %s back, run ftctl failback --all %s", phrase.Count(len(away), "guest"), text.Shell(target))
}
