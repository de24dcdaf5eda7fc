package automation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

const (
	// defaultKeep is the minimum retention of a requested restore point, as with ftctl points --now.
	defaultKeep = 7 * 24 * time.Hour
	// defaultShutdownWait is how long a guest has to shut down before a rollback, as with ftctl restore.
	defaultShutdownWait = 2 * time.Minute
)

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
		archived, err := s.archivedGuest(ctx, archive.Name, g.UUID)
		if err != nil {
			return list, err
		}
		for _, point := range archived.Points {
			list.RestorePoints = append(list.RestorePoints, published.RestorePointOf(archive.Name, point))
		}
	}
	return list, nil
}

// archivedGuest returns what one archive has of a guest. That is the zero value if it has no restore points.
func (s *Service) archivedGuest(ctx context.Context, archive, uuid string) (wire.ArchivedGuest, error) {
	names, err := s.Cluster.ArchivedNames(ctx, archive)
	if _, hasPoints := names[uuid]; !hasPoints {
		return wire.ArchivedGuest{}, err
	}
	return s.Cluster.ArchivedGuest(ctx, archive, uuid)
}

// TakeRestorePoint implements published.Service.
func (s *Service) TakeRestorePoint(ctx context.Context, r published.GuestChange[published.NewRestorePoint]) (published.Task, error) {
	return submitFor(ctx, s, r, func(scope operation.Scope, _ *preview) *operation.TakePoint {
		return &operation.TakePoint{Scope: scope, KeepS: cmp.Or(valueOf(r.Body.KeepS), int64(defaultKeep/time.Second)), Freeze: r.Body.Freeze}
	}, nil)
}

// RestoreGuest implements published.Service.
func (s *Service) RestoreGuest(ctx context.Context, r published.GuestChange[published.Restore]) (published.Task, error) {
	describe := func(scope operation.Scope, _ *preview) *operation.Restore { return &operation.Restore{Scope: scope} }
	return submitFor(ctx, s, r, describe, func(goal *operation.Restore, p *preview) error {
		name := text.Shell(p.guest.Name)
		if p.guest.Lost != nil {
			return refused(p.guest.Name+" has no usable copy that could be rolled back", "ftctl restore "+name+" --in-place restores it")
		}
		source, err := s.findSource(ctx, p, r.Body)
		if err != nil {
			return err
		}
		if why := operation.WhyNoUndo(p.guest); why != "" && r.DryRun && !r.Body.NoUndo { // In a real run, the host finds out.
			return refused(operation.DescribeNoUndo(p.guest.Name, why), `set "no_undo" to true to accept the loss`)
		}
		rollback := operation.Restoration{
			Request: wire.RestoreRequest{
				Guest: p.guest.Name, UUID: p.guest.UUID, Host: p.guest.Host, Source: source, NoUndo: r.Body.NoUndo, Overcommit: r.Body.Overcommit,
				ShutdownS: *cmp.Or(r.Body.ShutdownS, new(int64(defaultShutdownWait/time.Second))),
			},
			RepeatCommand: fmt.Sprintf("ftctl restore %s --in-place --at %d%s", name, source.Point, operation.ArchiveFlag(p.status, source)),
		}
		goal.Restorations = []operation.Restoration{rollback}
		return nil
	})
}

// findSource returns the restore point that a request selects for the guest, or the reason why it cannot be restored.
func (s *Service) findSource(ctx context.Context, p *preview, want published.Restore) (source ft.RestoreSource, err error) {
	var archives []string
	for _, archive := range p.status.Archives {
		if archive.Name == want.Archive || want.Archive == "" && archive.Opened.MayRead(p.guest.UUID, p.guest.Name) {
			archives = append(archives, archive.Name)
		}
	}
	switch {
	case len(archives) > 1:
		return source, &ft.Fault{Code: ft.FaultInput, Text: "the guest's archives are " + text.List(archives), Hint: `name one in "archive"`}
	case len(archives) == 0 && want.Archive != "":
		return source, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("there is no archive %q", want.Archive)}
	case len(archives) == 0:
		return source, refused("no archive may read "+p.guest.Name, "")
	}
	source = ft.RestoreSource{Archive: archives[0], UUID: p.guest.UUID, Point: want.Point}
	archived, err := s.archivedGuest(ctx, source.Archive, source.UUID)
	if err != nil {
		return source, err
	}
	switch i := slices.IndexFunc(archived.Points, func(point wire.PointSummary) bool { return point.Number == want.Point }); {
	case slices.ContainsFunc(archived.RecoveryInstances, ft.RecoveryInstance.Serves):
		err = refused(fmt.Sprintf("%s is running as a recovery instance on the archive %s", p.guest.Name, source.Archive), "")
	case i < 0:
		err = notFound(fmt.Sprintf("the archive %s has no restore point %d of %s", source.Archive, want.Point, p.guest.Name))
	case archived.Points[i].Damaged != "":
		err = refused(fmt.Sprintf("restore point %d of %s is damaged: %s", want.Point, p.guest.Name, archived.Points[i].Damaged), "")
	}
	return source, err
}
