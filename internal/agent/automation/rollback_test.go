package automation

import (
	"context"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation/engine"
	"ftagent/internal/operation/restore"
)

func TestSeveralGuestsAreRolledBackToOneInstant(t *testing.T) {
	withFakeLeader(t, func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service) {
		noon := wire.Occasion{Instant: "noon"} // Only the restore points 2 and 7 are from one instant.
		archiveWeb(f, wire.PointSummary{Number: 1}, wire.PointSummary{Number: 2, Occasion: noon})
		f.Archived["far"]["u-2"] = wire.ArchivedGuest{Name: "db", Points: []wire.PointSummary{{Number: 1}, {Number: 7, Occasion: noon}}}
		f.Reported.Guests = append(f.Reported.Guests, overview.GuestStatus{Name: "db", UUID: "u-2", Host: "host-c", State: overview.ServiceRunning})
		request := published.Restore{RequestID: "1", Archive: "far", Point: 1, With: []string{"db"}, NoUndo: true}
		if _, err := s.RestoreGuest(ctx, changeOfWeb(request)); !ft.HasCode(err, ft.FaultRefused) || !strings.Contains(err.Error(), "not taken at one instant") {
			t.Errorf("got %v, want a refusal of separate restore points", err)
		}
		request.Point = 2
		sources, err := s.findSources(ctx, &preview{status: f.Reported, guest: f.Reported.Guests[0]}, f.Reported.Guests, request)
		if want := []ft.RestoreSource{{Archive: "far", UUID: "u-1", Point: 2}, {Archive: "far", UUID: "u-2", Point: 7}}; !slices.Equal(sources, want) {
			t.Errorf("got %v, %v, want %v", sources, err, want)
		}
		dryRun := changeOfWeb(request)
		dryRun.DryRun = true
		if _, err := s.RestoreGuest(ctx, dryRun); err != nil {
			t.Errorf("the dry run has got %v", err)
		}
		request.With = []string{"db", "u-1"}
		if _, err := s.RestoreGuest(ctx, changeOfWeb(request)); !ft.HasCode(err, ft.FaultInput) {
			t.Errorf("got %v, want an error for a guest that is named twice", err)
		}
	})
}

func TestTheDryRunOfARollbackAsksTheHostAboutTheUndoPoint(t *testing.T) {
	withFakeLeader(t, func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service) {
		archiveWeb(f, wire.PointSummary{Number: 1})
		f.Reported.Guests[0].Replica = "host-c"
		f.NoUndo = "max_requested allows no more"
		dryRun := changeOfWeb(published.Restore{RequestID: "1", Archive: "far", Point: 1})
		dryRun.DryRun = true
		if _, err := s.RestoreGuest(ctx, dryRun); !ft.HasCode(err, ft.FaultRefused) || !strings.Contains(err.Error(), f.NoUndo) {
			t.Errorf("got %v, want a refusal because there can be no undo point", err)
		}
	})
}

func TestACopyIsRefusedIfTheHostHasAnotherNameForItsOriginal(t *testing.T) {
	withFakeLeader(t, func(ctx context.Context, t *testing.T, f *fakeLeader, s *Service) {
		f.Reported.Hosts = hostB(ft.StateAlive, "")
		s.Operations.ReadGuest = func(context.Context, ft.HostID, string) (ft.Guest, error) { return ft.Guest{Name: "shop"}, nil }
		goal := restore.Of(f.Reported, []restore.Restoration{{Request: wire.RestoreRequest{Guest: "ftagent-restored-x", UUID: "u-2", Host: "host-c", New: true}}})
		goal.Original = scopeOfWeb.Guests[0]
		if _, _, err := s.Operations.Admit(api.DryRun(ctx), engine.Request{Goal: goal}); ft.CauseOf(err) != ft.CauseChanged {
			t.Errorf("got %v, want a refusal because web was renamed", err)
		}
	})
}
