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
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/plans"
	"ftagent/internal/operation/protect"
)

const unprotectLong = `Removes a guest's protection, and deletes its replicas with their disks. The guest keeps running, or
stays off. If it was set to start with its host, libvirt takes over that job again. For a guest that
is not protected, nothing is deleted.

The command aborts a resync of the guest, and waits for a running backup to finish. Replica images
that contain snapshots, because the guest ran on that host earlier, are kept. A replica on an
unreachable host is removed when the host is online again.

The command is refused during a failover or a switchover, and while only a replica has the guest's
current data.

For a guest that was deleted, the command removes the replica that is still kept. If another guest now
has the same name, give the UUID that "ftctl guests" shows.

--all removes the protection of every mirrored guest and COLO pair in the cluster, or of those that
run on one host or in one fault domain, such as rack=fd2. It lists them and asks for confirmation
first. Do this before you uninstall ftagent. The exit code is 1 if any guest is still protected.`

func (a *app) unprotectCommand() *cobra.Command {
	all := false
	c := &cobra.Command{
		Use:     "unprotect GUEST | --all [HOST|LEVEL=NAME]",
		Short:   "Remove the protection of a guest",
		Long:    unprotectLong,
		Example: "  ftctl unprotect web\n  ftctl unprotect web --yes\n  ftctl unprotect --all --dry-run",
		Args:    oneOrAll("GUEST", &all),

		ValidArgsFunction: a.completeArgs(pairNames),
	}
	c.Flags().BoolVar(&all, "all", false, "remove the protection of every guest, or of those on a host or in a fault domain")
	a.planRunFlags(c)
	return a.setAction(c, func(ctx context.Context, args []string) error {
		if all && !a.waitForPlan {
			return usage(c, "--wait=false applies to a single guest, and cannot be combined with --all")
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		return a.askingAgain(ctx, func() error {
			switch r, err := a.preview(ctx, cl); {
			case err != nil:
				return err
			case all:
				return a.unprotectAll(ctx, cl, r, strings.Join(args, ""))
			default:
				return a.unprotect(ctx, cl, r, args[0])
			}
		})
	})
}

// unprotect implements "ftctl unprotect" for one guest, which may also be deleted or not protected.
func (a *app) unprotect(ctx context.Context, cl Cluster, r *operation.Run, name string) error {
	s := r.Status
	if g := missingNamed(&s, name); g != nil {
		return a.removeDeleted(ctx, cl, *g)
	}
	p, err := operation.Lookup(s, name)
	hasStaleCopy := slices.ContainsFunc(s.StaleCopies, func(l overview.StaleCopy) bool { return l.Name == name })
	if ft.CauseOf(err) == ft.CauseNoPair && hasStaleCopy { // The guest may be unknown only because its own host is offline.
		err = nil
	}
	if err != nil {
		return err
	}
	if p == nil {
		return a.keepUnprotected(ctx, cl, r, name)
	}
	goal := &protect.Unprotect{Scope: operation.ScopeOfPairs(s, *p).ByName()}
	goal.Detach = !a.waitForPlan
	proposed, err := a.propose(ctx, cl, r, goal)
	if err != nil {
		return err
	}
	if a.isDryRun {
		// Scripts may pass this plan's ID to "ftctl plan apply".
		if stored, err := plans.Propose(ctx, cl, &r.State, wire.PlanRequest{Unprotect: p.Name}); err == nil {
			goal.Checked.Run.Plan = stored
		}
		return a.previewUnprotect(*p, goal.Checked)
	}
	protectsNothing := len(p.Secondaries) == 0 && p.Primary != nil
	if protectsNothing && !ui.Terminal(a.Stdin) { // A script needs no confirmation to remove such a pair.
		proposed.Question = ""
	}
	return proposed.submit(ctx, nothingChanged)
}

// previewUnprotect prints the result of a dry run of "ftctl unprotect".
func (a *app) previewUnprotect(p overview.PairStatus, preview wire.Unprotected) error {
	then := "; the guest would keep running"
	if preview.HostAway {
		then = fmt.Sprintf(", when %s is online again", preview.Host)
	} else if state := protect.StoppedState(p); state != "" {
		then = "; the guest would stay " + state
	}
	return a.printDryRun(preview.Run.Plan, "this would delete %s%s", protect.DescribeDeletion(p), then)
}

// unprotectAll implements "ftctl unprotect --all". target is a host or a fault domain, or empty for the whole cluster.
func (a *app) unprotectAll(ctx context.Context, cl Cluster, r *operation.Run, target string) error {
	s := r.Status
	pairs, err := protectedOn(s, target)
	if err != nil {
		return err
	}
	for _, g := range s.Deleted {
		a.Show(func(p *ui.Page) { p.Deleted(g) })
	}
	if len(pairs) == 0 {
		return a.Result(pairsAnswer{s.Version, s.Level, pairs}, "nothing to do: no guest is protected")
	}
	a.Show(func(p *ui.Page) { p.Replicas(pairs) })
	goal := &protect.Unprotect{Scope: operation.ScopeOfPairs(s, pairs...), Several: true}
	p, err := a.propose(ctx, cl, r, goal)
	if err != nil {
		return err
	}
	if a.isDryRun {
		return a.Result(pairsAnswer{s.Version, s.Level, pairs}, ui.DryRun)
	}
	err = p.submit(ctx, nothingChanged)
	if goal.Result.Remaining == nil { // The operation has not begun.
		return err
	}
	if ctx.Err() != nil && err != nil {
		err = exit.New(exit.Interrupted, "interrupted: "+goal.Summary(), "run ftctl unprotect --all to continue with the remaining guests")
	}
	return cmp.Or(a.Result(pairsAnswer{s.Version, s.Level, goal.Result.Remaining}, goal.Summary()), err)
}

// protectedOn returns the mirrored guests and COLO pairs, sorted by name. If target is not empty, it returns only those that
// run on that host or in that fault domain.
func protectedOn(s overview.Status, target string) ([]overview.PairStatus, error) {
	var hosts []overview.HostStatus
	if target != "" {
		var err error
		if hosts, err = hostsIn(s, target); err != nil {
			return nil, exit.New(exit.Usage, "unprotect: "+err.Error(), "")
		}
	}
	out := []overview.PairStatus{}
	for _, pair := range ui.SortedPairs(s.Pairs) {
		runsOn := func(h overview.HostStatus) bool { return pair.Primary != nil && pair.Primary.Host == h.Name }
		if pair.Mechanism.IsMirroredOrCOLO() && (target == "" || slices.ContainsFunc(hosts, runsOn)) {
			out = append(out, pair)
		}
	}
	return out, nil
}
