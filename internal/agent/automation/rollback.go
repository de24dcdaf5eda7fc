package automation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/archive/restore"
	"ftagent/internal/archive/store"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/goals"
	restoring "ftagent/internal/operation/restore"
)

// defaultShutdownWait is how long a guest has to shut down before a rollback, as with ftctl restore.
const defaultShutdownWait = 2 * time.Minute

// RestoreGuest implements published.Service.
func (s *Service) RestoreGuest(ctx context.Context, r published.GuestChange[published.Restore]) (published.Task, error) {
	var guests []overview.GuestStatus
	var findErr error
	describe := func(scope operation.Scope, p *preview) *restoring.Restore {
		guests, findErr = guestsToRollBack(p, r.Body.With)
		scope.Guests = operation.ScopeOfGuests(guests...).Guests
		return &restoring.Restore{Scope: scope}
	}
	return submitFor(ctx, s, r, describe, func(goal *restoring.Restore, p *preview) error {
		if findErr != nil {
			return findErr
		}
		for _, g := range guests {
			if g.Lost != nil {
				return refused(g.Name+" has no usable copy that could be rolled back", text.Command("ftctl restore {} --in-place", g.Name)+" restores it")
			}
		}
		sources, err := s.findSources(ctx, p, guests, r.Body)
		if err != nil {
			return err
		}
		for i, g := range guests {
			goal.Restorations = append(goal.Restorations, restoring.Restoration{
				Request: wire.RestoreRequest{
					Guest: g.Name, UUID: g.UUID, Host: g.Host, Source: sources[i], NoUndo: r.Body.NoUndo, Overcommit: r.Body.Overcommit, StayOff: r.Body.NoStart,
					ShutdownS: *cmp.Or(r.Body.ShutdownS, new(int64(defaultShutdownWait/time.Second))),
				},
				RepeatCommand: rollbackCommand(p.status, guests, sources[0], r.Body.NoStart),
			})
		}
		goal.Join()
		if !r.DryRun { // The preview may take long, and the task finds out the same.
			return nil
		}
		p.run.IsDryRun = true
		_, err = p.run.Plan(ctx, goals.Planner(goal, s.Cluster))
		return err
	})
}

// guestsToRollBack returns the guest of a request, followed by the others that it names.
func guestsToRollBack(p *preview, others []string) ([]overview.GuestStatus, error) {
	guests := []overview.GuestStatus{p.guest}
	for _, name := range others {
		g, err := operation.FindGuest(&p.status, name)
		if err != nil {
			return guests, err
		}
		if slices.ContainsFunc(guests, func(other overview.GuestStatus) bool { return other.UUID == g.UUID }) {
			return guests, &ft.Fault{Code: ft.FaultInput, Text: g.Name + " is named twice"}
		}
		guests = append(guests, g)
	}
	return guests, nil
}

// rollbackCommand returns the command that repeats a rollback. source is that of the first guest.
func rollbackCommand(s overview.Status, guests []overview.GuestStatus, source ft.RestoreSource, noStart bool) string {
	var names []string
	for _, g := range guests {
		names = append(names, g.Name)
	}
	words := []string{fmt.Sprint("ftctl restore {} --in-place --at ", source.Point)}
	if noStart {
		words = append(words, "--no-start")
	}
	return text.Command(strings.Join(words, " ")+restoring.ArchiveFlag(s, source), names...)
}

// findSources returns the restore point that a request selects for the first guest, and those of the same instant for the others.
func (s *Service) findSources(ctx context.Context, p *preview, guests []overview.GuestStatus, want published.Restore) (sources []ft.RestoreSource, err error) {
	archive, err := archiveOf(p, want.Archive)
	if err != nil {
		return nil, err
	}
	var histories []restore.History
	for _, g := range guests {
		archived, err := s.archivedGuest(ctx, archive, g.UUID)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(archived.RecoveryInstances, ft.RecoveryInstance.Serves) {
			return nil, refused(fmt.Sprintf("%s is running as a recovery instance on the archive %s", g.Name, archive), "")
		}
		histories = append(histories, restore.HistoryFrom(archived))
	}
	points := histories[0].Points
	i := slices.IndexFunc(points, func(point store.Point) bool { return point.Number == want.Point })
	switch {
	case i < 0:
		return nil, notFound(fmt.Sprintf("the archive %s has no restore point %d of %s", archive, want.Point, p.guest.Name))
	case points[i].Damaged != "":
		return nil, refused(fmt.Sprintf("restore point %d of %s is damaged: %s", want.Point, p.guest.Name, points[i].Damaged), "")
	}
	points = points[i : i+1]
	if len(guests) > 1 {
		histories[0].Points = points
		points, _ = restore.CommonInstant(histories, time.Time{}) // Without one, there are no points.
	}
	if len(points) == 0 {
		return nil, refused(fmt.Sprintf("restore point %d of %s was not taken at one instant with intact ones of the other guests", want.Point, p.guest.Name), "")
	}
	for i, g := range guests {
		sources = append(sources, ft.RestoreSource{Archive: archive, UUID: g.UUID, Point: points[i].Number})
	}
	return sources, nil
}

// archiveOf returns the archive that a request names, or else the only one that may read the request's guest.
func archiveOf(p *preview, named string) (string, error) {
	var archives []string
	for _, archive := range p.status.Archives {
		if archive.Name == named || named == "" && archive.Opened.MayRead(p.guest.UUID, p.guest.Name) {
			archives = append(archives, archive.Name)
		}
	}
	switch {
	case len(archives) > 1:
		return "", &ft.Fault{Code: ft.FaultInput, Text: "the guest's archives are " + text.List(archives), Hint: `name one in "archive"`}
	case len(archives) == 0 && named != "":
		return "", &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("there is no archive %q", named)}
	case len(archives) == 0:
		return "", refused("no archive may read "+p.guest.Name, "")
	}
	return archives[0], nil
}
