package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/power"
)

// This file implements "ftctl failover". It fetches the leader's view of the failover (wire.FailoverView), which says where the
// guest would start and what would be risked, shows that to the user, and leaves the execution to package power. A "pair" is
// the cluster's record of a protected guest (the primary) and its replicas.

const failoverLong = `Starts a guest on another host after its own host is lost. A mirrored guest boots from its replica.
By default (failover.mode = "auto"), the leader does this automatically.

The command is refused, with exit code 5 and the reason, if the guest could run twice or lose
writes. That is the case if its host still responds, if there is no majority of voters, or if the
replica is outdated. If the host is probably but not certainly powered off, the command tells you
what to check, and asks for confirmation. "ftctl fence" powers the host off.

--force overrides some refusals. Use it:

  - if failover.mode is off
  - to bring back a guest that was deleted by mistake
  - to start a guest that was shut off, saved or paused
  - to use a replica whose host has rebooted, or that is missing a new disk

With --force, the command can start a guest that is still running on an unreachable host, so first
make sure that the host is powered off. It never starts a guest that a live host reports as active.

--outdated is the last resort for a mirrored guest that has no replica in sync. It starts the guest
from a replica that was in sync earlier, or from its disks on a former host, and tells you from what
time on writes are missing. It also accepts a replica that is missing changes made while the guest
was shut off. Unless the host is known to be powered off, --outdated requires --force.

If the guest has several replicas, the leader uses the best one, and tries the next if that fails.
Use --to to choose the replica by its host.

--all fails over all lost guests in the cluster, on one host or in one fault domain. It lists them
first.

After a failover, the leader creates a new replica. If protect.restore is false, run "ftctl protect
GUEST" to create it.

A COLO pair continues with its memory, disks and TCP connections. In the middle of a move, it can be
failed over once its host has been unreachable for failover.promote_after. --force allows using a
secondary that was being replaced, which loses the guest's last seconds.

For a replicated pair, the command runs your promotion program from /etc/ftagent/promote.d on the
secondary's host. This requires evidence that the primary is off: either "ftctl fence" has powered
its host off, or the host reports that the guest is not running. Use --force if you have checked
that yourself, or to retry a failed promotion. Afterwards, make the old primary a standby, and run
"ftctl pair set".`

func (a *app) failoverCommand() *cobra.Command {
	var request wire.FailoverRequest
	all := false
	c := &cobra.Command{
		Use:     "failover GUEST | --all [HOST|LEVEL=NAME]",
		Short:   "Start a guest elsewhere after the loss of its host",
		Long:    failoverLong,
		Example: "  ftctl failover web\n  ftctl failover web --force --reason 'host-a was switched off'\n  ftctl failover --all\n  ftctl failover --all rack=fd2 --yes",
		Args:    oneOrAll("GUEST", &all),

		ValidArgsFunction: a.completeArgs(pairNames),
	}
	f := c.Flags()
	f.SortFlags = false
	f.BoolVar(&all, "all", false, "fail over all lost guests, or those of one host or fault domain")
	f.StringVar((*string)(&request.To), "to", "", "start it from its replica on this `HOST` (default: the best one)")
	a.changeFlags(c)
	f.BoolVar(&request.Force, "force", false, "override some refusals, as described above")
	f.BoolVar(&request.Outdated, "outdated", false, "use an outdated replica if none is in sync: writes are lost")
	return a.setOperationAction(c, func(ctx context.Context, cl Cluster, args []string) error {
		if all && request.Outdated {
			return exit.New(exit.Usage, "failover: --outdated loses writes, so it requires a single guest instead of --all", "ftctl failover GUEST --outdated --dry-run")
		}
		if all && request.To != "" {
			return usage(c, "--to applies to a single guest, and cannot be combined with --all")
		}
		if all {
			return a.failoverAll(ctx, cl, strings.Join(args, ""), request)
		}
		r, _ := a.preview(ctx, cl) // Without the status, the guest is identified by its pair, and the failover's request reports the problem.
		p, err := pairOfStatus(r.Status, args[0])
		// A deleted guest has no pair in the status, but can be started from a replica that was kept.
		if ft.CauseOf(err) == ft.CauseNoPair {
			if g := deletedNamed(&r.Status, args[0]); g != nil {
				p, err = overview.PairStatus{Name: g.Pair, Mechanism: ft.MechanismMirror, Defined: args[0]}, nil
			}
		}
		if err != nil {
			return err
		}
		power.WarnOfRecoveryInstance(a.Warn, r.Status, p.Name)
		return a.failover(ctx, cl, r, operation.ScopeOfPairs(r.Status, p).ByName(), request)
	})
}

// failover fails one guest over, after printing what the failover changes or loses. It asks for confirmation only on a
// terminal, and only if the primary may still be running or the failover changes something else. A script is never asked,
// because its author has already decided.
func (a *app) failover(ctx context.Context, cl Cluster, r *operation.Run, scope operation.Scope, request wire.FailoverRequest) error {
	name, pair := scope.Guests[0].Name, scope.Guests[0].Pair
	view, err := cl.FailoverStatus(ctx, pair)
	if err == nil && request.To != "" {
		request.To, err = failoverTarget(name, view, request)
	}
	if err != nil {
		return err
	}
	goal := &power.Failover{Scope: scope, From: []ft.HostID{view.Record.Host}, To: request.To, Force: request.Force, Outdated: request.Outdated}
	goal.Result.View = view
	p, err := a.propose(ctx, cl, r, goal)
	if err != nil {
		return withRestoreAdvice(ctx, cl, pair, err)
	}
	view = goal.Result.View
	expected := view.For(request)
	if err := a.noteEffect(expected.SideEffects); err != nil {
		return err
	}
	if a.isDryRun {
		return a.Print(view, func(p *ui.Page) {
			p.WouldFailOver(name, view, request)
			a.showOtherWork(ctx, p, a.replacements(ctx, pair))
			p.Linef(ui.DryRun)
		})
	}
	if p.Question != "" { // No failover is running yet.
		canAsk := !a.Yes && ui.Terminal(a.Stdin)
		for _, text := range ui.Cautions(name, expected, canAsk) {
			a.Say("%s.", text)
		}
		isRiskFree := expected.CheckFirst == "" && expected.SideEffects == ""
		a.Yes = !canAsk || isRiskFree
	}
	goal.Result = power.FailoverResults{}
	if err := p.submit(ctx, nothingDone); err != nil {
		return withRestoreAdvice(ctx, cl, pair, err)
	}
	return a.Print(goal.Result.View, func(p *ui.Page) { p.FailedOver(name, goal.Result.View) })
}

// failoverTarget returns the host that a failover's goal names for --to. If the leader cannot choose among replicas, it checks that --to
// names the only possible host, and returns none, because that host may have only an outdated replica, which a request cannot name.
func failoverTarget(name string, view wire.FailoverView, request wire.FailoverRequest) (ft.HostID, error) {
	onlyHost := view.For(request).To
	switch {
	case view.Record.FailoverInProgress():
		onlyHost = view.Record.Failover.To
	// Replicas is 0 for a guest that has never had more than one replica.
	case view.Record.Replicas > 0 && !view.UsesOutdated(request):
		return request.To, nil
	}
	if onlyHost != "" && onlyHost != request.To {
		return "", exit.New(exit.Refused, fmt.Sprintf("%s cannot be failed over to %s: it can start only on %s", name, request.To, onlyHost), "omit --to")
	}
	return "", nil
}

// takeoversAnswer is `ftctl failover --all -o json`.
type takeoversAnswer struct {
	Version int              `json:"version"`
	Pairs   []power.Takeover `json:"pairs"` // the pairs whose primary's host is lost, sorted by name
}

// failoverAll implements "ftctl failover --all". target is a host or a fault domain, or empty for the whole cluster.
func (a *app) failoverAll(ctx context.Context, cl Cluster, target string, request wire.FailoverRequest) error {
	r, err := a.preview(ctx, cl)
	if err != nil {
		return err
	}
	all, err := power.LostPrimaries(ctx, cl, r.Status, target, request)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return a.Result(takeoversAnswer{1, []power.Takeover{}}, "nothing to do: no protected guest has lost its host")
	}
	a.Show(func(p *ui.Page) { p.Takeovers(all) })
	for _, t := range all {
		power.WarnOfRecoveryInstance(a.Warn, r.Status, t.Pair)
	}
	goal := power.FailoverOfAll(r.Status, all, request.Force)
	if len(goal.Guests) > 0 {
		p, err := a.propose(ctx, cl, r, goal)
		if err == nil && !a.isDryRun {
			err = p.submit(ctx, nothingDone)
		}
		if err != nil && len(goal.Result.All) == 0 {
			return err
		}
	}
	if a.isDryRun {
		var accepted []string
		for _, t := range power.Accepted(all) {
			accepted = append(accepted, t.Pair)
		}
		a.Show(func(p *ui.Page) { a.showOtherWork(ctx, p, a.replacements(ctx, accepted...)) })
		return cmp.Or(a.Result(takeoversAnswer{1, all}, ui.DryRun), power.NotFailedOver(all))
	}
	for _, ended := range goal.Result.All {
		t := &all[slices.IndexFunc(all, func(t power.Takeover) bool { return t.Pair == ended.Pair })]
		t.To, t.SkipReason = cmp.Or(ended.To, t.To), ended.SkipReason
	}
	err = a.Print(takeoversAnswer{1, all}, func(p *ui.Page) {
		for _, t := range all {
			if t.SkipReason == "" {
				p.Linef("%s is running on %s", t.Name, t.To)
			} else {
				p.Linef("%s was not failed over: %s", t.Name, t.SkipReason)
			}
		}
		p.Linef("%d of %s failed over; ftctl status shows when they are protected again", len(power.Accepted(all)), phrase.Count(len(all), "guest"))
	})
	return cmp.Or(err, ctx.Err(), power.NotFailedOver(all))
}
