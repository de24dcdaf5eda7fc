package ctl

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft/wire"
)

const freeLong = `Turns a guest's old copy into an ordinary guest, so that "virsh start" no longer refuses it. The old
copy is what remains on the guest's former host after a failover. Run the command on that host. It
needs no leader, and does not start anything.

The copy is missing everything that the guest has written since the failover. It has the guest's
UUID and addresses, so first check that the guest is not running anywhere else. ftagent never stops,
overwrites or removes a freed copy. While the copy exists, this host gets no replica of the guest.

If the guest is still protected and the cluster has a leader, use "ftctl failover --outdated"
instead.`

func (a *app) freeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "free GUEST",
		Short:   "Let virsh start an old copy of a guest, without a leader",
		Long:    freeLong,
		Example: "  ftctl free web --dry-run\n  ftctl free web --reason \"the other hosts are lost\"",
		Args:    oneArg("GUEST"),
	}
	c.Flags().SortFlags = false
	a.changeFlags(c)
	return a.setClusterAction(c, func(ctx context.Context, cl Cluster, args []string) error { return a.free(ctx, cl, args[0]) })
}

func (a *app) free(ctx context.Context, cl Cluster, guest string) error {
	old, err := cl.RetiredCopy(ctx, guest)
	if err != nil {
		return err
	}
	a.Say("The copy of %s on %s is missing everything that the guest has written since its failover.", old.Guest, old.Host)
	a.Say("If you start it while %s runs on another host, two copies of the guest will run at once.", old.Guest)
	if len(old.Shared) > 0 {
		a.Say("Both would then write to %s on shared storage, and destroy the data there.", strings.Join(old.Shared, ", "))
	}
	if a.isDryRun {
		return a.Result(old, ui.DryRun)
	}
	if err := a.askToConfirm(ctx, nothingDone, "Make this copy of %s an ordinary guest?", old.Guest); err != nil {
		return err
	}
	if old, err = cl.FreeCopy(ctx, wire.FreeRequest{Guest: old.Guest, By: a.o.By}); err != nil {
		return err
	}
	return a.Result(old, fmt.Sprintf("%s is an ordinary guest on %s; start it with %s", old.Guest, old.Host, text.Command("virsh start", old.Guest)))
}
