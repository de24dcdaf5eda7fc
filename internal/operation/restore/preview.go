package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// This file tells the operator what a restore will do, and what it will lose. A rollback, which overwrites the disks of an existing
// guest, normally first saves the guest's current state as a restore point on the archive, so that it can be undone.

// previewTimeout gives a host enough time to query its archive and to inspect the guest's images.
const previewTimeout = 25 * time.Second

// Forecast is what a preview has found out about the restore of one guest.
type Forecast struct {
	// Notes says how the guest differs from the restore point that it is rolled back to.
	Notes []string
	// Loss describes data that would be lost, and about which the operator must still be asked. Consent sets Request.NoUndo.
	Loss string
	// IsRefused is true if the restore would fail. Only a goal with Several is accepted with such a guest.
	IsRefused bool

	noUndo string // noUndo is why the guest's current state cannot be saved.
}

// preview adds the remarks and the question to an effect, and sets the goal's forecasts.
func (g *Restore) preview(ctx context.Context, l Leader, s *operation.State, e *operation.Effect) error {
	log := e.Log()
	g.Forecasts = make([]Forecast, len(g.Restorations))
	for i, one := range g.Restorations {
		forecast := &g.Forecasts[i]
		if err := g.predict(ctx, l, s.Status, log, i); err != nil {
			return err
		}
		one.describe(log, s.Status, forecast.noUndo == "")
		one.describeLeftOff(log, s.Status)
		one.describeLostWrites(log)
		one.warnOfEmptyDisks(log)
		for _, note := range forecast.Notes {
			log.Say("  %s: %s", one.Request.Guest, note)
		}
		if one.getsReplicas(s.Status) && operation.PauseOf(s.Status) != nil {
			log.Say("  %s.", one.unprotectedDuringPause())
		}
	}
	g.describeJoint(log)
	for i := range g.Restorations {
		if err := g.weighLoss(s, log, i); err != nil {
			return err
		}
	}
	e.Question = "Continue?"
	return nil
}

// predict asks the host of the guest with index i about its rollback. With Several, the host's refusal is only a warning.
func (g *Restore) predict(ctx context.Context, l Leader, s overview.Status, log operation.Log, i int) error {
	one, forecast := g.Restorations[i], &g.Forecasts[i]
	if one.Request.New || one.continuesEarlier() {
		return nil
	}
	preview, err := AskHost(ctx, l, one.Request)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case operation.IsRefused(err) && !g.Several:
		return err
	case operation.IsRefused(err):
		forecast.IsRefused = true
		log.Warn("%v", err)
	case err != nil:
		log.Warn("%s could not be compared with its restore point (%v)", one.Request.Guest, err)
	}
	forecast.Notes = preview.Notes
	if open := one.reportedIn(s); !open.Mixed && !open.IsBarred() { // Otherwise the host keeps the undo point of the unfinished rollback.
		forecast.noUndo = cmp.Or(whyNoUndo(one.guestIn(s)), preview.NoUndo)
	}
	return nil
}

// AskHost returns what the host of a request predicts about the restore, or the host's refusal.
func AskHost(ctx context.Context, l operation.Archives, request wire.RestoreRequest) (wire.RestorePreview, error) {
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	return l.PreviewRestore(ctx, request)
}

// weighLoss refuses the restore of the guest with index i if it would lose data without the operator's consent, and nobody can be asked.
func (g *Restore) weighLoss(s *operation.State, log operation.Log, i int) error {
	one, forecast := g.Restorations[i], &g.Forecasts[i]
	loss := one.CertainLoss(s.Status)
	isAnnounced := loss != "" && s.IsDryRun && !s.IsConfirmed
	if loss == "" && forecast.noUndo != "" {
		loss = describeNoUndo(one.Request.Guest, forecast.noUndo)
	}
	switch {
	case loss == "":
	case one.Request.NoUndo, isAnnounced:
		log.Warn("%s", loss)
	case !s.IsDryRun && !s.IsConfirmed:
		forecast.Loss = loss
	case g.Several:
		forecast.IsRefused = true
		log.Warn("%s; --no-undo accepts the loss", loss)
	default:
		return LossNotAccepted(loss)
	}
	return nil
}

// LossNotAccepted returns the refusal of a restore that would lose data.
func LossNotAccepted(loss string) *exit.Error {
	return exit.New(exit.Refused, loss, "--no-undo accepts the loss")
}

// whyNoUndo returns the reason why the archive cannot save a guest's current state. It returns an empty string if the status
// shows no such reason.
func whyNoUndo(inCluster overview.GuestStatus) string {
	switch {
	case inCluster.Pair == "":
		return "the guest is not protected"
	case inCluster.NoPoints != "":
		return inCluster.NoPoints
	case inCluster.State == overview.ServiceRunning && inCluster.Replica == "":
		return "the guest has no current replica"
	}
	return ""
}

// describeNoUndo describes the loss in a rollback that cannot be undone. why is the reason for that.
func describeNoUndo(guest, why string) string {
	return fmt.Sprintf("the data that %s has written in the cluster since its last restore point would be lost: %s", guest, why)
}

// CertainLoss describes the copies that a restore discards without a restore point. It returns an empty string if there are none.
func (one Restoration) CertainLoss(s overview.Status) string {
	if one.hasLostItsImages() {
		return fmt.Sprintf("any image of %s that is left on %s would be overwritten, and cannot be saved as a restore point", one.Request.Guest, one.Request.Host)
	}
	if one.Deleted == nil {
		return ""
	}
	nameOrUUID := one.Deleted.Name
	if hasNamesake(s, nameOrUUID, one.Deleted.UUID) {
		nameOrUUID = one.Deleted.UUID
	}
	return fmt.Sprintf("the replica of %s on %s has newer data than any restore point, and would be discarded; run %s to start it with that data",
		one.Deleted.Name, phrase.SomeHosts(one.Deleted.Replicas), text.Command("ftctl failover {} --force", nameOrUUID))
}

// hasLostItsImages reports whether the guest has no usable copy, but its own host still has its definition, so that it is
// restored there. It is false if the command only continues an earlier restore.
func (one Restoration) hasLostItsImages() bool {
	return one.Lost != nil && one.Lost.InPlace && !one.continuesEarlier()
}

// hasNamesake reports whether an existing or deleted guest has this name, but a different UUID. The name is then ambiguous in a
// command.
func hasNamesake(s overview.Status, name, uuid string) bool {
	if slices.ContainsFunc(s.Guests, func(g overview.GuestStatus) bool { return g.Name == name && g.UUID != uuid }) {
		return true
	}
	return slices.ContainsFunc(s.Deleted, func(g ft.DeletedGuest) bool { return g.Name == name && g.UUID != uuid })
}
