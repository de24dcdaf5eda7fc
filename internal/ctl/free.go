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

const freeLong = `Makes the old copy that a guest has left on this host in a failover an ordinary guest,
so that virsh start is no longer refused. Run it on that host. It needs no leader, and
starts nothing.

The copy lacks all that the guest has written since the failover. It has the guest's UUID
and addresses, so check first that the guest runs nowhere else. ftagent never stops,
overwrites or removes a freed copy, and this host takes no replica of the guest meanwhile.

If the guest is still protected and a leader answers, use ftctl failover --outdated.`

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
	return a.online(c, func(ctx context.Context, cl Cluster, args []string) error { return a.free(ctx, cl, args[0]) })
}

func (a *app) free(ctx context.Context, cl Cluster, guest string) error {
	old, err := cl.RetiredCopy(ctx, guest)
	if err != nil {
		return err
	}
	a.Say("The copy of %s on %s lacks all that the guest has written since its failover.", old.Guest, old.Host)
	a.Say("If you start it while %s runs on another host, the guest runs twice.", old.Guest)
	if len(old.Shared) > 0 {
		a.Say("Both would then write to %s on shared storage, and destroy the data there.", strings.Join(old.Shared, ", "))
	}
	if a.dry {
		return a.Result(old, ui.DryRun)
	}
	if err := a.ask(ctx, notDone, "Make this copy of %s an ordinary guest?", old.Guest); err != nil {
		return err
	}
	if old, err = cl.FreeCopy(ctx, wire.FreeRequest{Guest: old.Guest, By: a.o.By}); err != nil {
		return err
	}
	return a.Result(old, fmt.Sprintf("%s is an ordinary guest on %s; start it with virsh start %s", old.Guest, old.Host, text.Shell(old.Guest)))
}
