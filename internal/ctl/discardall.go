package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation/disk"
)

// discardedCopies is the result of ftctl discard --all.
type discardedCopies struct {
	Deleted []overview.StaleCopy `json:"deleted"` // the copies that were deleted, or that a dry run would delete
	Kept    []overview.StaleCopy `json:"kept"`    // the copies that were left alone
	host    ft.HostID            // the host to which the command is limited, if any
}

// discardAll deletes the stale copies that are safe to delete. args may name a host. The leader checks each copy again, because
// a failure during the confirmation prompt can turn a copy into a guest's last one.
func (a *app) discardAll(ctx context.Context, cl Cluster, args []string) error {
	r, err := a.preview(ctx, cl)
	if err != nil {
		return err
	}
	planned, err := planDiscards(&r.Status, args)
	if err != nil {
		return err
	}
	if len(planned.Deleted) == 0 && !a.isDryRun {
		return a.printDiscarded(planned)
	}
	goal := disk.DiscardOf(planned.Deleted...)
	goal.OnlySafe = true
	var p *proposal
	if len(planned.Deleted) > 0 {
		if p, err = a.propose(ctx, cl, r, goal); err != nil {
			return err
		}
	}
	if a.isDryRun {
		return a.Print(planned, func(p *ui.Page) {
			p.DiscardedCopies("would delete", planned.host, planned.Deleted, planned.Kept)
			p.Linef(ui.DryRun)
		})
	}
	err = p.submit(ctx, nothingChanged)
	done := goal.Result
	if len(done.Deleted)+len(done.Kept) < len(planned.Deleted) { // The operation has ended early.
		return err
	}
	return cmp.Or(a.printDiscarded(discardedCopies{Deleted: done.Deleted, Kept: append(planned.Kept, done.Kept...)}), err)
}

func (a *app) printDiscarded(result discardedCopies) error {
	return a.Print(result, func(p *ui.Page) { p.DiscardedCopies("deleted", result.host, result.Deleted, result.Kept) })
}

// planDiscards divides the stale copies into those that are safe to delete and the others. If args names a host, it considers only
// that host's copies.
func planDiscards(s *overview.Status, args []string) (discardedCopies, error) {
	planned := discardedCopies{Deleted: []overview.StaleCopy{}, Kept: []overview.StaleCopy{}}
	if len(args) > 0 {
		host := ft.HostID(args[0])
		planned.host = host
		if !slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == host }) {
			return planned, exit.New(exit.Usage, fmt.Sprintf("there is no host %q", host), "ftctl hosts lists the hosts")
		}
	}
	for _, c := range s.StaleCopies {
		switch {
		case planned.host != "" && c.Host != planned.host:
		case c.Safe:
			planned.Deleted = append(planned.Deleted, c)
		default:
			planned.Kept = append(planned.Kept, c)
		}
	}
	return planned, nil
}
