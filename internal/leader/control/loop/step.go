package loop

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/view"
)

// This file is the leader's cycle. Each step builds a view (the picture of the cluster from the hosts' reports), passes it with
// the ledger (the state that Raft replicates) to the pure function decide.Step, and executes the actions that it returns. An
// action is an entry to commit to the ledger, or a request to a host. The functions after execute each send one kind of
// request. Their results reach a later step through the hosts' reports or through c.replies.

const (
	// promoteTimeout limits a request to promote a secondary. A promotion takes a few tenths of a second, after the wait for
	// the old primary's lease to expire. After a timeout, the leader sends the request again.
	promoteTimeout = 10 * time.Second
	// pauseTimeout limits a request to pause a primary.
	pauseTimeout = 15 * time.Second
)

// Step runs one step of the leader if one is due: it builds a view, calls decide.Step, and executes the resulting actions.
// ledgerChanged is true if the ledger has changed since the last call. The caller should not call Step again before the
// returned time.
func (c *Core) Step(ctx context.Context, ledgerChanged bool) (notBefore time.Time) {
	c.beginFences(ctx)
	committed := c.o.Raft.Ledger()
	c.mu.Lock()
	confirmed := c.lossConfirmed
	urgent := c.hasUrgentNews
	hasJustLostHost := c.o.Now().Sub(c.members.lastLossAt) < leader.LookCloselyFor
	c.lossConfirmed = false
	c.hasUrgentNews = false
	c.mu.Unlock()
	// Building a view takes time in proportion to the hosts and pairs, and reports arrive constantly. So unless there is news
	// or work under way, steps run only at intervals.
	hasNews := ledgerChanged || urgent || confirmed
	interval := leader.LookEvery
	hasPendingWork := len(c.state.Probing)+len(c.state.StartSlots) > 0 || c.state.HasPendingRepairs() || c.state.HasPendingFailbacks()
	if hasPendingWork || hasJustLostHost {
		interval = leader.StepEvery
	}
	if !hasNews && !hasWorkUnderWay(committed) && c.o.Now().Sub(c.lastStepAt) < interval {
		return time.Time{}
	}
	c.lastStepAt = c.o.Now()
	if confirmed {
		c.state = c.state.Confirmed()
	}
	in := c.Inputs()
	v := view.Build(in)
	// If this leader has a majority but cannot be reached for requests, another voter should lead.
	if !v.StepDownReason.IsZero() {
		c.o.GiveWay(v.StepDownReason.String())
	}
	c.mu.Lock()
	c.state.Ledger = committed
	c.state.Settings = c.o.Settings()
	c.state.Replies = c.replies
	c.state.Probes = c.probes
	c.state.AwaitsArchives = c.mustAskArchives(&committed)
	c.mu.Unlock()
	next, actions := c.o.Decide(c.o.Now(), c.state, v)
	c.mu.Lock()
	c.newest = next
	c.hasStepped = true
	c.brakeReason = ""
	if next.Brake != nil {
		c.brakeReason = next.Brake.Text.String()
	}
	c.mu.Unlock()
	if !c.execute(ctx, actions) {
		next = c.state.Interrupted(next)
	}
	c.state = next
	return in.Now.Add(view.Pace(in.Reports))
}

// hasWorkUnderWay reports whether the ledger has work that is waiting for the next report: a running plan, a failover (during which
// the guest is paused), or a fence (which must be aborted if the host responds again).
func hasWorkUnderWay(l ledger.Ledger) bool {
	if l.Run != nil && l.Run.Outcome == ft.RunRunning {
		return true
	}
	for i := range l.FailoverRecords { // This runs for every report, and slices.ContainsFunc would copy each record.
		if l.FailoverRecords[i].FailoverInProgress() {
			return true
		}
	}
	return slices.ContainsFunc(l.Controls.SwitchOffs, func(o ft.SwitchOff) bool { return o.Running })
}

// execute executes a step's actions in order, and reports whether it has executed all of them. It stops at the first entry that
// fails to commit. No request is therefore sent before its intent is in the ledger, where the next leader would find it.
// Requests run in the background, so that one host that hangs does not delay the others.
func (c *Core) execute(ctx context.Context, actions []leader.Action) bool {
	toFence := map[ft.HostID]int{} // the number of the attempt, by host
	for _, a := range actions {
		switch {
		case a.Propose != nil:
			if !c.commit(ctx, *a.Propose) {
				return false
			}
		case a.SwitchOff != nil:
			toFence[a.SwitchOff.Host] = a.SwitchOff.Attempt
		case a.Order != nil:
			c.o.Go(ctx, func(ctx context.Context) { c.sendOrder(ctx, *a.Order) })
		case a.Abort != nil:
			c.o.Go(ctx, func(ctx context.Context) { c.abortOrder(ctx, *a.Abort) })
		case a.Promote != nil:
			c.o.Go(ctx, func(ctx context.Context) { c.promote(ctx, *a.Promote) })
		case a.Withdraw != nil:
			c.o.Go(ctx, func(ctx context.Context) { c.withdraw(ctx, *a.Withdraw) })
		case a.Pause != nil:
			c.o.Go(ctx, func(ctx context.Context) { c.pausePrimary(ctx, *a.Pause) })
		case a.Probe != "":
			c.o.Go(ctx, func(ctx context.Context) { c.probe(ctx, a.Probe) })
		case a.Verify != nil:
			c.o.Go(ctx, func(ctx context.Context) { c.verify(ctx, *a.Verify) })
		case a.Ungroup != nil:
			c.o.Go(ctx, func(ctx context.Context) { c.ungroup(ctx, *a.Ungroup) })
		case a.Drop != nil:
			c.o.Go(ctx, func(ctx context.Context) { c.dropReplica(ctx, *a.Drop) })
		case a.Unset != nil:
			c.o.Go(ctx, func(ctx context.Context) { c.removeMetadata(ctx, *a.Unset) })
		case a.Restore != nil:
			c.o.Go(ctx, func(ctx context.Context) { c.restoreMetadata(ctx, *a.Restore) })
		}
	}
	c.syncAutoFences(toFence)
	return true
}

// commit writes an entry of a step to the ledger, and reports whether the step may continue. An entry that the ledger's version
// does not support is skipped.
func (c *Core) commit(ctx context.Context, e ledger.Entry) bool {
	if err := c.mayWrite(e); err != nil {
		c.log.Debug().Err(err).Stringer("entry", e.Kind).Msg("not written")
		return true // Nothing else in a step depends on such an entry.
	}
	if err := c.propose(ctx, e); err != nil {
		c.log.Warn().Err(err).Stringer("entry", e.Kind).Int("move", e.Move).Msg("not committed")
		return false
	}
	c.logEntry(e)
	c.o.Committed(e, c.state.Ledger.Run)
	return true
}

// probe checks whether a host's kernel still answers, and stores the result for the next step.
func (c *Core) probe(ctx context.Context, h ft.HostID) {
	at := c.o.Now()
	silent, err := c.o.Silent(ctx, h)
	if err != nil {
		c.log.Debug().Err(err).Str("host", string(h)).Msg("host not probed")
		return
	}
	defer c.o.Wake()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probes = c.probes.With(h, at, silent)
	c.hasUrgentNews = c.hasUrgentNews || silent
}

// promote tells a secondary's host to promote it. Success is not recorded here, because the host's report shows whether the
// guest serves. Refusals and errors are stored for the next step.
func (c *Core) promote(ctx context.Context, target leader.InstanceRequest) {
	ctx, cancel := clock.WithTimeout(ctx, promoteTimeout+target.Request.Quiet)
	defer cancel()
	defer c.o.Wake()
	err := c.o.Agents.Promote(ctx, target.At, target.Request)
	if err == nil {
		return
	}
	c.log.Warn().Err(err).Str("pair", target.Request.Pair).Str("host", string(target.At)).Msg("promotion not accepted")
	refusal, refused := errors.AsType[*ft.Refusal](err)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case refused && (refusal.EndsFailover() || refusal.Code == ft.RefusedVersion):
		c.replies = c.replies.Refused(target, refusal)
	case refused && refusal.Code == ft.RefusedStaleTerm:
		// This leader has been deposed, which says nothing about the secondary.
	case target.Request.Promotion == nil:
		c.replies = c.replies.Failed(target, err)
	}
}

// withdraw asks the target of a failover to withdraw from it, and stores the answer for the next step. A successful withdrawal
// is stored as a refusal of the promotion.
func (c *Core) withdraw(ctx context.Context, target leader.InstanceRequest) {
	ctx, cancel := clock.WithTimeout(ctx, promoteTimeout)
	defer cancel()
	defer c.o.Wake()
	err := c.o.Agents.Withdraw(ctx, target.At, target.Request)
	refusal, refused := errors.AsType[*ft.Refusal](err)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.replies = c.replies.Refused(target, &ft.Refusal{Code: ft.RefusedWithdrawn})
	case refused && refusal.EndsFailover():
		c.replies = c.replies.Refused(target, refusal)
	// This leader has been deposed, which says nothing about the target.
	case refused && refusal.Code == ft.RefusedStaleTerm:
	case refused:
		c.replies = c.replies.Stays(target, refusal.Detail)
	default:
		c.replies = c.replies.Failed(target, err)
	}
}

// pausePrimary tells a primary's host to pause the guest for a drill, or to switch it over. The host's reports show when the
// guest is paused or has left. A refusal that ends the drill or switchover is stored for the next step.
func (c *Core) pausePrimary(ctx context.Context, source leader.InstanceRequest) {
	ctx, cancel := clock.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	defer c.o.Wake()
	err := c.o.Agents.Pause(ctx, source.At, source.Request)
	if err == nil {
		return
	}
	c.log.Warn().Err(err).Str("pair", source.Request.Pair).Str("host", string(source.At)).Msg("the guest's host has not accepted the request to pause it or switch it over")
	refusal, refused := errors.AsType[*ft.Refusal](err)
	if !refused {
		return
	}
	// Only a switchover names a destination.
	switchoverRefused := source.Request.To != "" && refusal.Code != ft.RefusedStaleTerm
	if switchoverRefused || refusal.Code == ft.RefusedMember {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.replies = c.replies.Refused(source, refusal)
	}
}

// sendOrder sends an order to the host that executes it. The result arrives with that host's report, even if the answer to this
// request is lost.
func (c *Core) sendOrder(ctx context.Context, o ft.Order) {
	ctx, cancel := clock.WithTimeout(ctx, leader.OrderTimeout)
	defer cancel()
	if _, err := c.o.Agents.Order(ctx, o); err != nil {
		c.log.Warn().Err(err).Str("order", o.ID).Str("host", string(o.ExecutingHost())).Msg("order not accepted")
	}
	c.o.Wake()
}

// abortOrder tells a host to abort an order. The host's report shows whether it did.
func (c *Core) abortOrder(ctx context.Context, a leader.Abort) {
	ctx, cancel := clock.WithTimeout(ctx, leader.OrderTimeout)
	defer cancel()
	if _, err := c.o.Agents.Abort(ctx, a.Source, a.Order); err != nil {
		c.log.Warn().Err(err).Str("order", a.Order.ID).Str("source", string(a.Source)).Msg("abort not accepted")
	}
	c.o.Wake()
}

// dropReplica tells a host to remove a replica. The host's report shows whether that has worked.
func (c *Core) dropReplica(ctx context.Context, removal leader.InstanceRequest) {
	ctx, cancel := clock.WithTimeout(ctx, records.UnsetTimeout)
	defer cancel()
	if err := c.o.Agents.Drop(ctx, removal.At, removal.Request); err != nil {
		c.log.Warn().Err(err).Str("pair", removal.Request.Pair).Str("host", string(removal.At)).Msg("a stale replica was not removed: trying again later")
	}
}

// restoreMetadata writes the pair metadata back into a protected guest that has lost them. The host's report shows whether that has
// worked.
func (c *Core) restoreMetadata(ctx context.Context, m leader.Restore) {
	err := c.SetPair(ctx, m.Guest, &m.Metadata)
	c.log.Warn().Err(err).Str("pair", m.Metadata.Name).Str("host", string(m.Guest.Host)).Msg("a protected guest has lost its metadata: rewriting it")
}

// removeMetadata removes the pair metadata from a guest that is no longer protected. The host's report shows whether that has worked.
func (c *Core) removeMetadata(ctx context.Context, guest ft.Instance) {
	if err := c.SetPair(ctx, guest, nil); err != nil {
		c.log.Warn().Err(err).Msg("a guest that is no longer protected still has its metadata: trying again")
	}
}

// SetPair writes a guest's pair metadata. If m is nil, it removes them.
func (c *Core) SetPair(ctx context.Context, instance ft.Instance, m *ft.PairMetadata) error {
	if err := api.StopDryRun(ctx); err != nil {
		return err
	}
	limit := MetadataTimeout
	if m == nil {
		limit = records.UnsetTimeout
	}
	ctx, cancel := clock.WithTimeout(ctx, limit)
	defer cancel()
	if err := c.o.Agents.SetPair(ctx, instance.Host, instance.Domain, m); err != nil {
		return fmt.Errorf("guest %s on %s: %w", instance.Domain, instance.Host, err)
	}
	return nil
}

// MetadataTimeout limits a request that reads or writes one guest's metadata.
const MetadataTimeout = 5 * time.Second
