package operation

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// TakePoint is the goal of taking a restore point of a guest at each of its archives.
type TakePoint struct {
	Scope
	Outcome[[]TakenPoint]
	KeepS  int64 `json:"keep_s"`
	Freeze bool  `json:"freeze,omitempty"`
}

// TakenPoint is a new restore point on an archive.
type TakenPoint struct {
	Archive string            `json:"archive"`
	Point   wire.PointSummary `json:"point"`
}

func (g *TakePoint) String() string { return "take a restore point of " + g.Names() }

func (g *TakePoint) action() string { return actionTakePoint }

// request returns the request for one archive. The archive recognises it by the task's ID, so a resumed task gets the restore point
// that an earlier leader has requested.
func (g *TakePoint) request(j *job, archive string) wire.PointRequest {
	return wire.PointRequest{ID: j.task.ID, Archive: archive, UUID: g.Guests[0].UUID, Reason: j.Reason, Freeze: g.Freeze, KeepS: g.KeepS}
}

// archives returns what each of the guest's archives has of it.
func (g *TakePoint) archives(j *job) ([]ft.Archived, error) {
	guest, p, err := j.find(g.Guests[0])
	if p == nil {
		return nil, cmp.Or(err, NotProtected(guest.Name))
	}
	return guest.Archived, CheckArchived(guest)
}

// check accepts the goal if any archive does, because run continues with the others if one fails.
func (g *TakePoint) check(ctx context.Context, j *job) (changes bool, err error) {
	archives, err := g.archives(j)
	for _, archived := range archives {
		if _, err = j.Cluster.RequestPoint(api.DryRun(ctx), g.request(j, archived.Archive)); err == nil {
			break
		}
	}
	return true, err
}

// run takes a restore point at each archive that has not delivered one for this task. It returns the first error.
func (g *TakePoint) run(ctx context.Context, j *job) error {
	archives, firstErr := g.archives(j)
	for _, archived := range archives {
		if slices.ContainsFunc(g.Result, func(taken TakenPoint) bool { return taken.Archive == archived.Archive }) {
			continue
		}
		point, err := j.TakePoint(ctx, g.request(j, archived.Archive))
		if err == nil {
			g.Result = append(g.Result, TakenPoint{archived.Archive, point})
			j.saved.RestorePoints = append(j.saved.RestorePoints, published.RestorePointOf(archived.Archive, point))
			j.noteDone(ctx, fmt.Sprintf("it has restore point %d at the archive %s", point.Number, archived.Archive))
			err = CheckFrozen(g.Freeze, point)
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return firstErr
}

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
