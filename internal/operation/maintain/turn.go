package maintain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
)

// turn is the work on one version of the stored round. Each stage reads from the cluster what is left for it, so after any change to
// the round, or of the leader, the phase simply begins again.
type turn struct {
	*Record // Record is nil until the first step is taken.
	goal    *Round
	version *ft.Maintenance
	batch   []ft.HostID
	stages  []stage // stages has those that are not done yet.
	// isBusy is true during a drain or a failback, which a pause does not interrupt. A COLO pair could otherwise stay without a secondary.
	isBusy bool

	began   time.Time              // began is when the current drain, or the wait for the hosts, began.
	sets    []*overview.PairStatus // sets has the guests with several replicas that used the batch before it was drained.
	staying []string               // staying has the reasons why guests or replicas have stayed on the hosts.
	// requested has the pairs for which protectAgain has asked for a replica since protectingSince.
	requested       []string
	protectingSince time.Time
	balancing       string // balancing is the ID of the plan that balances the load, while it is being watched.
}

// stage is one part of a phase.
type stage struct {
	name string
	kind operation.Kind
	// first, if not nil, returns the remaining steps of another goal that precede do.
	first func(context.Context, Leader, *operation.State) []operation.Step
	do    func(context.Context) error
}

// errUnfinished has a stage taken again.
var errUnfinished = operation.Again(errors.New("the stage is not finished"), operation.NoLimit)

// stagesOf returns the stages of the phase that a round is in.
func (t *turn) stagesOf(round *ft.Maintenance) []stage {
	announce := stage{name: "the report of the end", kind: operation.Closing, do: t.announce}
	switch round.Phase {
	case ft.MaintenanceEmptying:
		return t.emptying()
	case ft.MaintenanceWorking:
		return []stage{{name: "the claims", do: t.claim}, {name: "the operator's program", do: t.awaitPrograms}}
	case ft.MaintenanceReturning:
		return t.returning()
	case ft.MaintenancePaused:
		return []stage{{name: "the report of the pause", do: t.announce}, {name: "the end of the claims", do: t.release}, {name: "the pause", do: t.awaitChange}}
	case ft.MaintenanceAborted:
		return []stage{announce, {name: "the reopening of the hosts", kind: operation.Closing, do: func(ctx context.Context) error { return t.cleanUp(ctx) }}}
	case ft.MaintenanceDone:
		return []stage{announce}
	case ft.MaintenanceStopped:
	}
	return nil
}

func (t *turn) isOutdated(round *ft.Maintenance) bool {
	mayContinue := t.isBusy && !round.Over() && round.Phase != ft.MaintenanceStopped
	return round.Count != t.version.Count && !mayContinue
}

// steps returns the steps of the first stage that is not done.
func (t *turn) steps(ctx context.Context, l Leader, s *operation.State) (steps []operation.Step) {
	if len(t.stages) == 0 {
		return nil
	}
	current := t.stages[0]
	if current.first != nil {
		steps = current.first(ctx, l, s)
	}
	for i, step := range steps {
		steps[i].Do = func(ctx context.Context, r *operation.Run) error {
			defer quieten(r, t.Log)()
			return t.againIfUnavailable(step.Do(ctx, r))
		}
	}
	harms := []string{move.DeletesReplicas} // The round is admitted in any phase, and its later phases move replicas.
	return append(steps, operation.Step{Name: current.name, Kind: current.kind, Harms: harms, Do: func(ctx context.Context, r *operation.Run) error {
		if t.Record == nil {
			t.Record = t.goal.recordOf(l, r, t.version)
		}
		err := current.do(ctx)
		switch {
		case err == nil && t.State.Count == t.version.Count:
			t.stages = t.stages[1:]
			return nil
		case err == nil || isChanged(err): // The next turn begins when the status shows the change.
			t.isBusy = false
			_, err = r.AwaitWork(ctx, operation.NoLimit, func() bool { return cmp.Or(RoundIn(r.Status), t.State).Count != t.version.Count })
		}
		return t.againIfUnsettled(err)
	}})
}

func (t *turn) againIfUnsettled(err error) error {
	if operation.IsUnsettled(err) {
		return t.againIfPassing(err)
	}
	return err
}

// againIfUnavailable also has a step repeated, up to the round's time limit, while a host that it needs does not respond.
func (t *turn) againIfUnavailable(err error) error {
	if HasNoLeader(err) {
		t.sayRetrying(err)
		return operation.Again(err, t.waitTimeout())
	}
	return t.againIfUnsettled(err)
}

// quieten makes a run show only its notes about guests, until restore is called. ftctl plan list has the plans of a round.
func quieten(r *operation.Run, say func(format string, args ...any)) (restore func()) {
	log := r.Log
	r.Log = func(remark wire.Remark) {
		switch {
		case remark.Kind == wire.RemarkEnd:
			log(remark)
		case remark.Subject != "" && len(summary.Find(&r.Status, remark.Subject)) > 0:
			say("%s", remark.Text)
		}
	}
	return func() { r.Log = log }
}

func (t *turn) announce(context.Context) error {
	t.Log("%s", t.State)
	return nil
}

// await is Run.Await, but returns ErrChanged if an operator, or the process that runs the programs, changes the round.
func (t *turn) await(ctx context.Context, limit time.Duration, holds func() bool) (held bool, err error) {
	held, err = t.Run.Await(ctx, limit, func() bool { return t.hasChanged() || holds() })
	if err == nil && t.hasChanged() {
		return false, ErrChanged
	}
	return held, err
}

func (t *turn) awaitChange(ctx context.Context) error {
	_, err := t.await(ctx, operation.NoLimit, func() bool { return false })
	return err
}

// awaitNoProblem waits until problem has returned an empty string without interruption for some time. If there is still a problem after
// the round's time limit, it returns an error, whose format takes that limit and the problem.
func (t *turn) awaitNoProblem(ctx context.Context, format string, duration time.Duration, problem func(*overview.Status) string) error {
	began, shown := time.Now(), ""
	why, lastProblemAt := "", began
	_, err := t.await(ctx, operation.NoLimit, func() bool {
		if why != "" {
			lastProblemAt = time.Now()
		}
		if why = problem(&t.Run.Status); why == "" {
			return time.Since(lastProblemAt) >= duration
		}
		if why != shown {
			shown = why
			t.Log("waiting: %s", why)
		}
		return time.Since(began) > t.waitTimeout()
	})
	if err == nil && why != "" {
		return fmt.Errorf(format, t.waitTimeout(), why)
	}
	return err
}

// awaitHealthy waits until all hosts of the round have been healthy for some time. It checks every batch, because a problem on an
// earlier host may only appear now, and the guests need the later hosts to run on.
func (t *turn) awaitHealthy(ctx context.Context, duration time.Duration) error {
	hosts := slices.Concat(t.State.Batches...)
	return t.awaitNoProblem(ctx, "not healthy after %v; %s", duration, func(s *overview.Status) string {
		for i := range s.Hosts {
			if why := operation.WhyUnhealthy(&s.Hosts[i]); why != "" && slices.Contains(hosts, s.Hosts[i].Name) {
				return why
			}
		}
		if !s.Settled {
			return s.Unsettled
		}
		return ""
	})
}

// claim claims what the current batch needs. It waits until no conflicting operation has any of these guests or hosts.
func (t *turn) claim(ctx context.Context) (err error) {
	shown := ""
	_, waitErr := t.await(ctx, operation.NoLimit, func() bool {
		scope := scopeOfBatch(t.Run.Status, t.State)
		blocker, claimErr := t.Run.Reclaim(ctx, scope)
		switch err = claimErr; {
		case err != nil:
		case blocker == nil:
			t.goal.claimed = scope.Guests
		case blocker.Cancel == nil && blocker.ID != shown:
			shown = blocker.ID
			t.Log("waiting for operation %s (%s)", blocker.ID, blocker.Text)
		}
		return blocker == nil && !HasNoLeader(err)
	})
	return errors.Join(waitErr, err)
}

// release gives up all claims. A round may take days, so it claims nothing while it is paused or waits for its hours.
func (t *turn) release(ctx context.Context) error {
	t.goal.claimed = nil
	return t.persist(ctx, func() error {
		_, err := t.Run.Reclaim(ctx, operation.Scope{})
		return err
	})
}

// awaitPrograms has ftctl run the operator's program. ftctl runs it only for the hosts that the stored round does not list as worked
// on, so a repeated request never repeats the program.
func (t *turn) awaitPrograms(ctx context.Context) error {
	if len(HostsToWorkOn(t.State)) == 0 {
		return t.Write(ctx, func(next *ft.Maintenance) { next.Phase = ft.MaintenanceReturning })
	}
	t.Run.Log(wire.Remark{Kind: wire.RemarkPrograms})
	return t.awaitChange(ctx)
}

// HostsToWorkOn returns the hosts of a round's current batch for which the operator's program has not succeeded yet.
func HostsToWorkOn(round *ft.Maintenance) []ft.HostID {
	return slices.DeleteFunc(slices.Clone(round.Batch()), func(h ft.HostID) bool { return slices.Contains(round.Worked, h) })
}
