package ctl

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

const forgetLong = `Tells the cluster that a dead host is gone for good. The host and its guests are no
longer shown. Moves that waited for it end as failed; if both hosts of a move are gone,
forget both. Nothing is started or stopped, except that a mirrored guest whose last
writes may be on that host continues without them on its old host.

This is refused if the host is not dead. If it was heard within the last minute, the
command waits. If the host does return, it is a normal host again.`

func (a *app) forgetCommand() *cobra.Command {
	o := wire.Operation{Do: ledger.EntryForgetHost}
	c := &cobra.Command{
		Use: "forget HOST", Short: "Stop waiting for a dead host that will never return", Long: forgetLong,
		Example: "  ftctl forget host-f --reason \"burnt\" --yes", Args: oneArg("HOST"), ValidArgsFunction: a.complete(deadHosts),
	}
	a.changeFlags(c)
	return a.online(c, func(ctx context.Context, cl Cluster, args []string) error {
		o.Target = args[0]
		if err := a.awaitSilence(ctx, cl, o); err != nil {
			return err
		}
		if !a.dry && !a.Yes {
			if err := a.Confirm(ctx, fmt.Sprintf("Is %s gone for good?", o.Target), notChanged, "--yes forgets the host without asking"); err != nil {
				return err
			}
		}
		return a.operate(ctx, o, o.Target+" would be forgotten, with its guests")
	})
}

// A host can be forgotten only after a minute of silence, which starts again with each new leader. ftctl forget asks the leader every
// forgetPoll, for at most forgetWithin.
const (
	forgetPoll   = 2 * time.Second
	forgetWithin = 3 * time.Minute
)

// awaitSilence waits until a dead host has been silent for long enough to be forgotten. It returns any other refusal at once.
func (a *app) awaitSilence(ctx context.Context, cl Cluster, o wire.Operation) error {
	for began, isFirst := time.Now(), true; ; isFirst = false {
		err := a.tryOut(ctx, errorOf(cl.Operate, o))
		if ft.CauseOf(err) != ft.CauseTooEarly || time.Since(began) > forgetWithin {
			return err
		}
		if isFirst {
			a.Say("Waiting until the leader has not heard %s for long enough, which takes up to a minute.", o.Target)
		}
		if err := clock.Sleep(ctx, forgetPoll); err != nil {
			return err
		}
	}
}
