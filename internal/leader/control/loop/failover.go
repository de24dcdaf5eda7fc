package loop

import (
	"cmp"
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/switchover"
)

// This file handles an operator's requests to make a secondary (a replica or standby) take over from its primary. There are
// three kinds. A failover replaces a primary that is lost. A switchover moves a healthy guest to its replica's host. A drill
// pauses a healthy primary to test the failover. The last two are called planned, and must not lose a write.
//
// The request is only assessed here and committed to the ledger, the replicated cluster state. The leader's steps then execute
// it. FailoverRecord.FailoverInProgress means that a failover of any kind is under way.

// TargetReportLags reports whether a switchover or drill of a protected pair would be refused only because a report has not arrived
// yet. The guest's host learns of a new or restarted replica a moment before the replica's host confirms it.
func (c *Core) TargetReportLags(r wire.FailoverRequest) bool {
	judgement, err := c.JudgeIn(c.ViewOf(r.Pair), r.Pair, r.To)
	if err != nil || judgement.Status.Record.FailoverInProgress() {
		return false
	}
	if protection := judgement.Status.Protection; protection == nil || protection.State != ft.ProtectionProtected {
		return false
	}
	_, err = c.plannedFailover(judgement, r.Switch)
	return ft.CauseOf(err) == ft.CauseCatchingUp
}

// Judgement is the leader's assessment, at one moment, of whether a pair can be failed over.
type Judgement struct {
	View     ft.View
	Verdict  assess.Verdict
	Status   wire.FailoverView // Status is the assessment in the form that operators get.
	outdated ft.Failover       // outdated is the failover to the outdated replica that Status.Outdated describes.
}

// Judge assesses a failover of a pair to its best secondary, from what this leader currently knows.
func (c *Core) Judge(pair string) (Judgement, error) { return c.JudgeTo(pair, "") }

// JudgeTo assesses a failover of a pair to its secondary on the host to. If to is empty, it chooses the best secondary.
func (c *Core) JudgeTo(pair string, to ft.HostID) (Judgement, error) {
	return c.JudgeIn(c.buildView(), pair, to)
}

// JudgeIn is JudgeTo for a given view. If that is partial, the judgement must not be passed to BeginFailover.
func (c *Core) JudgeIn(view ft.View, pair string, to ft.HostID) (judgement Judgement, err error) {
	judgement.View = view
	v := &judgement.View
	deleted := v.DeletedPair(pair) != nil
	if ft.PairByName(v.Snapshot.Pairs, pair) == nil && !deleted {
		return judgement, lookup.NoPair(v, pair)
	}
	state := c.StateWith(c.o.Raft.Ledger())
	verdict := assess.JudgeTo(c.o.Now(), state, v, pair, to)
	record := state.Ledger.FailoverRecord(pair)
	judgement.Verdict = verdict
	judgement.Status = wire.FailoverView{
		Pair:              pair,
		Mode:              failoverModeNames[state.Settings.Failover.Mode],
		Record:            record,
		LosslessAdvice:    verdict.LosslessAdvice.String(),
		To:                verdict.Failover.To,
		UnsafeReason:      verdict.WhyUnsafe().String(),
		UnsafeIsTemporary: verdict.BecomesSafe,
		ForceReason:       verdict.ForceReason.String(),
		ReasonCodes:       ft.FirstReason(verdict.WhyUnsafe(), verdict.ForceReason).Codes(),
		CheckFirst:        verdict.CheckAdvice.String(),
		SideEffects:       verdict.Changes.String(),
		PrimaryIsServing:  verdict.Alive,
		Trouble:           state.Trouble(record).String(),
		TroubleCodes:      state.Trouble(record).Codes(),
	}
	if protected := v.ProtectedPair(pair); protected != nil || deleted {
		judgement.Status.Protection = &cmp.Or(protected, &ft.PairView{}).Protection
		judgement.Status.Outdated, judgement.outdated = assess.JudgeOutdated(c.o.Now(), state, v, pair)
	}
	return judgement, nil
}

// BeginFailover commits an operator's failover, drill or switchover to the ledger, and later steps execute it. An unsafe
// failover is refused even with --force, because the guest could then run twice. The ledger also refuses the entry if anything
// has been decided about the pair since the judgement j.
func (c *Core) BeginFailover(ctx context.Context, judgement Judgement, r wire.FailoverRequest) (err error) {
	failover := judgement.Verdict.Failover
	planned := r.Drill || r.Switch
	if planned {
		failover, err = c.plannedFailover(judgement, r.Switch)
	} else {
		err = judgement.Status.Refusal(judgement.View.Snapshot.Called(r.Pair), r)
	}
	if err != nil {
		return err
	}
	failover.Prefer = r.Switch && r.Prefer
	// Record the risk, if any, that the operator has accepted with --force.
	if !failover.Off {
		failover.Detail = judgement.Verdict.ForceReason.String()
	}
	if !planned && judgement.Status.UsesOutdated(r) {
		failover = judgement.outdated
		failover.Detail = judgement.Status.Outdated.LossDescription
		r.Reason = ft.JoinReasons("; ", ft.Verbatim(r.Reason), ft.Verbatim(failover.Detail)).String()
	}
	switch err := c.Write(ctx, ledger.Entry{Kind: ledger.EntryFailover, AuditInfo: ft.AuditInfo{By: r.By, Reason: r.Reason}, Failover: &failover}); {
	case errors.Is(err, ledger.ErrSuperseded):
		c.log.Info().Err(err).Str("pair", r.Pair).Msg("the failover was refused")
		return reasons.FailoverSuperseded.With().Fault(ft.FaultRefused).WithCause(ft.CauseCatchingUp)
	case err != nil:
		return WriteFault(err, "the failover has begun")
	}
	level, what := c.log.Warn, "failover started"
	if failover.Switch {
		level, what = c.log.Info, "switchover started"
	}
	level().Str("pair", r.Pair).Str("from", string(failover.From)).Str("to", string(failover.To)).Str("by", r.By).Bool("drill", planned).Msg(what)
	return nil
}

// plannedFailover returns the switchover or drill that a judgement allows, or the reason why it is refused.
func (c *Core) plannedFailover(judgement Judgement, isSwitchover bool) (ft.Failover, error) {
	pair := judgement.Status.Pair
	if ft.PairByName(judgement.View.Snapshot.Pairs, pair) == nil {
		return judgement.Verdict.Failover, lookup.NoPair(&judgement.View, pair)
	}
	return switchover.PlannedFailover(new(c.o.Raft.Ledger()), &judgement.View, pair, judgement.Verdict, isSwitchover)
}

// failoverModeNames has the value of the setting failover.mode for each mode.
var failoverModeNames = map[leader.FailoverMode]string{leader.FailoverOff: "off", leader.FailoverConfirm: "confirm", leader.FailoverAuto: "auto"}
