package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/restores"
	"ftagent/internal/leader/stale"
	"ftagent/internal/planner"
)

// Ending a guest's protection is a single decision in the ledger (the replicated cluster state), which decide.Step then
// executes under any leader: the pair metadata are removed from the guest's libvirt domain, and its replicas are deleted. The
// request makes the first attempt itself, so that it can tell the operator how far the hosts have got. A pair is a protected
// guest together with its replicas.

// finishUnprotectTimeout limits Unprotect's own attempt to remove the metadata and the replicas, because ftctl waits only 10 s for an
// answer. After the timeout, the hosts still complete what they have started.
const finishUnprotectTimeout = 6 * time.Second

// Unprotect ends the protection of a mirrored or COLO guest. It needs no plan, so a pause or an unsettled view does not delay
// it. If r.UUID is set, the decision has already been made, and Unprotect only tries again to finish the removal.
func (b API) Unprotect(ctx context.Context, r wire.UnprotectRequest) (wire.Unprotected, error) {
	l, err := b.leading()
	if err != nil {
		return wire.Unprotected{}, err
	}
	v := l.View()
	if r.UUID == "" {
		if err := l.checkUnprotect(&v, r.Pair); err != nil {
			return wire.Unprotected{}, err
		}
	}
	resp := l.describeUnprotected(&v, r)
	resp.Run = unprotectAsRun(&v, r)
	resp.Orders = []ft.OrderStatus{}
	if api.IsDryRun(ctx) {
		_, err := records.Unprotect(time.Now(), new(l.Voter.Ledger()), &v, r.Pair)
		return resp, err
	}
	if r.UUID == "" {
		if err := l.exemptFromRules(ctx, resp.UUID); err != nil {
			return wire.Unprotected{}, err
		}
		if err := l.endProtection(ctx, &v, r.Pair); err != nil {
			return wire.Unprotected{}, err
		}
		l.log.Info().Str("pair", r.Pair).Str("by", r.By).Msg("removal of the protection requested")
		l.recordCommand(ctx, r.By, ft.Event{Pair: r.Pair, Text: "the protection of " + v.Snapshot.Called(r.Pair) + " is ended"})
	}
	ctx, cancel := context.WithTimeout(ctx, finishUnprotectTimeout)
	defer cancel()
	if err := l.finishUnprotect(ctx, resp); err != nil && ctx.Err() != nil {
		resp.Unfinished = reasons.UnprotectUnanswered.With().String()
	} else if err != nil {
		resp.Unfinished = err.Error()
	}
	return resp, nil
}

// checkUnprotect returns an error if the view shows that a pair's protection cannot be ended. records.Unprotect makes further
// checks on the guest's ownership record.
func (l *Controller) checkUnprotect(v *ft.View, name string) error {
	if err := checkNotLastCopy(v, name); err != nil {
		return err
	}
	switch p := ft.PairByName(v.Snapshot.Pairs, name); {
	case p == nil && l.protectionHasEnded(name): // Another operator has just ended it.
		return nil
	case p == nil:
		return lookup.NoPair(v, name)
	case !p.Mechanism.IsMirroredOrCOLO():
		return reasons.KindNotUnprotectable.With(name, p.Mechanism).Fault(ft.FaultInput)
	case p.Conflict != "":
		return reasons.UnprotectInConflict.With(p.Called(), p.Conflict).Fault(ft.FaultInput)
	}
	return l.checkNoRollback(v, name)
}

// checkNoRollback returns an error if a rollback of a pair's guest is in progress.
func (l *Controller) checkNoRollback(v *ft.View, pair string) error {
	record := l.FailoverRecord(pair)
	return restores.CheckNoRollback(v, record.Host, record.UUID)
}

// describeUnprotected returns the part of the response that identifies the guest and its primary host.
func (l *Controller) describeUnprotected(v *ft.View, r wire.UnprotectRequest) wire.Unprotected {
	resp := wire.Unprotected{Pair: r.Pair, UUID: r.UUID}
	if protected := v.ProtectedPair(r.Pair); resp.UUID == "" && protected != nil {
		resp.UUID = protected.UUID
	}
	if resp.UUID == "" {
		resp.UUID = l.FailoverRecord(r.Pair).UUID
	}
	resp.Host = reported.OwnershipOf(new(l.Voter.Ledger()), v, resp.UUID, r.Pair).PrimaryHost
	resp.HostAway = resp.Host != "" && isOffline(v, resp.Host)
	return resp
}

// isOffline reports whether a host is unknown or not alive.
func isOffline(v *ft.View, at ft.HostID) bool {
	host := v.Host(at)
	return host == nil || host.State != ft.StateAlive
}

// finishUnprotect tells the host of a guest whose protection has ended to remove the pair metadata, and then has the replicas
// on live hosts removed. It returns an error only if the guest's host is online and has not finished. The leader's steps do
// whatever remains.
func (l *Controller) finishUnprotect(ctx context.Context, target wire.Unprotected) error {
	v := l.View()
	committed := l.Voter.Ledger()
	record := reported.OwnershipOf(&committed, &v, target.UUID, target.Pair)
	if record.Spec.Protected || isOffline(&v, record.PrimaryHost) { // An operator may have protected the guest again in the meantime.
		return nil
	}
	if !v.Host(record.PrimaryHost).Known {
		return reasons.UnprotectAwaitsReport.With()
	}
	guest := lookup.GuestOn(&v, record.PrimaryHost, target.UUID)
	if guest == nil || guest.IsReplica() {
		return nil
	}
	primary := ft.Instance{Domain: guest.Name, Host: record.PrimaryHost}
	if err := l.SetPair(ctx, primary, nil); err != nil {
		return err
	}
	removals := slices.DeleteFunc(stale.Removals(&committed, &v, target.UUID), func(h leader.InstanceRequest) bool { return isOffline(&v, h.At) })
	if err := l.removeCopies(ctx, removals...); err != nil {
		l.log.Warn().Err(err).Str("pair", target.Pair).Msg("a replica was not removed: trying again later")
	}
	l.awaitUnset(ctx, target.Pair, []ft.Instance{primary})
	return nil
}

// unsetProtected implements UnsetPair for a mirrored or COLO guest.
func (l *Controller) unsetProtected(ctx context.Context, v *ft.View, pair string) error {
	if err := l.checkNoRollback(v, pair); err != nil {
		return err
	}
	target := l.describeUnprotected(v, wire.UnprotectRequest{Pair: pair})
	if l.FailoverRecord(pair).LastKnown.Protected() { // Otherwise "ftctl protect" is undoing a pair that got no replica, and the rules may still protect the guest.
		if err := l.exemptFromRules(ctx, target.UUID); err != nil {
			return err
		}
	}
	if err := l.endProtection(ctx, v, pair); err != nil {
		return err
	}
	if err := l.finishUnprotect(ctx, target); err != nil {
		return fmt.Errorf("%s is no longer protected, and the leader keeps trying to make it an ordinary guest: %w", pair, err)
	}
	return nil
}

// unprotectAsRun returns a made-up, finished run of a plan that ends the pair. Scripts read it from the output of "ftctl
// unprotect".
func unprotectAsRun(v *ft.View, r wire.UnprotectRequest) ft.Run {
	now := time.Now()
	run := ft.Run{By: r.By, Term: v.Leadership.Term, Pairs: []ft.Pair{}, Moves: []ft.MoveRun{}, Outcome: ft.RunDone, Started: now, Ended: now}
	var err error
	if run.Plan, err = planner.Plan(v.Snapshot.Shown(), planner.Options{Unprotect: r.Pair}); err != nil {
		run.Plan, _ = emptyPlan(v) // The guest is not running. If emptyPlan fails too, the plan is empty anyway.
	}
	for _, m := range run.Plan.Moves {
		run.Pairs = append(run.Pairs, *ft.PairByName(v.Snapshot.Pairs, m.Pair))
		run.Moves = append(run.Moves, ft.MoveRun{Move: m.ID, Phase: ft.MoveDone, Attempt: 1, Term: run.Term, Started: now, Ended: now})
	}
	return run
}

// emptyPlan returns a valid plan without moves.
func emptyPlan(v *ft.View) (ft.Plan, error) {
	return planner.Plan(v.Snapshot, planner.Options{Approach: v.Snapshot.Policy.Approach, Protect: planner.ProtectOptions{Only: true, Pairs: []string{}}})
}

// isOffOnPrimaryHost reports whether a mirrored guest was shut off on purpose, on a host that is reachable and has the guest's
// newest data.
func (l *Controller) isOffOnPrimaryHost(v *ft.View, pair string) bool {
	if ft.PairByName(v.Snapshot.Pairs, pair) == nil {
		return false
	}
	_, g, err := assess.PrimaryHost(time.Now(), l.StateWith(l.Voter.Ledger()), v, pair, wire.PowerStart)
	return err == nil && !g.State.Active() && g.Stop().Intentional()
}
