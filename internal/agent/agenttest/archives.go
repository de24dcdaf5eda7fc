package agenttest

import (
	"context"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// ArchivedGuests has the guests of an archive by their UUIDs.
type ArchivedGuests = map[string]wire.ArchivedGuest

// ArchivedNames implements api.Restores.
func (a *Agent) ArchivedNames(_ context.Context, archive string) (map[string]string, error) {
	a.Lock()
	defer a.Unlock()
	names := map[string]string{}
	for uuid, g := range a.Archived[archive] {
		names[uuid] = g.Name
	}
	return names, nil
}

// ArchivedGuest implements api.Restores.
func (a *Agent) ArchivedGuest(_ context.Context, archive, uuid string) (wire.ArchivedGuest, error) {
	a.Lock()
	defer a.Unlock()
	g, isArchived := a.Archived[archive][uuid]
	if !isArchived {
		return g, fault(ft.FaultRefused, "", "no restore points")
	}
	return g, nil
}

// RequestPoint implements api.Restores. Like a real archive, it takes one restore point for each ID.
func (a *Agent) RequestPoint(ctx context.Context, r wire.PointRequest) (wire.PointProgress, error) {
	if api.IsDryRun(ctx) || ctx.Err() != nil {
		return wire.PointProgress{}, ctx.Err()
	}
	a.Lock()
	key := [2]string{r.Archive, r.ID}
	point, isTaken := a.points[key]
	if !isTaken {
		g := a.Archived[r.Archive][r.UUID]
		point = wire.PointSummary{Number: len(g.Points) + 1, Occasion: wire.Occasion{KeepS: r.KeepS}}
		g.Name, g.Points = operation.GuestWithUUID(a.status(), r.UUID).Name, append(g.Points, point)
		a.Archived[r.Archive][r.UUID] = g
		if a.points == nil {
			a.points = map[[2]string]wire.PointSummary{}
		}
		a.points[key] = point
	}
	a.Unlock()
	return wire.PointProgress{Accepted: true, Point: &point}, a.endStep(ctx)
}

// endStep returns the error of a step that has taken effect.
func (a *Agent) endStep(ctx context.Context) error {
	if a.AfterStep != nil {
		a.AfterStep()
	}
	return ctx.Err()
}

// Restore implements api.Restores. The guest's host completes each step at once, and Reported shows its progress.
func (a *Agent) Restore(ctx context.Context, r wire.RestoreRequest) (wire.OperationResponse, error) {
	hasFinished, err := a.restore(ctx, r)
	if hasFinished {
		err = a.endStep(ctx)
	}
	return wire.OperationResponse{Changed: err == nil}, err
}

func (a *Agent) restore(ctx context.Context, r wire.RestoreRequest) (hasFinished bool, _ error) {
	a.Lock()
	defer a.Unlock()
	if err := a.receive(ctx, r); err != nil {
		return false, err
	}
	progress := ft.RestoreProgress{Request: r.ID, Guest: r.Guest, UUID: r.UUID, Host: r.Host, Source: r.Source, Stage: ft.RestoreReady, NoUndo: a.NoUndo}
	switch {
	case a.OnRestore != nil:
		return false, a.OnRestore(r)
	case api.IsDryRun(ctx):
	case r.Do == wire.RestorePrepare:
		a.Reported.Restores = []ft.RestoreProgress{progress}
	case r.Do == wire.RestoreFinish:
		progress.Stage = ft.RestoreDone
		a.Reported.Restores = []ft.RestoreProgress{progress}
		return true, nil
	default:
		a.Reported.Restores = nil
	}
	return false, nil
}

// PreviewRestore implements api.Restores.
func (a *Agent) PreviewRestore(context.Context, wire.RestoreRequest) (wire.RestorePreview, error) {
	return wire.RestorePreview{Notes: a.PreviewNotes, NoUndo: a.NoUndo, Interfaces: 2}, a.PreviewErr
}

// ChangeArchive implements api.Operator. It names a host that is never asked.
func (a *Agent) ChangeArchive(ctx context.Context, c wire.ArchiveChange) (wire.ArchiveChangeResponse, error) {
	return accept(ctx, a, c, wire.ArchiveChangeResponse{Hosts: wire.Addresses{"host-a": "127.0.0.1:1"}})
}
