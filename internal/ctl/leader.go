package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

func (a *app) leaderCommand() *cobra.Command {
	c := a.setClusterAction(&cobra.Command{
		Use:   "leader",
		Short: "Show the leader, or choose another one",
		Long: `Shows which host is the leader, its Raft term, and the voters, which are the hosts that can become
leader. The leader makes plans and sends orders to the hosts. Without a leader, nothing new starts,
but guests and running migrations continue.`,
		Example: "  ftctl leader\n  ftctl leader transfer host-c",
		Args:    noArgs,
	}, func(ctx context.Context, c Cluster, _ []string) error {
		l, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		return a.Print(l, func(p *ui.Page) { p.Leader(l) })
	})
	c.AddCommand(a.transferCommand())
	return c
}

func (a *app) transferCommand() *cobra.Command {
	return a.setClusterAction(a.changeFlags(&cobra.Command{
		Use:   "transfer [HOST]",
		Short: "Make another voter the leader",
		Long: `Makes HOST the leader. Without HOST, the most up-to-date voter becomes the leader. Use this command
before you work on the leader's host. A running plan continues under the new leader.`,
		Example:           "  ftctl leader transfer\n  ftctl leader transfer host-c",
		Args:              maybeArg,
		ValidArgsFunction: a.completeArgs(voterNames),
	}), func(ctx context.Context, c Cluster, args []string) error {
		r := wire.TransferRequest{By: a.o.By}
		if len(args) > 0 {
			r.To = ft.HostID(args[0])
		}
		if a.isDryRun {
			return a.previewRequest(ctx, bindRequest(c.Transfer, r), r, "%s would become the leader", cmp.Or(r.To, "the voter that is most up to date"))
		}
		l, err := c.Transfer(ctx, r)
		if err != nil {
			return err
		}
		_, _ = askNewLeader(ctx, c.Leader) // The transfer has succeeded, but the next command would fail until the new leader answers.
		return a.Print(l, func(p *ui.Page) { p.Leader(l) })
	})
}

// askNewLeader repeats a request for as long as it finds no leader, but at most for newLeaderTimeout.
func askNewLeader[T any](ctx context.Context, request func(context.Context) (T, error)) (T, error) {
	answer, err := request(ctx)
	retryUntil := time.Now().Add(newLeaderTimeout)
	for foundNoLeader(err) && time.Now().Before(retryUntil) {
		if clock.Sleep(ctx, votersPollInterval) != nil {
			break
		}
		answer, err = request(ctx)
	}
	return answer, err
}

const (
	// votersPollInterval is how often ftctl polls the progress of a change of voters.
	votersPollInterval = 300 * time.Millisecond
	// votersChangeTimeout is how long ftctl waits for a change of voters to complete. The leader continues after that.
	votersChangeTimeout = 2 * time.Minute
	// newLeaderTimeout is how long ftctl waits for a new leader that can accept the change.
	newLeaderTimeout = 10 * time.Second
)

func (a *app) votersCommand() *cobra.Command {
	c := a.setClusterAction(&cobra.Command{
		Use:   "voters",
		Short: "Show or change the hosts that elect the leader",
		Long: `Shows the voters, which are the hosts that elect the leader and store the cluster state with Raft.
A majority of them must be up: 3 voters survive the loss of one, and 5 survive the loss of two.

You can change the voters while the cluster is running. A new voter receives the cluster state
before it votes, and no change leaves fewer than a majority.`,
		Example: "  ftctl voters\n  ftctl voters add host-d\n  ftctl voters replace host-c host-d",
		Args:    noArgs,
	}, func(ctx context.Context, c Cluster, _ []string) error {
		v, err := c.Voters(ctx)
		if err != nil {
			return err
		}
		return a.Print(v, func(p *ui.Page) { p.Voters(v) })
	})
	c.AddCommand(
		a.autoVotersCommand(),
		a.voterChangeCommand("add HOST...", "Add voters", `Makes hosts voters. Each host first receives the cluster state, and then votes. An even number of
voters survives no more failures than the next lower odd number, so add two hosts at a time, or use
"ftctl voters replace".`, "  ftctl voters add host-c host-e",
			[]nameSource{hostNames}, func(hosts []ft.HostID) (wire.VotersChange, error) { return wire.VotersChange{Add: hosts}, nil }),
		a.voterChangeCommand("remove HOST...", "Remove voters", `Removes hosts from the voters. They stay in the cluster, but no longer vote. The command is refused
if too few other voters are up.`, "  ftctl voters remove host-b",
			[]nameSource{voterNames}, func(hosts []ft.HostID) (wire.VotersChange, error) { return wire.VotersChange{Remove: hosts}, nil }),
		a.voterChangeCommand("replace HOST [NEW]", "Replace a voter", `Makes NEW a voter, and then removes HOST from the voters. HOST may be dead. Without NEW, HOST gets a
fresh copy of the cluster state, for example after its disk was damaged.`, "  ftctl voters replace host-c host-d\n  ftctl voters replace host-c",
			[]nameSource{voterNames, hostNames}, func(hosts []ft.HostID) (wire.VotersChange, error) {
				if len(hosts) > 2 {
					return wire.VotersChange{}, exit.New(exit.Usage, "replace: want HOST or HOST NEW", "")
				}
				return wire.VotersChange{Remove: hosts[:1], Add: hosts[len(hosts)-1:]}, nil
			}))
	return c
}

func (a *app) autoVotersCommand() *cobra.Command {
	return a.setAction(a.changeFlags(&cobra.Command{
		Use:   "auto",
		Short: "Let the leader choose the voters",
		Long: `Lets the leader choose the voters. It keeps three voters, or five in a large cluster, in different
fault domains if possible. It replaces a voter that has been lost for ten minutes. Running "ftctl
voters add", "remove" or "replace" turns the automatic choice off.`,
		Example: "  ftctl voters auto",
		Args:    noArgs,
	}), func(ctx context.Context, _ []string) error {
		return a.changeVoters(ctx, wire.VotersChange{Auto: true})
	})
}

// voterChangeCommand builds a subcommand of "ftctl voters" whose arguments are hosts. toRequest converts these hosts into the
// request.
func (a *app) voterChangeCommand(use, short, long, example string, completions []nameSource, toRequest func([]ft.HostID) (wire.VotersChange, error)) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Long: long, Example: example, Args: hostArgs, ValidArgsFunction: a.completeArgs(completions...)}
	a.changeFlags(c)
	return a.setAction(c, func(ctx context.Context, args []string) error {
		hosts := make([]ft.HostID, len(args))
		for i, h := range args {
			hosts[i] = ft.HostID(h)
		}
		r, err := toRequest(hosts)
		if err != nil {
			return err
		}
		return a.changeVoters(ctx, r)
	})
}

func hostArgs(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return usage(c, "want HOST")
	}
	return nil
}

// changeVoters requests a change of the voters, and waits until it is complete. If ftctl is interrupted, the leader still
// completes the change.
func (a *app) changeVoters(ctx context.Context, request wire.VotersChange) error {
	c, err := a.cluster()
	if err != nil {
		return err
	}
	request.Reason = a.target.Reason
	request.By = a.o.By
	if a.isDryRun {
		return a.previewRequest(ctx, bindRequest(c.ChangeVoters, request), request, "%s", describeVotersChange(request))
	}
	change := func(ctx context.Context) (wire.Voters, error) { return c.ChangeVoters(ctx, request) }
	var voters wire.Voters
	// A leader that is to get a fresh copy of the cluster state first hands over its role, so retry until there is a new leader.
	if renewsCopy := len(request.Add) > 0 && slices.Equal(request.Add, request.Remove); renewsCopy {
		voters, err = askNewLeader(ctx, change)
	} else {
		voters, err = change(ctx)
	}
	if err != nil {
		return err
	}
	lastStep := ""
	deadline := time.Now().Add(votersChangeTimeout)
	for !voters.Settled {
		if voters.Doing != "" && voters.Doing != lastStep {
			lastStep = voters.Doing
			ui.Tellf(a.Stderr, "%s\n", lastStep)
		}
		if time.Now().After(deadline) {
			return exit.New(exit.Failed, fmt.Sprintf("not finished within %v: %s", votersChangeTimeout, ui.Dash(lastStep)), "the leader continues the change; see ftctl voters")
		}
		if clock.Sleep(ctx, votersPollInterval) != nil {
			return exit.New(exit.Interrupted, "interrupted: the leader continues the change", "ftctl voters")
		}
		next, err := c.Voters(ctx)
		if ft.HasCode(err, ft.FaultUnavailable) {
			continue // A new leader will be elected soon.
		}
		if err != nil {
			return err
		}
		voters = next
	}
	return a.Print(voters, func(p *ui.Page) { p.Voters(voters) })
}

// describeVotersChange describes a change of the voters for a dry run.
func describeVotersChange(r wire.VotersChange) string {
	switch add, remove := text.List(r.Add), text.List(r.Remove); {
	case r.Auto:
		return "the leader would choose the voters"
	case add == remove:
		return add + " would delete its copy of the cluster state, and get a new one"
	case remove == "":
		return add + " would vote"
	case add == "":
		return remove + " would no longer vote"
	default:
		return add + " would vote in place of " + remove
	}
}

// foundNoLeader reports whether err means that a request changed nothing, because there was no leader to accept it.
func foundNoLeader(err error) bool {
	return ft.HasCode(err, ft.FaultUnavailable) && ft.NotApplied(err)
}
