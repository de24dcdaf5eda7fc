package drain

import (
	"cmp"
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/forecast"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/plans"
	"ftagent/internal/planner"
)

// This file has the stages that move the guests themselves.

// leavers are the protected guests on the drained hosts that have a replica. Each has its best destination as its first secondary.
type leavers struct {
	running []overview.PairStatus // running can be switched over now.
	blocked []overview.PairStatus // blocked are running too, but need another replica first.
	off     []overview.PairStatus
}

func (d *Drainer) leavers(s overview.Status) (all leavers) {
	for _, p := range s.Pairs {
		isOff := operation.IsOn(p.Off, d.Hosts) && !d.IsMaintenance
		runsThere := p.Mechanism.IsMirroredOrCOLO() && operation.IsOn(p.Primary, d.Hosts)
		if !d.Primaries || len(p.Secondaries) == 0 {
			continue
		}
		switch p = operation.WithBestDestination(s, p, d.Hosts...); {
		case isOff:
			all.off = append(all.off, p)
		case runsThere && d.needsOtherReplica(p):
			all.blocked = append(all.blocked, p)
		case runsThere:
			all.running = append(all.running, p)
		}
	}
	return all
}

// needsOtherReplica reports whether a guest cannot be switched over to its first secondary, because that is on a drained host or
// on a host that is not allowed.
func (d *Drainer) needsOtherReplica(p overview.PairStatus) bool {
	return operation.IsOn(p.FirstSecondary(), d.Hosts) || p.Disallows(operation.FirstReplica(p))
}

// replicasGoFirst reports whether a plan must move replicas before all guests can be switched over.
func (d *Drainer) replicasGoFirst(all leavers) bool {
	return len(all.blocked) > 0 || slices.ContainsFunc(all.off, d.needsOtherReplica)
}

// checkSnapshots refuses a drain that would leave snapshots behind without permission.
func (d *Drainer) checkSnapshots(ctx context.Context, l Leader, s *operation.State) error {
	all := d.leavers(s.Status)
	return d.Mover.CheckSnapshots(ctx, l, slices.Concat(all.running, all.blocked, all.off)...)
}

func firstReplicas(pairs []overview.PairStatus) map[string]ft.HostID {
	hosts := map[string]ft.HostID{}
	for _, p := range pairs {
		hosts[p.Name] = operation.FirstReplica(p)
	}
	return hosts
}

func (d *Drainer) moveBlockingReplicas(ctx context.Context, l Leader, r *operation.Run) error {
	if !d.replicasGoFirst(d.leavers(r.Status)) {
		return nil
	}
	if err := d.moveReplicas(ctx, l, r); err != nil {
		return err
	}
	_, err := r.Await(ctx, reportTimeout, func() bool { return !d.replicasGoFirst(d.leavers(r.Status)) })
	return err
}

// aimRunning chooses a host with enough memory for each running guest. The guests that need a copy come first, before the leader can
// give their capacity to other replicas. Those that seem to fit nowhere come last, because only the leader can decide that.
func (d *Drainer) aimRunning(ctx context.Context, l Leader, r *operation.Run) error {
	pairs := d.leavers(r.Status).running
	if len(pairs) == 0 {
		return nil
	}
	snapshot, err := l.Snapshot(ctx)
	if err != nil {
		return err
	}
	model := forecast.SwitchoversOff(snapshot, d.Hosts, firstReplicas(pairs))
	var copied, switched, stuck []*move.Move
	d.isStuck = map[string]bool{}
	for _, p := range pairs {
		switch m := moveOf(r.Status, p, model.Destinations[p.Name]); {
		case slices.Contains(model.Stuck, p.Called()):
			d.isStuck[p.Name] = true
			stuck = append(stuck, m)
		case m.Leaves != "":
			copied = append(copied, m)
		default:
			switched = append(switched, m)
		}
	}
	d.Mover.Moves = slices.Concat(copied, switched, stuck)
	return nil
}

func (d *Drainer) aimOff(_ context.Context, _ Leader, r *operation.Run) error {
	for _, p := range slices.DeleteFunc(d.leavers(r.Status).off, d.needsOtherReplica) {
		isAimed := slices.ContainsFunc(d.Mover.Moves, func(m *move.Move) bool { return m.Pair == p.Name })
		if !isAimed {
			d.Mover.Moves = append(d.Mover.Moves, moveOf(r.Status, p, forecast.Destination{}))
		}
	}
	return nil
}

// moveOf returns the move of a guest to a destination, or else to its first secondary.
func moveOf(s overview.Status, p overview.PairStatus, to forecast.Destination) *move.Move {
	route := planner.Route{Pair: p.Name, Guest: p.Called(), From: p.MovablePrimary().Host, To: cmp.Or(to.To, operation.FirstReplica(p)), Leaves: to.Replaces}
	return &move.Move{Guest: operation.Guest{UUID: operation.GuestOf(s, p.Name).UUID, Name: p.Called(), Pair: p.Name}, Route: route}
}

// followMoves changes the destination of a move if the leader has meanwhile moved the guest or its replica. Any other host will do for a drain.
func (d *Drainer) followMoves(s overview.Status) {
	pairs := s.PairsByName()
	for _, m := range d.Mover.Moves {
		switch p := pairs[m.Pair]; {
		case p == nil || p.MovablePrimary() == nil:
		case !operation.IsOn(p.MovablePrimary(), d.Hosts):
			m.To = p.MovablePrimary().Host
		case m.Leaves == "" && len(p.Secondaries) > 0 && !slices.Contains(p.SecondaryHosts(), m.To):
			if best := operation.WithBestDestination(s, *p, d.Hosts...); !d.needsOtherReplica(best) {
				m.To = operation.FirstReplica(best)
			}
		}
	}
}

// noteFailure ends the drain after a failed switchover, unless the guest was not expected to move or is shut off. The drain then moves
// the others, and names the guest at the end.
func (d *Drainer) noteFailure(r *operation.Run, m *move.Move, err error) {
	switch p := operation.PairOf(r.Status, m.Pair); {
	case d.isStuck[m.Pair]:
		d.staying = append(d.staying, m.Guest.Name)
	case p != nil && p.Off != nil:
		r.Say("%s cannot be moved: %v", m.Guest.Name, err)
	default:
		d.err = err
	}
}

// settle waits until the leader knows the replicas that the switchovers have left on the hosts, so that its next plan moves them.
func (d *Drainer) settle(ctx context.Context, l Leader, r *operation.Run) error {
	_ = d.Mover.Finish(ctx, l, r) // A veto does not keep the others from leaving. Finish reports it.
	return nil
}

// Migrations returns the plan for the guests on some hosts that neither a drain's plan nor a switchover moves: guests in no pair, and the
// primaries of replicated pairs. The leader does not store it. The error may be one of operation.Again.
func Migrations(ctx context.Context, l plans.Leader, s *operation.State, hosts []ft.HostID) (ft.Plan, error) {
	return plans.Propose(ctx, l, s, wire.PlanRequest{Leave: &wire.EvacuateSpec{Hosts: hosts, Check: true}})
}

// migrate live-migrates the guests that Migrations selects.
func (d *Drainer) migrate(ctx context.Context, l Leader, r *operation.Run) error {
	plan, err := plans.Propose(ctx, l, &r.State, wire.PlanRequest{Leave: &wire.EvacuateSpec{Hosts: d.Hosts}})
	d.Unmoved = plan.Unresolved
	if err != nil || len(plan.Moves) == 0 {
		return err
	}
	if err = plans.Start(ctx, l, r, plan.ID); err == nil {
		return watch(ctx, l, r, plan.ID)
	}
	_ = r.Refresh(ctx) // With the old status, the step is repeated.
	switch {
	case !operation.IsRefused(err):
		return err
	case operation.RunningPlan(r.Status) != "":
		return cmp.Or(d.awaitRunningPlan(ctx, l, r), operation.Again(err, operation.NoLimit))
	case operation.PauseOf(r.Status) != nil:
		return err
	default: // A host has just changed.
		return operation.Again(err, operation.SettleTimeout)
	}
}
