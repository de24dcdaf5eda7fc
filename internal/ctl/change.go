package ctl

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
)

// changeFlags adds the flags of every command that changes something. It returns c.
func (a *app) changeFlags(c *cobra.Command) *cobra.Command {
	f := c.Flags()
	f.BoolVar(&a.dry, "dry-run", false, "show what would be done, and change nothing")
	f.BoolVarP(&a.Yes, "yes", "y", false, "do not ask")
	f.StringVar(&a.target.Reason, "reason", "", "`WHY`, for ftctl audit")
	return c
}

// runFlags is changeFlags for a command that executes a plan.
func (a *app) runFlags(c *cobra.Command) {
	a.changeFlags(c)
	c.Flags().BoolVar(&a.wait, "wait", true, "wait until the plan has ended; --wait=false only starts it")
}

// tryOut returns the error that a request would get, and changes nothing. A leader that cannot tell refuses nothing.
func (a *app) tryOut(ctx context.Context, request func(context.Context) error) error {
	err := request(api.DryRun(ctx))
	if ft.CauseOf(err) != ft.CauseNoEndpoint {
		return err
	}
	if a.dry {
		a.Warn("an agent is too old to check this: the real command may be refused")
	}
	return nil
}

// change makes a request, or tries it out with --dry-run. It prints v for programs; for people, done or else would.
func (a *app) change(ctx context.Context, request func(context.Context) error, v any, done, would string) error {
	if a.dry {
		return a.preview(ctx, request, v, "%s", would)
	}
	if err := request(ctx); err != nil {
		return err
	}
	return a.Result(v, done)
}

// preview is the dry run of a command that consists of one request.
func (a *app) preview(ctx context.Context, request func(context.Context) error, v any, format string, args ...any) error {
	if err := a.tryOut(ctx, request); err != nil {
		return err
	}
	return a.would(v, format, args...)
}

// would prints the result of a dry run: v for programs, and a line for people.
func (a *app) would(v any, format string, args ...any) error {
	return a.Print(v, func(p *ui.Page) { p.Linef(format+"\n"+ui.DryRun, args...) })
}

// noteChange records a change, such as a file that was written. A changeTracker calls it for the requests to the cluster.
func (a *app) noteChange() {
	a.changes.Add(1)
	if a.Changed != nil {
		a.Changed.Store(true)
	}
}

// errorOf returns a request without its answer.
func errorOf[Q, A any](do func(context.Context, Q) (A, error), request Q) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := do(ctx, request)
		return err
	}
}

// What a command says if its question is not answered with yes.
const (
	notDone    = "nothing was done"
	notChanged = "nothing was changed"
)

// ask asks the question of a command.
func (a *app) ask(ctx context.Context, nothing, format string, args ...any) error {
	return a.Confirm(ctx, fmt.Sprintf(format, args...), nothing, "--yes does it without asking")
}
