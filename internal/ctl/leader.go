package ctl

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/phrase"
	"ftagent/internal/wire"
)

func (a *app) leaderCommand() *cobra.Command {
	c := a.online(&cobra.Command{
		Use:   "leader",
		Short: "Show the leader, or choose another one",
		Long: `Shows which host leads, since which term, and which hosts vote and could lead. The
leader makes plans and gives orders. Without a leader nothing new starts, but guests and
running migrations continue.`,
		Example: "  ftctl leader\n  ftctl leader transfer host-c",
		Args:    noArgs,
	}, func(ctx context.Context, c Cluster, _ []string) error {
		l, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		return a.print(l, func(p *page) { p.leader(l) })
	})
	c.AddCommand(a.transferCommand())
	return c
}

func (a *app) transferCommand() *cobra.Command {
	return a.online(&cobra.Command{
		Use:   "transfer [HOST]",
		Short: "Make another voter the leader",
		Long: `Makes HOST the leader, or the voter that is most up to date. Use this before you work on
the leader's host. A running plan continues under the new leader.`,
		Example:           "  ftctl leader transfer\n  ftctl leader transfer host-c",
		Args:              maybeArg,
		ValidArgsFunction: a.complete(voterNames),
	}, func(ctx context.Context, c Cluster, args []string) error {
		r := wire.TransferRequest{By: a.o.By}
		if len(args) > 0 {
			r.To = ft.HostID(args[0])
		}
		l, err := c.Transfer(ctx, r)
		if err != nil {
			return err
		}
		return a.print(l, func(p *page) { p.leader(l) })
	})
}

func (p *page) leader(l wire.LeaderInfo) {
	names := make([]string, len(l.Voters))
	for i, v := range phrase.InOrder(l.Voters) {
		names[i] = string(v)
	}
	p.linef("%s leads (term %d); voters: %s", l.Leader, l.Term, strings.Join(names, ", "))
}
