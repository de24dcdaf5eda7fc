package ctl

import (
	"context"
	"time"

	"ftagent/internal/ft"
)

// previewTimeout gives a host the time to ask its archive and to look into the guest's images.
const previewTimeout = 25 * time.Second

// preview says how a guest differs from the state that it is rolled back to. It returns the refusal that the guest's host would give.
// With --all, a refusal is only a warning, because the other guests are still restored.
func (r *returning) preview(ctx context.Context, g returner) error {
	if g.Request.New || g.Earlier.Stage != "" {
		return nil
	}
	soon, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	preview, err := r.cl.PreviewRestore(soon, g.Request)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case ft.HasCode(err, ft.FaultRefused) && !r.all:
		return err
	case ft.HasCode(err, ft.FaultRefused):
		r.wouldFail++
		r.Warn("%v", err)
	case ft.CauseOf(err) == ft.CauseNoEndpoint:
		r.Warn("an agent is too old to list how %s differs from its restore point; an agent of version 0.6 matches disks only by their names", g.Request.Guest)
	case err != nil:
		r.Warn("%s could not be compared with its restore point (%v)", g.Request.Guest, err)
	}
	for _, note := range preview.Notes {
		r.Say("  %s: %s", g.Request.Guest, note)
	}
	for i := range r.answer.Restores {
		if r.answer.Restores[i].UUID == g.Request.UUID {
			r.answer.Restores[i].Notes = preview.Notes
		}
	}
	return nil
}
