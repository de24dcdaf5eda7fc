package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"ftagent/internal/exit"
	"ftagent/internal/wire"
)

func (a *app) notifyCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "notify",
		Short: "Test notifications",
		Long: `The leader notifies the receivers in [[notify]] of its ftagent.toml: once when a problem
begins, and once when it is over. "ftctl status" shows the same problems.`,
		Example: "  ftctl notify test",
	}
	c.AddCommand(a.online(&cobra.Command{
		Use:     "test [NAME]",
		Short:   "Send a test message to all receivers, or to one",
		Long:    "The leader sends a test message. The exit code is 1 if a receiver could not be reached.",
		Example: "  ftctl notify test\n  ftctl notify test pager",
		Args:    cobra.MaximumNArgs(1),
	}, func(ctx context.Context, c Cluster, args []string) error {
		r := wire.NotifyTest{By: a.o.By}
		if len(args) > 0 {
			r.Name = args[0]
		}
		all, err := c.TestNotify(ctx, r)
		if err != nil {
			return err
		}
		failed := false
		err = a.print(all, func(p *page) {
			if len(all) == 0 {
				p.linef("there are no receivers: the leader has no [[notify]] in its ftagent.toml")
			}
			for _, r := range all {
				if r.Error == "" {
					p.linef("%s  %s", r.Name, p.paint(styleGood, "told"))
				} else {
					p.parf(4, "%s  %s: %s", r.Name, p.paint(styleLoud, "NOT TOLD"), r.Error)
				}
			}
		})
		for _, r := range all {
			failed = failed || r.Error != ""
		}
		if err == nil && failed {
			return exit.Silent(exit.Failed)
		}
		return err
	}))
	return c
}
