package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/decide"
	"ftagent/internal/leader/plans"
)

// This file dispatches an operator's cluster-wide commands, and implements pause, resume, maintenance and cancel. Each one
// becomes an entry in the ledger, the replicated cluster state. A run is the execution of a plan of moves. A drain empties a
// host or fault domain of replicas, and "undrain" is the operation that ends it.

// Operate executes an operator's request to pause, resume, cordon, drain, cancel, forget a host or record a maintenance. Where
// possible it uses only the ledger, because an operator must be able to pause the cluster even if the view is not settled.
func (b API) Operate(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	l, err := b.leading()
	if err != nil {
		return wire.OperationResponse{}, err
	}
	var resp wire.OperationResponse
	switch o.Do {
	case ledger.EntryPause:
		resp, err = l.pause(ctx, o)
	case ledger.EntryResume:
		resp, err = l.resume(ctx, o)
	case ledger.EntryCordon, ledger.EntryDrain:
		resp, err = l.setControl(ctx, o)
	case ledger.EntryUncordon, ledger.EntryUndrain:
		resp, err = l.endControl(ctx, o)
	case ledger.EntryCancel:
		resp, err = l.cancelWithFailbacks(ctx, o)
	case ledger.EntryForgetHost:
		resp, err = l.forget(ctx, o)
	case ledger.EntryMaintain:
		resp, err = l.maintain(ctx, o)
	case ledger.EntryUnset, ledger.EntryRun, ledger.EntryIntent, ledger.EntryResult, ledger.EntryEnd, ledger.EntryPlan, ledger.EntryObserved,
		ledger.EntryServe, ledger.EntryStandalone, ledger.EntryOffer, ledger.EntryFailover, ledger.EntryFailoverResult, ledger.EntryForget, ledger.EntryHostBack,
		ledger.EntryFence, ledger.EntryFenceResult, ledger.EntryLedger, ledger.EntryNotified, ledger.EntryVoters, ledger.EntryCommit:
		err = lookup.BadInput("%q is not a valid operation: want pause, resume, cordon, uncordon, drain, undrain, cancel, forget-host or maintain", o.Do)
	}
	if err == nil && !api.IsDryRun(ctx) {
		l.log.Info().Stringer("do", o.Do).Str("target", resp.Target).Str("by", o.By).Str("reason", o.Reason).Bool("changed", resp.Changed).Msg("operator")
	}
	return resp, err
}

func auditInfo(o wire.Operation) ft.AuditInfo { return ft.AuditInfo{By: o.By, Reason: o.Reason} }

// describeRunningMigrations returns a sentence about the migrations of a run that are still running. until is appended to say how long they
// continue.
func describeRunningMigrations(run *ft.Run, until string) string {
	switch n := run.Summary().Running; n {
	case 0:
		return "no migration is under way"
	case 1:
		return "1 running migration continues " + until
	default:
		return fmt.Sprintf("%d running migrations continue %s", n, until)
	}
}

// resume ends a pause. It also releases the mass-failure brake, which holds back automatic plans when many hosts are lost at
// once. The response's note says what happens next, also in a dry run.
func (l *Controller) resume(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	committed := l.Voter.Ledger()
	isPaused := committed.Controls.Pause != nil
	resp := wire.OperationResponse{Changed: true, Note: l.describeResume(committed)}
	lostHosts := l.ReleaseBrake(ctx)
	switch {
	case !isPaused && lostHosts == "":
		return wire.OperationResponse{Text: "not paused (nothing to do)"}, nil
	case api.IsDryRun(ctx):
		return resp, nil
	case !isPaused:
		resp.Text = "resumed, though " + lostHosts
		return resp, nil
	}
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryResume, AuditInfo: auditInfo(o)}); err != nil {
		return wire.OperationResponse{}, loop.WriteFault(err, "the cluster is resumed")
	}
	resp.Text = "resumed"
	return resp, nil
}

// describeResume returns a line for each kind of work that the leader has held back, and begins as soon as the cluster is resumed.
func (l *Controller) describeResume(committed ledger.Ledger) string {
	v := l.View()
	failovers, fenced := decide.AfterResume(time.Now(), l.StateWith(committed), &v)
	var guests, lines []string
	for _, f := range failovers {
		guests = append(guests, fmt.Sprintf("%s to %s", v.Snapshot.Called(f.Pair), f.To))
	}
	if len(guests) > 0 {
		lines = append(lines, fmt.Sprintf("%s will be failed over: %s", phrase.Count(len(guests), "guest"), phrase.SomeOf(guests)))
	}
	for _, host := range fenced {
		lines = append(lines, fmt.Sprintf("%s will be switched off, so that its guests can be failed over", host))
	}
	if run := committed.Run; run != nil && run.Outcome == ft.RunRunning {
		lines = append(lines, fmt.Sprintf("plan %s continues", run.Plan.ID))
	}
	return strings.Join(lines, "\n")
}

// maintain records the progress of a maintenance, which the operator's ftctl drives.
func (l *Controller) maintain(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	m := o.Maintenance
	if m == nil {
		return wire.OperationResponse{}, lookup.BadInput("maintain: the progress is missing")
	}
	if err := m.Check(); err != nil {
		return wire.OperationResponse{}, lookup.BadInput("maintain: %v", err)
	}
	previous := l.Voter.Ledger().Controls.Maintenance
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryMaintain, Maintenance: m, AuditInfo: auditInfo(o)}); err != nil {
		if errors.Is(err, ledger.ErrMaintenance) {
			return wire.OperationResponse{}, &ft.Refusal{Code: ft.RefusedBusy, Detail: err.Error() + ": see ftctl maintain status"}
		}
		return wire.OperationResponse{}, loop.WriteFault(err, "the progress of the maintenance was recorded")
	}
	return wire.OperationResponse{Changed: previous == nil || previous.Count != m.Count, Text: m.String()}, nil // Changed is false for a heartbeat.
}

// cancel cancels the running plan, or prevents the follow-up of a plan that has ended incomplete. endedDrain is the target of
// the drain whose end causes the cancellation. It is empty if an operator cancels the plan itself.
func (l *Controller) cancel(ctx context.Context, o wire.Operation, endedDrain string) (wire.OperationResponse, error) {
	committed := l.Voter.Ledger()
	run := committed.Run
	if plans.MayFollow(run, l.settings(), time.Now()) && refersToRun(o, run) {
		return l.endPlan(ctx, o, run, endedDrain)
	}
	if run == nil || run.Outcome != ft.RunRunning || !refersToRun(o, run) {
		return notRunning(committed, o.Target)
	}
	resp := wire.OperationResponse{Target: run.Plan.ID, Text: fmt.Sprintf("plan %s is cancelled: %d of %s done, and no more will be started", run.Plan.ID, run.Summary().Done, phrase.Count(len(run.Moves), "move"))}
	resp.Note = describeRunningMigrations(run, "to completion; use --abort-running to abort")
	if o.Abort || run.Cancel != nil && run.Cancel.Abort {
		resp.Note = "running migrations are being aborted; their guests stay on their current hosts"
	}
	if run.Cancel != nil && coversCancel(*run.Cancel, o.Abort, endedDrain) {
		resp.Text += " (already" + byWhom(run.Cancel.By) + ")"
		return resp, nil
	}
	err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryCancel, RunName: run.Name(), Abort: o.Abort, Target: endedDrain, AuditInfo: auditInfo(o)})
	latest := l.Voter.Ledger().Run
	hasEnded := latest != nil && latest.Name() == run.Name() && latest.Outcome != ft.RunRunning
	if err != nil && hasEnded {
		return notRunning(l.Voter.Ledger(), run.Plan.ID)
	}
	if err != nil {
		return wire.OperationResponse{}, loop.WriteFault(err, "the plan is cancelled")
	}
	resp.Changed = true
	return resp, nil
}

// refersToRun reports whether an operation applies to a run, because it names either that run's plan or no plan at all.
func refersToRun(o wire.Operation, run *ft.Run) bool {
	return o.Target == "" || o.Target == run.Plan.ID
}

// coversCancel reports whether an earlier cancellation already does everything that a new one with these arguments would do.
func coversCancel(earlier ft.Cancel, abort bool, endedDrain string) bool {
	coversAllMoves := earlier.SparesFrom == 0
	coversAbort := earlier.Abort || !abort
	coversDrains := earlier.Undrain == "" || endedDrain != ""
	return coversAllMoves && coversAbort && coversDrains
}

// endPlan cancels a run that has ended incomplete, so that no follow-up plan is made for it.
func (l *Controller) endPlan(ctx context.Context, o wire.Operation, run *ft.Run, endedDrain string) (wire.OperationResponse, error) {
	err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryCancel, RunName: run.Name(), Target: endedDrain, AuditInfo: auditInfo(o)})
	if latest := l.Voter.Ledger().Run; err != nil && latest != nil && latest.Name() != run.Name() {
		o.Target = ""
		return l.cancel(ctx, o, endedDrain) // The follow-up plan has started in the meantime, so cancel that one.
	}
	if err != nil {
		return wire.OperationResponse{}, loop.WriteFault(err, "the plan is cancelled")
	}
	return wire.OperationResponse{Changed: true, Target: run.Plan.ID, Text: fmt.Sprintf("plan %s has already ended: no follow-up plan will be created", run.Plan.ID)}, nil
}

// notRunning answers a request to cancel a plan that is not running. The request succeeds without a change, unless the plan is
// unknown.
func notRunning(committed ledger.Ledger, id string) (wire.OperationResponse, error) {
	resp := wire.OperationResponse{Target: id, Text: "no plan is running"}
	run := committed.Run
	switch {
	case id == "":
	case run != nil && run.Plan.ID == id && run.Outcome != ft.RunRunning:
		resp.Text = fmt.Sprintf("plan %s has already ended: %v", id, run.Outcome)
	case committed.Stored(id) != nil, slices.ContainsFunc(committed.History, func(s ft.RunSummary) bool { return s.Plan == id }):
		resp.Text = fmt.Sprintf("plan %s is not running", id)
	default:
		return wire.OperationResponse{}, unknownPlan(id)
	}
	return resp, nil
}
