package ctl

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation/disk"
)

const resizeLong = `Grows a disk of a running guest, while the guest stays protected. The replicas grow first. The guest
then pauses for a few tenths of a second, and sees the new size, as after "virsh blockresize".
Afterwards, grow the partition and the file system inside the guest.

DISK is a target device, such as vda. SIZE is the new size, such as 40GiB, or the amount to add, such
as +10GiB. A disk is never shrunk. LVM volumes are extended on each host.

Nothing is changed unless every host has enough free space for the added size. Once a resize has
begun, the guest's host completes it, even after Ctrl-C.`

func (a *app) resizeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "resize GUEST DISK SIZE",
		Short:   "Grow a disk while its guest stays protected",
		Long:    resizeLong,
		Example: "  ftctl resize web vda 40GiB\n  ftctl resize web vda +10GiB --yes",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) != 3 {
				return usage(c, "%q takes a guest, a disk and a size, such as web vda +10GiB", c.CommandPath())
			}
			return nil
		},

		ValidArgsFunction: a.completeArgs(pairNames),
	}
	overcommit := c.Flags().Bool("overcommit", false, "let a thin disk grow by more than a host's free space")
	return a.setOperationAction(a.changeFlags(c), func(ctx context.Context, cl Cluster, args []string) error {
		bytes, adds, err := parseDiskSize(args[2])
		if err != nil {
			return usage(c, "%v", err)
		}
		return a.resize(ctx, cl, args[0], wire.Growth{Disk: args[1], Bytes: bytes, Overcommit: *overcommit}, adds)
	})
}

// parseDiskSize parses a size such as 40GiB, 40G or +10GiB. adds is true if the size begins with a plus sign.
func parseDiskSize(s string) (bytes uint64, adds bool, err error) {
	amount, adds := strings.CutPrefix(s, "+")
	size, err := config.ParseSize(amount)
	// size is in MiB.
	if err == nil && (size == 0 || size > 1<<30) {
		err = fmt.Errorf("%q is not between 1MiB and 1024TiB", s)
	}
	return uint64(size) << 20, adds, err
}

// resize grows a disk. If adds is true, growth has the amount to add.
func (a *app) resize(ctx context.Context, cl Cluster, name string, growth wire.Growth, adds bool) error {
	r, err := a.preview(ctx, cl)
	if err != nil {
		return err
	}
	goal, err := disk.ResizeOf(ctx, cl, r, name, growth, adds)
	if err != nil {
		return err
	}
	p, err := a.propose(ctx, cl, r, goal)
	planned, size := goal.Result, phrase.DiskSize(goal.To.Bytes, goal.FromBytes)
	switch {
	case err != nil:
		return err
	case len(p.Steps) == 0:
		return a.Result(planned, goal.Disk()+" has "+size+" already")
	case a.isDryRun:
		return a.printDryRun(planned, "%s would grow %s%s", goal.Disk(), goal.Sizes(), replicasSuffix(planned))
	}
	if err := p.submit(ctx, nothingChanged); err != nil {
		if !ft.NotApplied(err) && !a.Unanswered() {
			a.Warn("to retry without growing the disk twice, run %s", text.Command("ftctl resize", name, growth.Disk, strings.ReplaceAll(size, " ", "")))
		}
		return err
	}
	resized := goal.Result
	if len(resized.Replicas) < len(planned.Replicas) {
		a.Warn("%s lost a replica during the resize; see %s", name, text.Command("ftctl status", name))
	}
	resized.FromBytes = goal.FromBytes // If the request was retried, the response has the new size as the old one.
	return a.Result(resized, fmt.Sprintf("%s has grown %s%s", goal.Disk(), goal.Sizes(), replicasSuffix(resized)))
}

func replicasSuffix(resized wire.Resized) string {
	switch len(resized.Replicas) {
	case 0:
		return ""
	case 1:
		return ", with its replica on " + string(resized.Replicas[0])
	}
	return ", with its replicas on " + text.List(resized.Replicas)
}
