package ctl

import (
	"context"
	"fmt"

	"ftagent/internal/ctl/workflow"
	"ftagent/internal/ft"
)

// predictLimits says before a restore which of its usual steps will be missing: the new replicas, or the restore point for an undo.
func (r *returning) predictLimits(ctx context.Context, g returner) error {
	own := workflow.GuestWithUUID(r.before, g.Request.UUID)
	getsReplicas := !g.Copy && (g.Request.New || own.Pair != "")
	if getsReplicas && workflow.PauseOf(r.before) != nil {
		r.Say("  %s.", g.UnprotectedDuringPause())
	}
	if !r.dry || g.Request.New || g.Earlier.Stage != "" { // in a real run, the guest's host finds out whether there can be an undo
		return nil
	}
	if why := whyNoUndo(own); why != "" {
		return r.acceptNoUndo(ctx, g, why)
	}
	return nil
}

// whyNoUndo returns why the archive cannot save the present state of a guest, as far as the status shows, or "".
func whyNoUndo(own ft.GuestLine) string {
	switch {
	case own.Pair == "":
		return "the guest is not protected"
	case own.NoPoints != "":
		return own.NoPoints
	case own.State == ft.ServiceRunning && own.Replica == "":
		return "the guest has no current replica"
	}
	return ""
}

func (r *returning) acceptNoUndo(ctx context.Context, g returner, why string) error {
	loss := fmt.Sprintf("what %s has written in the cluster since its last point would be lost: %s", g.Request.Guest, why)
	return r.acceptLoss(ctx, r.unattended, loss)
}
