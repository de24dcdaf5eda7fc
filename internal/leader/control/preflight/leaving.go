package preflight

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/planner"
)

// This file plans the last stage of emptying a host for a maintenance. By then, a drain has moved the replicas away, and
// switchovers have moved the mirrored guests to their replicas' hosts. The remaining guests, called leavers, need an ordinary
// libvirt live migration.

// leavingMaxRefusals is how many destinations may refuse a guest before the plan gives up on moving it.
const leavingMaxRefusals = 3

// PlanLeaving plans the live migration of the remaining guests off some hosts, as for a maintenance. These are the guests that
// neither a drain nor a switchover moves. If the source or destination of a move objects to it, the plan is made again with
// another destination.
func (c *Checker) PlanLeaving(ctx context.Context, v *ft.View, r wire.PlanRequest) (ft.Plan, error) {
	for _, h := range r.Leave.Hosts {
		if v.Host(h) == nil {
			return ft.Plan{}, lookup.NoHost(v, h)
		}
	}
	guests := leavers(v, new(c.Voter.Ledger()), r.Leave.Hosts)
	for {
		plan, err := planner.Leave(v.Snapshot.Shown(), r.Leave.Hosts, guests)
		if err != nil {
			return plan, &ft.Fault{Code: ft.FaultInput, Text: err.Error()}
		}
		if c.recordRefusals(ctx, v, plan, guests) {
			continue
		}
		if err := ctx.Err(); err != nil || r.Leave.Check {
			return plan, err
		}
		pairs := make([]ft.Pair, len(guests))
		for i := range guests {
			pairs[i] = guests[i].Guest
		}
		return plan, c.StorePlan(ctx, plan, pairs, r)
	}
}

// leavers returns the active guests on the given hosts that need an ordinary live migration, each with the reason why it must
// stay if there is one. It omits secondaries, members of groups, and the primaries of mirrored and COLO guests, because drains
// and switchovers move those.
func leavers(v *ft.View, committed *ledger.Ledger, hosts []ft.HostID) (out []planner.Leaver) {
	// Both maps are keyed by host and UUID.
	primaries := map[ft.Instance]*ft.Pair{}
	secondaries := map[ft.Instance]bool{}
	for i := range v.Snapshot.Pairs {
		p := &v.Snapshot.Pairs[i]
		if p.Primary != nil {
			primaries[ft.Instance{Host: p.Primary.Host, UUID: p.Primary.UUID}] = p
		}
		for _, h := range p.Secondaries {
			secondaries[ft.Instance{Host: h.Host, UUID: h.UUID}] = true
		}
	}
	for _, h := range hosts {
		hv := v.Host(h)
		for _, g := range hv.Guests {
			if !g.State.Active() || g.State == ft.GuestIncoming || isReplicaOrRemnant(committed, h, &g) {
				continue
			}
			at := ft.Instance{Host: h, UUID: g.UUID}
			pair := primaries[at]
			isGroupMember := g.Pair == nil && v.Snapshot.GroupOf(g.UUID) != nil
			movedBySwitchover := pair != nil && pair.Mechanism.IsMirroredOrCOLO()
			if secondaries[at] || isGroupMember || movedBySwitchover {
				continue
			}
			// The planner moves only secondaries, so the guest is presented as the secondary of a pair without a primary.
			leaver := planner.Leaver{Guest: ft.Pair{
				Name: string(h) + "/" + g.Name, Mechanism: ft.MechanismReplicated, Demand: g.Demand, CopyGiB: g.CopyGiB,
				Secondaries: []ft.Instance{{Domain: g.Name, Host: h, UUID: g.UUID}},
			}}
			if pair != nil {
				leaver.PrimaryOf = pair.Name
			}
			switch {
			case hv.State != ft.StateAlive || !hv.Fresh:
				leaver.ImmovableReason = reasons.LeaverUnreported.With(h).String()
			case g.State != ft.GuestRunning:
				leaver.ImmovableReason = reasons.LeaverNotRunning.With(g.State).String()
			case pair != nil && pair.Conflict != "":
				leaver.ImmovableReason = reasons.LeaverInConflict.With(pair.Conflict).String()
			case pair == nil && (g.Pair != nil || g.PairError != ""):
				leaver.ImmovableReason = reasons.LeaverIsStaleCopy.With().String()
			case g.CopyGiB > 0:
				leaver.ImmovableReason = reasons.LeaverHasLocalDisks.With(g.CopyGiB, h).String()
			}
			out = append(out, leaver)
		}
	}
	return out
}

// isReplicaOrRemnant reports whether a domain is not a real guest: it is a replica, or the QEMU process that its guest left behind in
// a switchover or drill. The old host's last report may still show that process as the primary.
func isReplicaOrRemnant(committed *ledger.Ledger, at ft.HostID, g *ft.Guest) bool {
	if g.Pair == nil || !g.Pair.Mechanism.IsMirroredOrCOLO() {
		return false
	}
	if g.Pair.Role != ft.RolePrimary {
		return g.IsReplica() && g.Pair.Mechanism.Has(ft.DiskReplica)
	}
	f := committed.FailoverRecord(g.Pair.Name).Failover
	if f == nil || !f.Planned || f.Phase != ft.FailoverDone {
		return false
	}
	return f.From == at && f.UUID == g.UUID
}

// recordRefusals runs the preflight checks of each move on its two hosts. It records each refused destination in guests, so that
// the next plan avoids it, and reports whether any move was refused.
func (c *Checker) recordRefusals(ctx context.Context, v *ft.View, plan ft.Plan, guests []planner.Leaver) (anyRefused bool) {
	type query struct {
		move      ft.Move
		guest     *planner.Leaver
		objection string
	}
	all := make([]query, len(plan.Moves))
	for i, m := range plan.Moves {
		all[i] = query{move: m, guest: &guests[slices.IndexFunc(guests, func(g planner.Leaver) bool { return g.Guest.Name == m.Pair })]}
	}
	membership.AskEach(all, func(q *query) {
		o := OrderOf(v, q.guest.Guest, q.move)
		o.Level, o.Keys = ft.LevelHost, nil // Skip the check of fault domains, because the plan already keeps pairs and groups apart.
		list, err := c.peers.Preflight(ctx, o)
		if err != nil {
			q.objection = fmt.Sprintf("%s: %v", q.move.From, err)
		}
		if refused := firstRefusal(list); refused != nil {
			q.objection = refused.Detail
		}
	})
	for _, q := range all {
		if q.objection == "" {
			continue
		}
		anyRefused = true
		q.guest.RefusingHosts = append(q.guest.RefusingHosts, q.move.To)
		q.guest.Why = q.objection
		if len(q.guest.RefusingHosts) == leavingMaxRefusals {
			q.guest.ImmovableReason = reasons.LeaverRefusedEverywhere.With(q.objection).String()
		}
	}
	return anyRefused
}
