package ctl

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/operation/disk"
)

const discardLong = `Deletes a stale copy of a guest from a host, including its disks. A stale copy is an old replica,
or the copy that remains on the guest's former host after a failover. "ftctl status" lists stale
copies. The command cannot delete anything else, so the guest and its current replicas are safe.

Before it asks for confirmation, the command tells you whether the copy may contain writes that the
guest does not have. Images that contain snapshots are kept, and an alarm lists them.

With --all, the command deletes every stale copy, or those on HOST, that is known to hold no
acknowledged write that its guest is missing. It lists the other copies and leaves them alone.`

func (a *app) discardCommand() *cobra.Command {
	var all bool
	c := a.changeFlags(&cobra.Command{
		Use:     "discard GUEST HOST | --all [HOST]",
		Short:   "Delete stale copies of guests",
		Long:    discardLong,
		Example: "  ftctl discard web host-b --dry-run\n  ftctl discard web host-b --yes\n  ftctl discard --all host-b",
		Args: func(c *cobra.Command, args []string) error {
			switch {
			case all && len(args) > 1:
				return usage(c, "--all takes at most one HOST")
			case !all && len(args) != 2:
				return usage(c, "want GUEST and HOST")
			}
			return nil
		},

		ValidArgsFunction: a.completeArgs(pairNames),
	})
	c.Flags().BoolVar(&all, "all", false, "delete all stale copies that are safe to delete, or those on one host")
	return a.setOperationAction(c, func(ctx context.Context, cl Cluster, args []string) error {
		if all {
			return a.discardAll(ctx, cl, args)
		}
		return a.discard(ctx, cl, args)
	})
}

func (a *app) discard(ctx context.Context, cl Cluster, args []string) error {
	r, err := a.preview(ctx, cl)
	if err != nil {
		return err
	}
	staleCopy, err := staleCopyNamed(&r.Status, args[0], ft.HostID(args[1]))
	if err != nil {
		return err
	}
	goal, description := disk.DiscardOf(staleCopy), disk.DescribeDeletion(staleCopy)
	p, err := a.propose(ctx, cl, r, goal)
	if err != nil {
		return err
	}
	if a.isDryRun {
		return a.printDryRun(staleCopy, "this would delete %s", description)
	}
	if err := p.submit(ctx, nothingChanged); err != nil {
		return err
	}
	staleCopy = goal.Result.Deleted[0]
	return a.Result(staleCopy, description+" was deleted"+phrase.ExceptKeptImages(staleCopy))
}

// staleCopyNamed returns the stale copy on host that has the given name or UUID.
func staleCopyNamed(s *overview.Status, name string, host ft.HostID) (overview.StaleCopy, error) {
	if found := disk.FindCopy(s, name, host); found != nil {
		return *found, nil
	}
	hint := "ftctl status lists the stale copies"
	if deleted := deletedNamed(s, name); deleted != nil {
		hint = text.Command("ftctl unprotect", deleted.UUID) + " removes the replicas of the deleted guest, which may be its last copies"
	}
	return overview.StaleCopy{}, exit.New(exit.Usage, fmt.Sprintf("%q has no stale copy of %q", host, name), hint)
}
