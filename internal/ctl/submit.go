package ctl

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
	"ftagent/internal/operation/goals"
)

// A command that changes something in several steps shows what it would do, and asks for confirmation. It then submits that as an
// operation, which the leader completes, and only watches it.

// preview reads the status, and returns the run in which ftctl plans a goal.
func (a *app) preview(ctx context.Context, cl Cluster) (*operation.Run, error) {
	r := operation.Local(cl.Status, operation.Previewing, ft.AuditInfo{By: a.o.By, Reason: a.target.Reason}, operation.Discard)
	r.IsDryRun, r.IsConfirmed = a.isDryRun, a.Yes
	return r, r.Refresh(ctx)
}

// proposal is a goal whose effect has been shown.
type proposal struct {
	operation.Effect
	app     *app
	goal    operation.Goal
	client  client.Client
	checked client.Checked
}

// propose shows the effect of a goal, or returns the error with which the leader would refuse it. r is from preview. A dry run then
// prints its result, and a real command calls submit.
func (a *app) propose(ctx context.Context, cl Cluster, r *operation.Run, goal operation.Goal) (*proposal, error) {
	p, err := a.checkGoal(ctx, cl, goal)
	if err == nil {
		err = p.show(ctx, cl, r)
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

// checkGoal returns a proposal that has not been shown yet, together with the error with which the leader would refuse its goal.
func (a *app) checkGoal(ctx context.Context, cl Cluster, goal operation.Goal) (_ *proposal, refusal error) {
	goal.Claimed().LeaveSnapshots = a.leavesSnapshots()
	p := &proposal{app: a, goal: goal, client: a.client(cl, a.display(a.Progress))}
	p.checked, refusal = p.client.Check(ctx, goal)
	return p, refusal
}

// show works out the effect, and prints its remarks.
func (p *proposal) show(ctx context.Context, cl Cluster, r *operation.Run) (err error) {
	// The operator's answer confirms the harms that the check has found, so the question must not be based on an older status.
	if p.checked.HasHarms() {
		if err := r.Refresh(ctx); err != nil {
			return err
		}
	}
	p.Effect, err = r.Plan(ctx, goals.Planner(p.goal, cl))
	for _, remark := range p.Remarks {
		err = cmp.Or(err, p.client.Show(ctx, remark))
	}
	if err != nil && !p.checked.Joins { // The plan may refuse a guest that is in the middle of the equal operation.
		return err
	}
	return p.app.noteEffect(operation.Fingerprint(p.goal, p.Effect))
}

// submit asks the effect's question, if it has one. It then has the leader reach the goal, and shows the progress. declinedMessage is
// for a user who does not confirm.
func (p *proposal) submit(ctx context.Context, declinedMessage string) error {
	if p.Question != "" {
		if err := p.app.askToConfirm(ctx, declinedMessage, "%s", p.Question); err != nil {
			return err
		}
	}
	return p.client.Do(ctx, p.goal, p.checked)
}

func (a *app) client(cl api.OperationService, show func(context.Context, wire.Remark) error) client.Client {
	return client.Client{Cluster: cl, Show: show, By: a.o.By, Reason: a.target.Reason, Timeout: a.target.Timeout, NoteChange: a.noteChange}
}

// noteEffect records what a dry run of the web UI has shown. In the confirmed command, it refuses any other effect.
func (a *app) noteEffect(effect string) error {
	switch shown := a.o.shown; {
	case shown == nil:
	case a.isDryRun:
		shown.Effects = append(shown.Effects, effect)
	case !slices.Contains(shown.Effects, effect):
		shown.IsOutdated = true
		return exit.New(exit.Refused, "the command would no longer do what its dry run has shown", "")
	}
	return nil
}

const (
	// askingsMax limits how often a command shows its effect again. askAgainDelay lets the hosts report what has changed.
	askingsMax    = 5
	askAgainDelay = time.Second
)

// askingAgain runs the part of a command from its first request to its operation. It repeats that if the leader refuses the operation
// because it would no longer do what was shown.
func (a *app) askingAgain(ctx context.Context, command func() error) error {
	yesGiven := a.Yes
	for askings := 1; ; askings++ {
		changesBefore := a.changes.Load()
		err := command()
		if ft.CauseOf(err) != ft.CauseChanged || askings == askingsMax || a.changes.Load() != changesBefore {
			return err
		}
		a.Warn("%v; checking again", err)
		a.Yes = yesGiven
		a.displayNames, a.cachedStatus = nil, nil
		if err := clock.Sleep(ctx, askAgainDelay); err != nil {
			return err
		}
	}
}

// setOperationAction is like setClusterAction, for a command that submits one operation.
func (a *app) setOperationAction(c *cobra.Command, action func(ctx context.Context, cl Cluster, args []string) error) *cobra.Command {
	return a.setClusterAction(c, func(ctx context.Context, cl Cluster, args []string) error {
		return a.askingAgain(ctx, func() error { return action(ctx, cl, args) })
	})
}
