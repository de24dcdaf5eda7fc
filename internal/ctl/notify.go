package ctl

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/archive"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

func (a *app) notifyCommand() *cobra.Command {
	c := a.commandGroup(&cobra.Command{
		Use:   "notify",
		Short: "Test notifications",
		Long: `ftagent sends one notification when a problem begins, and one when it is resolved. It notifies the
receivers configured under [[mail]] and [[notify]] in the ftagent.toml of any live host. "ftctl
status" shows the same problems.`,
		Example: "  ftctl notify test",
	})
	c.AddCommand(a.notifyTestCommand())
	return c
}

func (a *app) notifyTestCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "test [NAME]",
		Short: "Send a test message to all receivers, or to one",
		Long: `Sends a test message to every receiver, or only to the receiver NAME. The message is sent by a host
on which the receiver is configured. The exit code is 1 if a receiver could not be reached.

A notification program runs in the service's sandbox, where sendmail and mail do not work. To send
email, use [[mail]] instead.`,
		Example: "  ftctl notify test\n  ftctl notify test pager\n  ftctl notify test --archive",
		Args:    cobra.MaximumNArgs(1),
	}
	ofArchive := c.Flags().Bool("archive", false, "test the receivers of the archive on this machine")
	settings := c.Flags().String("config", a.o.ArchiveFile, "with --archive: the `FILE` with its settings")
	return a.setAction(c, func(ctx context.Context, args []string) (err error) {
		var all []wire.NotifyResult
		switch name := cmp.Or(args...); {
		case *ofArchive:
			all, err = testArchiveReceivers(ctx, *settings, name)
		case c.Flags().Changed("config"):
			err = usage(c, "--config requires --archive")
		default:
			all, err = a.testReceivers(ctx, name)
		}
		if err != nil {
			return err
		}
		err = a.Print(all, func(p *ui.Page) { p.Notified(all) })
		if err == nil && slices.ContainsFunc(all, func(r wire.NotifyResult) bool { return r.Error != "" }) {
			return exit.Silent(exit.Failed)
		}
		return err
	})
}

func (a *app) testReceivers(ctx context.Context, name string) ([]wire.NotifyResult, error) {
	cl, err := a.cluster()
	if err != nil {
		return nil, err
	}
	return cl.TestNotify(ctx, wire.NotifyTest{Name: name, By: a.o.By})
}

func testArchiveReceivers(ctx context.Context, settings, name string) ([]wire.NotifyResult, error) {
	site, err := archive.Load(settings)
	if err != nil {
		return nil, exit.New(exit.Usage, err.Error(), "")
	}
	all := site.TestNotify(ctx, name)
	if len(all) == 0 {
		return nil, exit.New(exit.Usage, strings.TrimSpace(settings+" has no receiver "+name), "")
	}
	return all, nil
}
