package control

import (
	"context"
	"errors"
	"strconv"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/moves"
	"ftagent/internal/leader/switchover"
	"ftagent/internal/planner"
)

// A plan is a list of moves, most of which create a replica or move it to another host. This file makes plans, stores them in
// the ledger (the replicated cluster state), and starts them. A run is the execution of a plan, and only one is active at a
// time. Plans are made only from a settled view: one in which the hosts have reported and the membership is stable.

// Propose makes a plan from the current view. A plan with moves is stored in the ledger, so that it can be applied under any
// leader. A dry run returns the same plan, but does not store it.
func (b API) Propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error) {
	l, err := b.leading()
	if err != nil {
		return ft.Plan{}, err
	}
	v := l.View()
	if err := checkSettled(&v); err != nil {
		return ft.Plan{}, err
	}
	if r.Migrate != nil {
		return l.checker.PlanNewProcess(ctx, &v, r)
	}
	if r.Leave != nil {
		return l.checker.PlanLeaving(ctx, &v, r)
	}
	for i, d := range r.Drain {
		if r.Drain[i], err = canonicalTarget(v.Snapshot, d); err != nil {
			return ft.Plan{}, lookup.BadInput("drain: %v", err)
		}
	}
	options, err := planner.OptionsOf(v.Snapshot.Policy, r)
	if err != nil {
		return ft.Plan{}, &ft.Fault{Code: ft.FaultInput, Text: err.Error()}
	}
	if err := checkNotLastCopy(&v, r.Unprotect); err != nil {
		return ft.Plan{}, err
	}
	if protected := v.ProtectedPair(r.Unprotect); protected != nil && protected.LostMetadata {
		return ft.Plan{}, reasons.UnprotectNeedsMetadata.With(protected.Protection.Why()).Fault(ft.FaultInput)
	}
	if l.isOffOnPrimaryHost(&v, r.Unprotect) { // No order can act on a guest that is shut off, so the plan is empty and UnsetPair does all the work.
		return emptyPlan(&v)
	}
	var plan ft.Plan
	// First plan without the hosts that have failed to take this guest's secondary, or that still have its old images.
	if r.Protect != nil && r.Protect.Host == "" {
		s := planner.AfterNewProcess(v.Snapshot, l.Voter.Ledger().Run, r.Protect.Pair)
		plan, err = planner.Plan(l.Newest().Avoiding(s, r.Protect.Pair), options)
	}
	// If there is no move yet, plan with all hosts. An avoided host may be the only one left, and an operator may have
	// deleted the images there.
	if err == nil && len(plan.Moves) == 0 {
		plan, err = planner.Plan(v.Snapshot, options)
	}
	if err != nil {
		return ft.Plan{}, &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseOf(err), Text: err.Error()}
	}
	return plan, l.checker.StorePlan(ctx, plan, v.Snapshot.Movable(), r)
}

// checkSettled returns an error if the view is not complete enough to make a plan.
func checkSettled(v *ft.View) error {
	if v.Unsettled.IsZero() {
		return nil
	}
	return reasons.PlanUnsettled.With(v.Unsettled).Fault(ft.FaultRefused).WithCause(ft.CauseUnsettled)
}

// Plans lists the stored plans that may be applied, and the runs of earlier plans.
func (b API) Plans(context.Context) (wire.PlanList, error) {
	if _, err := b.leading(); err != nil {
		return wire.PlanList{}, err
	}
	committed := b.Voter.Ledger()
	list := wire.PlanList{Stored: append([]ft.StoredPlan{}, committed.Plans...), History: committed.History}
	if committed.Run != nil {
		sum := committed.Run.Summary()
		list.Run = &sum
	}
	return list, nil
}

// Plan returns the plan with the given ID. It must be a stored plan, or the plan of the current or latest run.
func (b API) Plan(_ context.Context, id string) (ft.Plan, error) {
	if _, err := b.leading(); err != nil {
		return ft.Plan{}, err
	}
	committed := b.Voter.Ledger()
	if p := committed.Stored(id); p != nil {
		return p.Plan, nil
	}
	if run := committed.Run; run != nil && run.Plan.ID == id {
		return run.Plan, nil
	}
	return ft.Plan{}, unknownPlan(id)
}

func unknownPlan(id string) error {
	return reasons.UnknownPlan.With(strconv.Quote(id)).Fault(ft.FaultInput)
}

// Apply starts a run of a stored plan.
func (b API) Apply(ctx context.Context, id string, r wire.ApplyRequest) error {
	l, err := b.leading()
	if err != nil {
		return err
	}
	committed := b.Voter.Ledger()
	p := committed.Stored(id)
	if p == nil {
		return unknownPlan(id)
	}
	if err := l.mayStart(committed, *p); err != nil {
		return err
	}
	run := &ft.Run{Plan: p.Plan, Pairs: p.Pairs, By: r.By, Drain: p.Drain}
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryRun, AuditInfo: ft.AuditInfo{By: r.By}, Run: run}); err != nil {
		if errors.Is(err, ledger.ErrBusy) {
			return switchover.BusyFault(l.Voter.Ledger().Run)
		}
		return loop.WriteFault(err, "the plan starts")
	}
	l.log.Info().Str("plan", id).Str("by", r.By).Int("moves", len(p.Plan.Moves)).Msg("plan started")
	return nil
}

// mayStart returns an error if a plan must not start, because another plan is running, the cluster is paused, or the plan no
// longer fits the view.
func (l *Controller) mayStart(committed ledger.Ledger, p ft.StoredPlan) error {
	if run := committed.Run; run != nil && run.Outcome == ft.RunRunning {
		return switchover.BusyFault(run)
	}
	if why := pauseReason(committed, time.Now()); !why.IsZero() {
		return why.Fault(ft.FaultRefused)
	}
	v := l.View()
	return moves.CheckPlan(&v, p.Plan, p.Pairs)
}

// byWhom returns " by NAME" for use in a message, or an empty string if the name is empty.
func byWhom(by string) string {
	if by == "" {
		return ""
	}
	return " by " + by
}

// pauseReason says who has paused the cluster and until when. It returns no reason if the cluster is not paused.
func pauseReason(l ledger.Ledger, now time.Time) ft.Reason {
	if p := l.Controls.Pause; p != nil && !p.Over(now) {
		return reasons.RequestDuringPause.With(p)
	}
	return ft.Reason{}
}
