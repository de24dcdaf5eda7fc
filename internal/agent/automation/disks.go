package automation

import (
	"context"
	"fmt"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/disk"
)

// ResizeDisk implements published.Service.
func (s *Service) ResizeDisk(ctx context.Context, r published.GuestChange[published.Resize]) (published.Task, error) {
	growth := wire.Growth{Disk: r.Body.Disk, Bytes: uint64(r.Body.SizeMiB) << 20, Overcommit: r.Body.Overcommit}
	return submitFor(ctx, s, r, func(scope operation.Scope, _ *preview) *disk.Resize {
		return &disk.Resize{Scope: scope, To: growth}
	}, nil)
}

// VerifyGuest implements published.Service.
func (s *Service) VerifyGuest(ctx context.Context, r published.GuestChange[struct{}]) (published.Task, error) {
	return submitFor(ctx, s, r, func(scope operation.Scope, _ *preview) *disk.Verify {
		return &disk.Verify{Scope: scope}
	}, nil)
}

// ListStaleCopies implements published.Service.
func (s *Service) ListStaleCopies(ctx context.Context, _ struct{}) (published.StaleCopyList, error) {
	status, err := s.Cluster.Status(ctx)
	list := published.StaleCopyList{StaleCopies: []published.StaleCopy{}}
	for _, c := range status.StaleCopies {
		list.StaleCopies = append(list.StaleCopies, published.StaleCopy{Guest: c.Name, UUID: c.UUID, Host: string(c.Host), Safe: c.Safe, Unique: c.Unique, Reason: c.Reason})
	}
	return list, err
}

// DiscardStaleCopy implements published.Service. It looks for the guest only among the stale copies, because it may have been deleted.
func (s *Service) DiscardStaleCopy(ctx context.Context, r published.GuestChange[published.Discard]) (published.Task, error) {
	status, err := s.Cluster.Status(ctx)
	if err != nil {
		return published.Task{}, err
	}
	host := ft.HostID(r.Body.Host)
	stale := disk.FindCopy(&status, r.Guest, host)
	if stale == nil {
		return finishedTask("discard", fmt.Sprintf("delete the stale copy of %s on %s", r.Guest, host), false, r.ChangeOptions), requireReported(&status, host)
	}
	return submit(ctx, s, s.newPreview(ctx, status), r.ChangeOptions, r.Body, disk.DiscardOf(*stale), func(goal *disk.Discard, p *preview) error {
		if !stale.Safe && !r.Body.Force {
			return refused(phrase.StaleCopy(*stale)+" is not known to be safe to delete; "+stale.Reason, `set "force" to true to delete it`)
		}
		return s.noteEffect(ctx, p, goal)
	})
}

// requireReported returns an error unless the status shows all stale copies of a host.
func requireReported(status *overview.Status, name ft.HostID) error {
	switch host := status.HostsByName()[name]; {
	case !status.Settled:
		return &ft.Fault{Code: ft.FaultUnavailable, Text: "not all hosts have reported their stale copies yet", NotApplied: true}
	case host == nil:
		return notFound(fmt.Sprintf("there is no host %q", name))
	case host.State != ft.StateAlive:
		return refused(fmt.Sprintf("%s is %v, so its stale copies are not known", name, host.State), "")
	}
	return nil
}
