package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/consensus"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// Write writes an entry that is not part of a step to the ledger, with the time and our term. A dry run ends here.
func (c *Core) Write(ctx context.Context, e ledger.Entry) error {
	c.mu.Lock()
	e.Term = c.term
	c.mu.Unlock()
	e.Leader, e.At = c.o.Host, c.o.Now().Truncate(time.Millisecond)
	e.Reason = text.Line(e.Reason)
	if err := cmp.Or(c.mayWrite(e), api.StopDryRun(ctx)); err != nil {
		return err
	}
	if err := c.propose(ctx, e); err != nil {
		if why := c.o.DiskFull(); why != "" {
			return &fullError{err, why}
		}
		return err
	}
	c.o.Wake()
	return nil
}

// writeAll writes entries in their order, and stops at the first error.
func (c *Core) writeAll(ctx context.Context, entries []ledger.Entry) error {
	for _, e := range entries {
		if err := c.Write(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

// unwritten explains what an error of Write means for the operator: that nothing was changed, or that the result is not
// known yet.
func unwritten(err error, what string) error {
	full := new(fullError)
	switch {
	case errors.As(err, &full):
		return &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("%s; it is not known whether %s", full.why, what), Hint: "when there is room, see ftctl status"}
	case errors.Is(err, consensus.ErrUnknown):
		return &ft.Fault{
			Code: ft.FaultUnavailable, Text: fmt.Sprintf("there is no majority of voters: it is not known whether %s", what),
			Hint: "when there is a leader again, see ftctl status",
		}
	case errors.Is(err, consensus.ErrNotLeader), errors.Is(err, ledger.ErrStaleTerm):
		return &ft.Fault{Code: ft.FaultUnavailable, Text: "this host does not lead any more: nothing was changed", Hint: "try again", NotApplied: true}
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("the ledger did not answer in time: it is not known whether %s", what), Hint: "see ftctl status"}
	}
	return err
}

// fullError is an error of the ledger caused by a full disk.
type fullError struct {
	error
	why string
}

func (e *fullError) Unwrap() error { return e.error }

func (e *fullError) Error() string { return e.why + ": " + e.error.Error() }

func (c *Core) propose(ctx context.Context, e ledger.Entry) error {
	ctx, cancel := clock.WithTimeout(ctx, leader.ProposeTimeout)
	defer cancel()
	e.Applies = ft.LedgerNewest
	return c.o.Raft.Propose(ctx, c.alikeForAll(e))
}

func (c *Core) logEntry(e ledger.Entry) {
	ev := c.log.Info().Str("run", e.Of).Uint64("term", uint64(e.Term))
	switch e.Kind {
	case ledger.EntryIntent:
		ev.Int("move", e.Move).Msg("move starts")
	case ledger.EntryResult:
		ev.Int("move", e.Move).Stringer("phase", e.Phase).Str("code", e.Code).Str("detail", e.Detail).Msg("move ended")
	case ledger.EntryEnd:
		ev.Stringer("outcome", e.Outcome).Msg("plan ended")
	case ledger.EntryRun:
		ev.Str("plan", e.Run.Plan.ID).Str("follows", e.Run.Follows).Int("round", e.Run.Round).Int("moves", len(e.Run.Plan.Moves)).Msg("plan starts") // or joins the run
	case ledger.EntryResume:
		ev.Msg("pause is over")
	case ledger.EntryObserved:
		c.log.Debug().Int("pairs", len(e.Pairs)).Msg("statuses noted")
	case ledger.EntryFailover, ledger.EntryCommit, ledger.EntryFailoverResult, ledger.EntryOffer:
		level, what := c.log.Warn, "failover"
		if e.Failover.Switch && e.Failover.Phase != ft.FailoverFailed {
			level, what = c.log.Info, "switchover"
		}
		level().Str("pair", e.Failover.Pair).Str("from", string(e.Failover.From)).Str("to", string(e.Failover.To)).
			Stringer("phase", e.Failover.Phase).Str("detail", e.Failover.Detail).Stringer("entry", e.Kind).Msg(what)
	case ledger.EntryHostBack:
		ev.Str("host", e.Target).Str("detail", e.Detail).Msg("a host that was forgotten or switched off is back")
	case ledger.EntryFence, ledger.EntryFenceResult:
		c.log.Warn().Str("host", e.Target).Int("attempt", e.Attempt).Str("reason", e.Reason).Str("detail", e.Detail).Bool("given_up", e.Abort).Msg("the leader switches off a host automatically")
	case ledger.EntryServe, ledger.EntryStandalone, ledger.EntryForget, ledger.EntryForgetHost, ledger.EntryLedger, ledger.EntryMaintain, ledger.EntryNotified, ledger.EntryVoters:
	case ledger.EntryUnset, ledger.EntryCancel, ledger.EntryPlan, ledger.EntryPause, ledger.EntryCordon, ledger.EntryUncordon, ledger.EntryDrain, ledger.EntryUndrain:
	}
}
