package client

import (
	"cmp"
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Fallback is a Client for a goal whose action the leader may not know during a rolling upgrade. Such a leader refuses the goal, and
// fails a task that it inherits. The client then takes the goal's steps itself, without any claims.
type Fallback struct {
	Client
	// Status reads the cluster's status, and Plan is the goal's plan.
	Status func(context.Context) (overview.Status, error)
	Plan   operation.Planner
}

// Check is like Client.Check, but accepts a goal whose action the leader does not know.
func (f Fallback) Check(ctx context.Context, goal operation.Goal) (Checked, error) {
	checked, err := f.Client.Check(ctx, goal)
	if wire.IsUnknownAction(err) {
		return checked, nil
	}
	return checked, err
}

// Do is like Client.Do, but calls RunHere if the leader does not know the goal's action.
func (f Fallback) Do(ctx context.Context, goal operation.Goal, checked Checked) error {
	if err := f.Client.Do(ctx, goal, checked); !wire.IsUnknownAction(err) {
		return err
	}
	return f.RunHere(ctx)
}

// RunHere takes the remaining steps of the goal in this process.
func (f Fallback) RunHere(ctx context.Context) error {
	var showErr error
	show := func(remark wire.Remark) { showErr = cmp.Or(showErr, f.Show(ctx, remark)) }
	r := operation.Local(f.Status, operation.Running, ft.AuditInfo{By: f.By, Reason: f.Reason}, show)
	err := r.Complete(ctx, f.Plan)
	if err != nil && ctx.Err() != nil {
		return r.Interruption()
	}
	return cmp.Or(err, showErr)
}
