package ctl

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/operation"
)

// A command that changes something in several steps shows what it would do, and asks for confirmation. It then submits that as an
// operation, which the leader completes, and only watches it.

func (a *app) client(r *operation.Runner) operation.Client {
	return operation.Client{Runner: r, NoteChange: a.noteChange}
}

// checkGoal returns the error with which the leader would refuse a goal. Call it before a dry run's result or a question.
func (a *app) checkGoal(ctx context.Context, r *operation.Runner, goal operation.Goal) error {
	if err := a.client(r).Check(ctx, goal); err != nil {
		return err
	}
	return a.noteEffect(operation.Effect(goal))
}

// submit has the leader reach a goal that the user has confirmed, and shows its progress.
func (a *app) submit(ctx context.Context, r *operation.Runner, goal operation.Goal) error {
	yesGiven := a.Yes
	defer func() { a.Yes = yesGiven }()
	a.Yes = true // The confirmation covers all plans of the operation.
	return a.client(r).Do(ctx, goal)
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
