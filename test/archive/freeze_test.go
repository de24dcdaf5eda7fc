//go:build lab

package archive

import (
	"context"
	"errors"
	"strings"
	"testing"

	"ftagent/internal/archive"
	"ftagent/internal/base/pace"
	"ftagent/internal/ft/wire"
)

// withRunningGuest is a rig whose catalog lists the guest as running.
type withRunningGuest struct{ *rig }

func (r withRunningGuest) Catalog(ctx context.Context, report *wire.ArchiveReport) (wire.Catalog, error) {
	catalog, err := r.rig.Catalog(ctx, report)
	catalog.Running = r.uuids
	return catalog, err
}

func TestTheDefaultFreezeNeverCostsARestorePoint(t *testing.T) {
	r := newRig(t)
	r.start(4 * mib)
	works := func(context.Context, bool) error { return nil }
	for _, tt := range []struct {
		name, scratch string
		freeze        func(context.Context, bool) error
		wantFrozen    bool
		wantNote      string
	}{
		{name: "no guest agent", scratch: "/nonexistent"},
		{name: "a guest agent", scratch: r.scratch, freeze: works, wantFrozen: true},
		{name: "the freeze fails", scratch: r.scratch, freeze: func(context.Context, bool) error { return errors.New("no answer") }, wantNote: "no answer"},
		{name: "the capture fails", scratch: "/nonexistent", freeze: works, wantNote: "scratch file"},
	} {
		r.scratch, r.freeze = tt.scratch, tt.freeze
		puller := archive.Puller{Hosts: withRunningGuest{r}, Settings: r.settings, Limit: &pace.Limit{}, Now: r.now, FreezeIfHarmless: true}
		point, _, err := puller.Pull(t.Context(), r.guest)
		hasNote := strings.Contains(point.Unfrozen, tt.wantNote) && (point.Unfrozen == "") == (tt.wantNote == "")
		if r.serving.Wait(); err != nil || point.Frozen != tt.wantFrozen || !hasNote {
			t.Errorf("%s: got %+v, %v", tt.name, point.Occasion, err)
		}
	}
}
