package automation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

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
			list.RestorePoints = append(list.RestorePoints, published.RestorePointOf(archive.Name, point))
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

// TakeRestorePoint implements published.Service.
func (s *Service) TakeRestorePoint(ctx context.Context, r published.GuestChange[published.NewRestorePoint]) (published.Task, error) {
	return submitFor(ctx, s, r, func(scope operation.Scope, _ *preview) *operation.TakePoint {
		return &operation.TakePoint{Scope: scope, KeepS: cmp.Or(valueOf(r.Body.KeepS), int64(defaultKeep/time.Second)), Freeze: r.Body.Freeze}
	}, nil)
}
