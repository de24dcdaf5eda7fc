package drain

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/plans"
)

// Drainer plans the steps of one drain. Each stage reads from the cluster what is left for it, so a new Drainer continues the work of
// an earlier one. A step that fails ends the drain, but not the operation: Finish returns its error.
type Drainer struct {
	Target string      // Target is HOST or LEVEL=NAME.
	Hosts  []ft.HostID // Hosts are the hosts that Target selects.
	// Primaries also moves the guests, and not only replicas.
	Primaries bool
	// IsClosed is true if the hosts need not be closed first.
	IsClosed bool
	// IsMaintenance leaves shut-off guests in place, because a reboot does not harm them. The leader then also keeps the replicas of
	// guests that have several.
	IsMaintenance bool
	Mover         move.Mover

	// Unmoved has the guests that could not be migrated, and KeptReplicas counts the replicas that stay because of IsMaintenance.
	Unmoved      []ft.Problem
	KeptReplicas int

	detach, isResumed bool
	confirmed         *ft.Plan // confirmed is the plan to execute first, or nil.

	stagesDone    int
	isStuck       map[string]bool // isStuck has the pairs for which no host seems to have enough memory.
	staying       []string        // staying names the stuck guests whose switchovers have failed.
	shownProblems []ft.Problem    // shownProblems are the unsolved problems of the last plan that was shown.
	stalePlans    int
	hasShownRun   bool
	err           error
}

// Steps returns the remaining steps.
func (d *Drainer) Steps(ctx context.Context, l Leader, s *operation.State) []operation.Step {
	if d.err != nil { // A guest on shared storage may still have to be protected again.
		return move.ProtectAgain(l, s)
	}
	d.followMoves(s.Status)
	d.Mover.OnFailure = d.noteFailure
	steps := d.Mover.Steps(ctx, l, s)
	for _, stage := range d.stages(l)[d.stagesDone:] {
		do := stage.Do
		stage.Do = func(ctx context.Context, r *operation.Run) error {
			err := do(ctx, r)
			if err == nil {
				d.stagesDone++
			}
			return err
		}
		stage.OnFailure = func(_ *operation.Run, err error) error {
			d.err = err
			return nil
		}
		steps = append(steps, stage)
	}
	return steps
}

// stages returns all steps of the drain except the switchovers, which follow the stage that chooses their destinations.
func (d *Drainer) stages(l Leader) (stages []operation.Step) {
	add := func(name string, do func(context.Context, Leader, *operation.Run) error, harms ...string) {
		stages = append(stages, operation.Step{Name: name + " " + d.Target, Harms: harms, Do: func(ctx context.Context, r *operation.Run) error { return do(ctx, l, r) }})
	}
	if d.isResumed && !d.detach {
		stages = append(stages, EarlierMoves(l, d.Hosts))
	}
	if !d.IsClosed {
		add("the closing of", d.close)
	}
	if d.Primaries {
		add("the move of the replicas that hold guests on", d.moveBlockingReplicas, move.DeletesReplicas)
		add("the choice of hosts for the running guests of", d.aimRunning)
		add("the resync of the running guests of", d.settle)
		add("the migration of the unprotected guests of", d.migrate)
		add("the choice of hosts for the stopped guests of", d.aimOff)
	}
	add("the move of the replicas off", d.moveReplicas, move.DeletesReplicas)
	return stages
}

func (d *Drainer) close(ctx context.Context, l Leader, r *operation.Run) error {
	response, err := l.Operate(ctx, wire.Operation{Do: ledger.EntryDrain, Target: d.Target, By: r.By, Reason: r.Reason})
	if err == nil {
		r.Say("%s", response.Text)
	}
	return err
}

// EarlierMoves returns the step that waits for the switchovers and the plan that an earlier leader has begun on some hosts. It then waits
// until the status shows where the guests really are, because a switchover from a guest's old host would move it back.
func EarlierMoves(l Leader, hosts []ft.HostID) operation.Step {
	return operation.Step{Name: "the moves that have begun", Kind: operation.UnderWay, Do: func(ctx context.Context, r *operation.Run) error {
		for _, p := range r.Status.Pairs {
			guest := operation.GuestOf(r.Status, p.Name)
			isOnHosts := slices.ContainsFunc(append(p.SecondaryHosts(), guest.Host, guest.SwitchingTo), func(h ft.HostID) bool { return slices.Contains(hosts, h) })
			if !isOnHosts || !p.Mechanism.IsMirroredOrCOLO() {
				continue
			}
			if err := awaitSwitchover(ctx, l, r, p); err != nil {
				return err
			}
		}
		usesHosts := func(m ft.Move) bool { return slices.Contains(hosts, m.From) || slices.Contains(hosts, m.To) }
		if plan := plans.RunningFor(ctx, l, &r.State, usesHosts); plan != "" {
			return watchOther(ctx, l, r, plan)
		}
		return nil
	}}
}

func awaitSwitchover(ctx context.Context, l Leader, r *operation.Run, p overview.PairStatus) error {
	view, err := l.FailoverStatus(ctx, p.Name)
	if err != nil || view.Record.Failover == nil {
		return nil //nolint:nilerr // A guest that has never moved may have no record.
	}
	if view.Record.FailoverInProgress() {
		if view, err = move.AwaitFailover(ctx, l, r, p.Called(), view); errors.Is(err, operation.ErrStopped) {
			return err
		}
	}
	_, err = r.AwaitWork(ctx, operation.SettleTimeout, func() bool {
		guest := operation.GuestOf(r.Status, p.Name)
		return guest.SwitchingTo == "" && cmp.Or(view.Record.Host, guest.Host) == guest.Host
	})
	return err
}
