package automation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// defaultKeep is the minimum retention of a requested restore point, as with ftctl points --now.
const defaultKeep = 7 * 24 * time.Hour

// ListRestorePoints implements published.Service.
func (s *Service) ListRestorePoints(ctx context.Context, r published.RestorePointsRequest) (published.RestorePointList, error) {
	list := published.RestorePointList{RestorePoints: []published.RestorePoint{}}
	status, g, err := s.findGuest(ctx, r.Guest)
	if err != nil {
		return list, err
	}
	archives := slices.DeleteFunc(status.Archives, func(a ft.Archive) bool { return a.Name != cmp.Or(r.Archive, a.Name) })
	if r.Archive != "" && len(archives) == 0 {
		return list, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("there is no archive %q", r.Archive)}
	}
	for _, archive := range archives {
		points, err := s.pointsAt(ctx, archive.Name, g.UUID)
		if err != nil {
			return list, err
		}
		for _, point := range points {
			list.RestorePoints = append(list.RestorePoints, pointOf(archive.Name, point))
		}
	}
	return list, nil
}

// pointsAt returns a guest's restore points on one archive, which may have none.
func (s *Service) pointsAt(ctx context.Context, archive, uuid string) ([]wire.PointSummary, error) {
	names, err := s.Cluster.ArchivedNames(ctx, archive)
	if _, hasPoints := names[uuid]; !hasPoints {
		return nil, err
	}
	archived, err := s.Cluster.ArchivedGuest(ctx, archive, uuid)
	return archived.Points, err
}

func pointOf(archive string, p wire.PointSummary) published.RestorePoint {
	return published.RestorePoint{
		Archive: archive, Number: p.Number, Taken: p.Taken, Bytes: int64(p.Bytes), Frozen: p.Frozen, KeepS: p.KeepS, Reason: p.Reason, Damaged: p.Damaged,
	}
}

// TakeRestorePoint implements published.Service.
func (s *Service) TakeRestorePoint(ctx context.Context, r published.GuestChange[published.NewRestorePoint]) (published.Task, error) {
	return submit(ctx, s, r, actionTakePoint, func(guest string) string { return "take a restore point of " + guest })
}

// pointRequest returns the request for one archive. The archive recognises it by the task's ID, so a resumed task gets the restore
// point that an earlier leader has requested.
func (j *job) pointRequest(archive string, want published.NewRestorePoint) wire.PointRequest {
	return wire.PointRequest{
		ID: cmp.Or(j.task.ID, "dry-run"), Archive: archive, UUID: j.guest.UUID, Reason: j.Reason, Freeze: want.Freeze,
		KeepS: cmp.Or(valueOf(want.KeepS), int64(defaultKeep/time.Second)),
	}
}

func (j *job) checkTakePoint(ctx context.Context, want published.NewRestorePoint) (changes bool, err error) {
	if err := cmp.Or(j.requirePair(), operation.CheckArchived(j.guest)); err != nil {
		return false, err
	}
	// The request is accepted if any archive answers, because the task continues with the others if one fails.
	for _, archived := range j.guest.Archived {
		if _, err = j.Cluster.RequestPoint(api.DryRun(ctx), j.pointRequest(archived.Archive, want)); err == nil {
			break
		}
	}
	return true, err
}

// takePoint takes a restore point at each archive that has not delivered one for this task. It returns the first error.
func (j *job) takePoint(ctx context.Context, want published.NewRestorePoint) error {
	firstErr := operation.CheckArchived(j.guest)
	for _, archived := range j.guest.Archived {
		if slices.ContainsFunc(j.saved.RestorePoints, func(p published.RestorePoint) bool { return p.Archive == archived.Archive }) {
			continue
		}
		point, err := j.TakePoint(ctx, j.pointRequest(archived.Archive, want))
		if err == nil {
			j.saved.RestorePoints = append(j.saved.RestorePoints, pointOf(archived.Archive, point))
			err = operation.CheckFrozen(want.Freeze, point)
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return firstErr
}
