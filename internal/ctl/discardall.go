package ctl

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// discardedCopies is the result of ftctl discard --all.
type discardedCopies struct {
	Deleted []ft.StaleCopy `json:"deleted"` // the copies that were deleted, or that a dry run would delete
	Kept    []ft.StaleCopy `json:"kept"`    // the copies that were left alone
	host    ft.HostID      // the host to which the command is limited, if any
}

// discardAll deletes the stale copies that are safe to delete. args may name a host. The leader checks each copy again, because
// a failure during the confirmation prompt can turn a copy into a guest's last one.
func (a *app) discardAll(ctx context.Context, cl Cluster, args []string) error {
	s, err := cl.Status(ctx)
	if err != nil {
		return err
	}
	planned, err := planDiscards(&s, args)
	if err != nil {
		return err
	}
	if len(planned.Deleted) == 0 && !a.isDryRun {
		return a.printDiscarded(planned)
	}
	runner := a.runner(cl)
	discard := func(ctx context.Context, c ft.StaleCopy) (ft.StaleCopy, error) {
		return cl.Discard(ctx, wire.DiscardRequest{UUID: c.UUID, Host: c.Host, OnlySafe: true, By: runner.By})
	}
	if len(planned.Deleted) > 0 { // This checks the caller's role.
		if err := checkWithDryRun(ctx, bindRequest(discard, planned.Deleted[0])); err != nil {
			return err
		}
	}
	if a.isDryRun {
		return a.Print(planned, func(p *ui.Page) {
			p.DiscardedCopies("would delete", planned.host, planned.Deleted, planned.Kept)
			p.Linef(ui.DryRun)
		})
	}
	count := phrase.CountOf(len(planned.Deleted), "stale copy", "stale copies")
	if err := a.askToConfirm(ctx, nothingChanged, "Delete %s? No acknowledged write is lost.", count); err != nil {
		return err
	}
	return a.discardEach(ctx, planned, discard)
}

// discardEach deletes the planned copies, and continues if a host refuses one. Such a copy is reported as kept.
func (a *app) discardEach(ctx context.Context, planned discardedCopies, discard func(context.Context, ft.StaleCopy) (ft.StaleCopy, error)) error {
	result := discardedCopies{Deleted: []ft.StaleCopy{}, Kept: planned.Kept}
	for _, c := range planned.Deleted {
		removed, err := discard(ctx, c)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			c.Reason = text.Unchained(err.Error())
			result.Kept = append(result.Kept, c)
		default:
			c.KeptImages = removed.KeptImages
			result.Deleted = append(result.Deleted, c)
		}
	}
	if err := a.printDiscarded(result); err != nil {
		return err
	}
	if failed := len(planned.Deleted) - len(result.Deleted); failed > 0 {
		return exit.New(exit.Failed, phrase.CountOf(failed, "stale copy", "stale copies")+" could not be deleted", "")
	}
	return nil
}

func (a *app) printDiscarded(result discardedCopies) error {
	return a.Print(result, func(p *ui.Page) { p.DiscardedCopies("deleted", result.host, result.Deleted, result.Kept) })
}

// planDiscards divides the stale copies into those that are safe to delete and the others. If args names a host, it considers only
// that host's copies.
func planDiscards(s *ft.Status, args []string) (discardedCopies, error) {
	planned := discardedCopies{Deleted: []ft.StaleCopy{}, Kept: []ft.StaleCopy{}}
	if len(args) > 0 {
		host := ft.HostID(args[0])
		planned.host = host
		if !slices.ContainsFunc(s.Hosts, func(h ft.HostStatus) bool { return h.Name == host }) {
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
