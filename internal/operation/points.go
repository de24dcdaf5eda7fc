package operation

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// Archives is the part of Cluster whose requests are forwarded to the archives (the backup servers).
type Archives interface {
	ArchivedNames(ctx context.Context, archive string) (map[string]string, error)
	ArchivedGuest(ctx context.Context, archive, uuid string) (wire.ArchivedGuest, error)
	RequestPoint(ctx context.Context, r wire.PointRequest) (wire.PointProgress, error)
	Restore(ctx context.Context, r wire.RestoreRequest) (wire.OperationResponse, error)
}

// transferProgressInterval is how often the progress of a transfer to or from an archive is shown.
const transferProgressInterval = 10 * time.Second

// CheckArchived returns an error if no archive takes restore points of a guest.
func CheckArchived(g ft.GuestStatus) error {
	if len(g.Archived) > 0 {
		return nil
	}
	return exit.New(exit.Refused, fmt.Sprintf("%s gets no restore points, because %s", g.Name, cmp.Or(g.NoPoints, "the cluster has no archive")), "ftctl archive invite adds one")
}

// CheckFrozen returns an error if a freeze of the guest's file systems was requested for a restore point, and has failed.
func CheckFrozen(requested bool, point wire.PointSummary) error {
	if requested && point.Unfrozen != "" {
		return exit.New(exit.Failed, "the file systems were not frozen, so the restore point is only crash-consistent", "")
	}
	return nil
}

// TakePoint asks an archive to create a restore point now, and waits until it is complete. It polls by repeating the request
// with the same ID, which is random unless the request has one. Temporary errors are retried, except on the first request.
func (r *Runner) TakePoint(ctx context.Context, requested wire.PointRequest) (wire.PointSummary, error) {
	requested.ID = cmp.Or(requested.ID, rand.Text())
	request := requested
	lastShown := time.Now()
	for retryFor := time.Duration(0); ; retryFor = pairChangeTimeout {
		progress, err := retry(ctx, pollFast, retryFor, transient, func() (wire.PointProgress, error) { return r.Cluster.RequestPoint(ctx, request) })
		switch {
		case interrupted(ctx):
			return wire.PointSummary{}, exit.New(exit.Interrupted, "interrupted: the archive continues to create the restore point", "ftctl points GUEST lists it when it is complete")
		case err != nil:
			return wire.PointSummary{}, err
		case progress.Point != nil:
			return *progress.Point, nil
		case time.Since(lastShown) > transferProgressInterval && progress.Pull != (ft.PullProgress{}):
			lastShown = time.Now()
			r.Report.Say("  %s", summary.PullProgress(&progress.Pull))
		}
		request = requested
		if progress.Accepted {
			request.KeepS = 0 // Without KeepS the request only polls, so it cannot create a second restore point.
		}
		_ = clock.Sleep(ctx, pollFast) // If ctx has ended, the next request returns immediately.
	}
}
