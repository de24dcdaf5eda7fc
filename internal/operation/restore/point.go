package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/archive/instant"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
)

// TakePoint is the goal of taking a restore point of a guest at each of its archives, or those of several guests at one instant.
type TakePoint struct {
	operation.Scope
	operation.Outcome[[]TakenPoint]
	KeepS  int64 `json:"keep_s"`
	Freeze bool  `json:"freeze,omitempty"`

	archives   []string // archives back up all of the guests. The first plan finds them.
	asked      int      // asked counts the archives that this run has dealt with.
	err        error    // err is the first error. The other restore points are still taken.
	isCutShort bool     // isCutShort is true if a cancellation has prevented a restore point.
}

// TakenPoint is a new restore point on an archive.
type TakenPoint struct {
	Archive string            `json:"archive"`
	UUID    string            `json:"uuid"`
	Point   wire.PointSummary `json:"point"`
}

func (g *TakePoint) String() string { return "take a restore point of " + g.Names() }

// Action implements operation.Goal.
func (g *TakePoint) Action() string { return operation.ActionTakePoint }

// Plan is the goal's operation.Planner.
func (g *TakePoint) Plan(ctx context.Context, l Leader, s *operation.State) (e operation.Effect, err error) {
	if g.archives == nil {
		if g.archives, err = g.findArchives(s); err != nil {
			return e, err
		}
	}
	if s.Phase != operation.Running {
		if err := g.check(ctx, l); err != nil {
			return e, err
		}
	}
	for _, archive := range g.archives[g.asked:] {
		step := operation.Step{Name: fmt.Sprintf("the backup of %s at the archive %s", g.Names(), archive), Kind: operation.Final}
		if s.IsResumed && s.Cancel != nil { // Only the archive knows whether an earlier leader has asked it.
			step.Kind = operation.Closing
		}
		step.Do = func(ctx context.Context, r *operation.Run) error {
			g.asked++
			g.takeAt(ctx, l, r, archive, step.Kind == operation.Closing)
			return nil
		}
		e.Add(step)
	}
	if g.isCutShort {
		err = operation.ErrStopped
	}
	e.Finish = func(context.Context, *operation.Run) error { return cmp.Or(g.err, g.checkTogether()) }
	return e, err
}

func (g *TakePoint) findArchives(s *operation.State) ([]string, error) {
	var guests []overview.GuestStatus
	for _, wanted := range g.Guests {
		guest, p, err := s.Find(wanted)
		if p == nil {
			return nil, cmp.Or(err, operation.NotProtected(guest.Name))
		}
		guests = append(guests, guest)
	}
	return CommonArchives(guests)
}

// check accepts the goal if any request would be accepted, because the run continues with the others if one fails.
func (g *TakePoint) check(ctx context.Context, l Leader) (err error) {
	for _, archive := range g.archives {
		for _, guest := range g.Guests {
			if _, err = l.RequestPoint(api.DryRun(ctx), g.request("dry-run", archive, guest)); err == nil {
				return nil
			}
		}
	}
	return err
}

func (g *TakePoint) request(id, archive string, guest operation.Guest) wire.PointRequest {
	request := wire.PointRequest{ID: id, Archive: archive, UUID: guest.UUID, Freeze: g.Freeze, KeepS: g.KeepS}
	for _, other := range g.Guests {
		if len(g.Guests) > 1 {
			request.With = append(request.With, other.UUID)
		}
	}
	return request
}

// takeAt takes the guests' restore points at one archive. The archive recognises a request by the task's ID, so a resumed task gets the
// restore point that an earlier leader has requested. With onlyPolls, it requests no new one.
func (g *TakePoint) takeAt(ctx context.Context, l Leader, r *operation.Run, archive string, onlyPolls bool) {
	r.IfInterrupted("interrupted: the archive continues to create the restore point", "ftctl points GUEST lists it when it is complete")
	for _, guest := range g.Guests {
		request := g.request(r.TaskID(), archive, guest)
		request.Reason = r.Reason
		if onlyPolls {
			request.KeepS = 0
		}
		point, err := awaitPoint(ctx, l, r, request)
		if errors.Is(err, operation.ErrStopped) {
			g.isCutShort = true
			continue
		}
		if err != nil {
			r.RecordFailure(guest, err)
			g.err = cmp.Or(g.err, err)
			continue
		}
		g.Result = append(g.Result, TakenPoint{Archive: archive, UUID: guest.UUID, Point: point})
		r.Saved.RestorePoints = append(r.Saved.RestorePoints[:min(len(r.Saved.RestorePoints), len(g.Result)-1)], published.RestorePointOf(archive, point))
		subject := guest.Name
		if len(g.Guests) == 1 {
			subject = "it"
		}
		r.Record(guest, fmt.Sprintf("%s has restore point %d at the archive %s", subject, point.Number, archive))
		if g.Freeze && point.Unfrozen != "" {
			g.err = cmp.Or(g.err, error(exit.New(exit.Failed, "the file systems were not frozen, so the restore point is only crash-consistent", "")))
		}
	}
}

// awaitPoint asks an archive for a restore point, and waits until it is complete. It polls by repeating the request. It returns
// operation.ErrStopped if the operation is cancelled, and the archive has not accepted the request.
func awaitPoint(ctx context.Context, l Leader, r *operation.Run, request wire.PointRequest) (wire.PointSummary, error) {
	var progress wire.PointProgress
	err := r.Try(ctx, func() (err error) {
		progress, err = l.RequestPoint(ctx, request)
		return err
	})
	if err != nil {
		return wire.PointSummary{}, err
	}
	answeredAt := time.Now()
	askedAt := time.Now()
	shownAt := time.Now()
	_, waitErr := r.AwaitWork(ctx, operation.NoLimit, func() bool {
		if progress.Point != nil || time.Since(askedAt) < pointPollInterval {
			return progress.Point != nil
		}
		poll := request
		if progress.Accepted || r.Cancel != nil {
			poll.KeepS = 0 // Without KeepS the request only polls, so it cannot create a second restore point.
		}
		var latest wire.PointProgress
		askedAt = time.Now()
		if latest, err = l.RequestPoint(ctx, poll); err != nil {
			return !operation.IsTransient(err) || time.Since(answeredAt) > operation.PairChangeTimeout
		}
		progress, answeredAt = latest, time.Now()
		if time.Since(shownAt) > progressInterval && progress.Pull != (ft.PullProgress{}) {
			shownAt = time.Now()
			r.Say("  %s", summary.PullProgress(&progress.Pull))
		}
		return progress.Point != nil || r.Cancel != nil && !progress.Accepted
	})
	if progress.Point == nil {
		return wire.PointSummary{}, cmp.Or(waitErr, err, operation.ErrStopped)
	}
	return *progress.Point, nil
}

// pointPollInterval is the shortest time between two requests to an archive about a restore point.
const pointPollInterval = 500 * time.Millisecond

// CommonArchives returns the names of the archives that can take restore points of all guests at one instant. It fails if there is
// none.
func CommonArchives(guests []overview.GuestStatus) (names []string, err error) {
	if len(guests) > instant.MembersMax {
		return nil, exit.New(exit.Usage, instant.ErrTooMany.Error(), "")
	}
	count := map[string]int{}
	for _, g := range guests {
		if err := checkArchived(g); err != nil {
			return nil, err
		}
		for _, archived := range g.Archived {
			count[archived.Archive]++
			if count[archived.Archive] == len(guests) {
				names = append(names, archived.Archive)
			}
		}
	}
	if len(names) == 0 {
		return nil, exit.New(exit.Refused, "no archive backs up all of these guests", "ftctl points lists the guests of each archive")
	}
	return names, nil
}

// checkArchived returns an error if no archive takes restore points of a guest.
func checkArchived(g overview.GuestStatus) error {
	if len(g.Archived) > 0 {
		return nil
	}
	return exit.New(exit.Refused, fmt.Sprintf("%s gets no restore points, because %s", g.Name, cmp.Or(g.NoPoints, "the cluster has no archive")), "ftctl archive invite adds one")
}

// checkTogether returns an error unless the new restore points of several guests at each archive are from one instant.
func (g *TakePoint) checkTogether() error {
	instants := map[string]string{} // by archive
	for _, taken := range g.Result {
		instants[taken.Archive] = cmp.Or(instants[taken.Archive], taken.Point.Instant)
		isTogether := taken.Point.Instant != "" && taken.Point.Instant == instants[taken.Archive]
		if len(g.Guests) > 1 && !isTogether {
			return exit.New(exit.Failed, fmt.Sprintf("the restore points at the archive %s are separate, and not from one instant", taken.Archive), "")
		}
	}
	return nil
}
