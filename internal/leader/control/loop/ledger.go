package loop

import (
	"cmp"
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/consensus"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
)

// This file writes entries to the ledger, the cluster state that the voters replicate with Raft, and explains failed writes to
// operators. Entries come either from a step of the leader's loop (see step.go) or, through Write, from anywhere else.

// Write commits an entry that is not part of a step, such as an operator's request. It adds the time, the leader and the term
// to the entry. In a dry run, it returns the error of api.StopDryRun instead of writing.
func (c *Core) Write(ctx context.Context, e ledger.Entry) error {
	c.mu.Lock()
	e.Term = c.term
	c.mu.Unlock()
	e.Leader = c.o.Host
	e.At = c.o.Now().Truncate(time.Millisecond)
	e.Reason = text.Line(e.Reason)
	if err := cmp.Or(c.mayWrite(e), api.StopDryRun(ctx)); err != nil {
		return err
	}
	if err := c.propose(ctx, e); err != nil {
		if why := c.o.DiskFull(); why != "" {
			return &diskFullError{err, why}
		}
		return err
	}
	c.o.Wake()
	return nil
}

// WriteAll writes entries in order, and stops at the first error.
func (c *Core) WriteAll(ctx context.Context, entries []ledger.Entry) error {
	for _, e := range entries {
		if err := c.Write(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

// WriteFault turns an error of Write into a fault for the operator, which says either that nothing was changed or that the
// result is unknown. The argument effect completes the sentence "it is not known whether ...". Other errors, and nil, are
// returned unchanged.
func WriteFault(err error, effect string) error {
	full := new(diskFullError)
	switch {
	case errors.As(err, &full):
		return reasons.WriteOnFullDisk.With(full.reason, effect).Fault(ft.FaultUnavailable)
	case errors.Is(err, consensus.ErrUnknown):
		return reasons.WriteWithoutMajority.With(effect).Fault(ft.FaultUnavailable)
	case errors.Is(err, consensus.ErrNotLeader), errors.Is(err, ledger.ErrStaleTerm):
		return reasons.WriteAfterLeadership.With().Fault(ft.FaultUnavailable).Unapplied()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return reasons.WriteTimedOut.With(effect).Fault(ft.FaultUnavailable)
	}
	return err
}

// diskFullError is a failure to write to the ledger while this host's disk is full.
type diskFullError struct {
	error
	reason string
}

func (e *diskFullError) Unwrap() error { return e.error }

func (e *diskFullError) Error() string { return e.reason + ": " + e.error.Error() }

// propose submits an entry to Raft, and waits until it is committed.
func (c *Core) propose(ctx context.Context, e ledger.Entry) error {
	ctx, cancel := clock.WithTimeout(ctx, leader.ProposeTimeout)
	defer cancel()
	e.Applies = ft.LedgerNewest
	e.Release = c.o.Settings().Release
	return c.o.Raft.Propose(ctx, e)
}

// logEntry logs an entry that a step has committed.
func (c *Core) logEntry(e ledger.Entry) {
	ev := c.log.Info().Str("run", e.RunName).Uint64("term", uint64(e.Term))
	switch e.Kind {
	case ledger.EntryIntent:
		ev.Int("move", e.Move).Msg("move started")
	case ledger.EntryResult:
		ev.Int("move", e.Move).Stringer("phase", e.Phase).Str("code", e.Code).Str("detail", e.Detail).Msg("move ended")
	case ledger.EntryEnd:
		ev.Stringer("outcome", e.Outcome).Msg("plan ended")
	case ledger.EntryRun:
		// The entry may also add moves to a running plan.
		ev.Str("plan", e.Run.Plan.ID).Str("follows", e.Run.Follows).Int("round", e.Run.Round).Int("moves", len(e.Run.Plan.Moves)).Msg("plan started")
	case ledger.EntryResume:
		ev.Msg("pause ended")
	case ledger.EntryObserved:
		c.log.Debug().Int("pairs", len(e.Pairs)).Msg("statuses recorded")
	case ledger.EntryFailover, ledger.EntryCommit, ledger.EntryFailoverResult, ledger.EntryOffer:
		level, what := c.log.Warn, "failover"
		if e.Failover.Switch && e.Failover.Phase != ft.FailoverFailed {
			level, what = c.log.Info, "switchover"
		}
		level().Str("pair", e.Failover.Pair).Str("from", string(e.Failover.From)).Str("to", string(e.Failover.To)).
			Stringer("phase", e.Failover.Phase).Str("detail", e.Failover.Detail).Stringer("entry", e.Kind).Msg(what)
	case ledger.EntryHostBack:
		ev.Str("host", e.Target).Str("detail", e.Detail).Msg("a host that was forgotten or switched off is online again")
	case ledger.EntryFence, ledger.EntryFenceResult:
		c.log.Warn().Str("host", e.Target).Int("attempt", e.Attempt).Str("reason", e.Reason).Str("detail", e.Detail).Bool("given_up", e.Abort).Msg("the leader is switching off a host automatically")
	// These kinds of entry, and those of the next case, are not logged here.
	case ledger.EntryServe, ledger.EntryStandalone, ledger.EntryForget, ledger.EntryForgetHost, ledger.EntryLedger, ledger.EntryMaintain, ledger.EntryNotified, ledger.EntryVoters:
	case ledger.EntryUnset, ledger.EntryCancel, ledger.EntryPlan, ledger.EntryPause, ledger.EntryCordon, ledger.EntryUncordon, ledger.EntryDrain, ledger.EntryUndrain:
	}
}
