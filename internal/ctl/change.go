package ctl

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ctl/ui"
)

// This file has the helpers of all commands that change something. Such a command typically builds its request with
// bindRequest, lets the server validate it with checkWithDryRun, and stops there if --dry-run was given (printDryRun).
// Otherwise it asks for confirmation (askToConfirm) and sends the request for real.

// changeFlags adds --dry-run, --yes and --reason, which every command that changes something has. It returns c.
func (a *app) changeFlags(c *cobra.Command) *cobra.Command {
	f := c.Flags()
	f.BoolVar(&a.isDryRun, "dry-run", false, "show what would be done, and change nothing")
	f.BoolVarP(&a.Yes, "yes", "y", false, "do not ask for confirmation")
	f.StringVar(&a.target.Reason, "reason", "", "`WHY` you run this command, for the audit log")
	return c
}

// planRunFlags adds the flags of changeFlags and --wait, for a command that executes a plan.
func (a *app) planRunFlags(c *cobra.Command) {
	a.changeFlags(c)
	c.Flags().BoolVar(&a.waitForPlan, "wait", true, "wait until the plan has finished; --wait=false only starts it")
}

// checkWithDryRun sends a request as a dry run, which changes nothing, and returns the error that the real request would get.
func checkWithDryRun(ctx context.Context, request func(context.Context) error) error {
	return request(api.DryRun(ctx))
}

// sendChange sends a request and prints result as JSON or YAML, or doneMessage as text. With --dry-run, it only checks the
// request, and the text is dryRunMessage.
func (a *app) sendChange(ctx context.Context, request func(context.Context) error, result any, doneMessage, dryRunMessage string) error {
	if a.isDryRun {
		return a.previewRequest(ctx, request, result, "%s", dryRunMessage)
	}
	if err := request(ctx); err != nil {
		return err
	}
	return a.Result(result, doneMessage)
}

// previewRequest performs the dry run of a command that consists of one request. If the request would be accepted, it prints
// the result as printDryRun does.
func (a *app) previewRequest(ctx context.Context, request func(context.Context) error, result any, format string, args ...any) error {
	if err := checkWithDryRun(ctx, request); err != nil {
		return err
	}
	return a.printDryRun(result, format, args...)
}

// printDryRun prints the outcome of a dry run: result as JSON or YAML, or else the formatted line followed by the dry-run
// notice.
func (a *app) printDryRun(result any, format string, args ...any) error {
	return a.Print(result, func(p *ui.Page) { p.Linef(format+"\n"+ui.DryRun, args...) })
}

// noteChange records that the command has changed something, for example by writing a file. For requests to the cluster, a
// changeTracker calls it.
func (a *app) noteChange() {
	a.changes.Add(1)
	if a.Changed != nil {
		a.Changed.Store(true)
	}
}

// bindRequest binds a client method to a request, without sending anything yet. The returned function sends the request,
// discards the response, and returns the error.
func bindRequest[Q, A any](do func(context.Context, Q) (A, error), request Q) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := do(ctx, request)
		return err
	}
}

// These are the messages that a command prints if the user does not confirm its question.
const (
	nothingDone    = "nothing was done"
	nothingChanged = "nothing was changed"
)

// askToConfirm asks the user for confirmation, unless --yes was given. If the user declines, it returns an error that includes
// declinedMessage.
func (a *app) askToConfirm(ctx context.Context, declinedMessage, format string, args ...any) error {
	return a.Confirm(ctx, fmt.Sprintf(format, args...), declinedMessage, "use --yes to skip the confirmation")
}
