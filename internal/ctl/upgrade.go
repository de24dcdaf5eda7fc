package ctl

import (
	"context"

	"github.com/spf13/cobra"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft/wire"
)

func (a *app) finishUpgradeCommand() *cobra.Command {
	return a.setClusterAction(a.changeFlags(&cobra.Command{
		Use:   "finish-upgrade",
		Short: "Switch an upgraded cluster to the newest format of its state",
		Long: `Completes an upgrade of ftagent. After an upgrade, the cluster state stays in a format that the
previous version can read, so that you can roll any host back. This command switches to the newest
format, in which the leader stores all operations. Guests keep running.

The command cannot be undone, so do not roll a voter back afterwards. It is refused while a voter is
down, or a host has not been upgraded. "ftctl status" shows when to run it. A new cluster does not
need it.`,
		Example: `  ftctl cluster finish-upgrade --dry-run   check that all hosts are ready
  ftctl cluster finish-upgrade`,
		Args: noArgs,
	}), a.finishUpgrade)
}

func (a *app) finishUpgrade(ctx context.Context, c Cluster, _ []string) error {
	request := wire.UpgradeRequest{By: a.o.By, Reason: a.target.Reason}
	preview, err := c.FinishUpgrade(api.DryRun(ctx), request)
	if err != nil {
		return err
	}
	if !preview.Changed {
		if a.isDryRun {
			return a.printDryRun(preview, "%s (already)", preview.Text)
		}
		return a.Result(preview, preview.Text+" (already)")
	}
	if a.isDryRun {
		preview.Text = "the upgrade would be finished, after which no voter can be rolled back"
		return a.printDryRun(preview, "%s", preview.Text)
	}
	if err := a.askToConfirm(ctx, nothingChanged, "No voter can be rolled back afterwards. Finish the upgrade?"); err != nil {
		return err
	}
	done, err := c.FinishUpgrade(ctx, request)
	if err != nil {
		return err
	}
	return a.Result(done, done.Text)
}
