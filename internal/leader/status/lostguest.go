package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/restores"
)

// recordLoss marks a guest that is lost, and advises its restore if an archive is known to have a restore point.
func (b *publisher) recordLoss(guest *overview.GuestStatus) {
	if guest.State == overview.ServiceRunning || guest.State == overview.ServicePaused {
		return
	}
	if !reported.IsOpenedToArchive(b.cluster.State.Ledger.ArchiveReports.Archives, guest.UUID, guest.Name) {
		return
	}
	survey := restores.NewChecker(b.cluster).SurveyCopies(guest.UUID, b.byUUID[guest.UUID])
	if !survey.IsLost() {
		return
	}
	guest.Lost = survey.Describe()
	loss := restores.NewChecker(b.cluster).RestoreLoss(guest)
	if loss.IsZero() {
		return
	}
	if guest.State == overview.ServiceUnknown {
		guest.State = overview.ServiceDown
	}
	guest.SetReason(ft.FirstReason(guest.Explanation.Reason, reasons.NoUsableCopy.With()))
	guest.SetRecovery(overview.RecoveryStatus{Recovery: overview.RecoveryRestore, LosslessAdvice: survey.LosslessAdvice().String()}, loss)
	guest.Help = overview.Command{Line: restores.NewChecker(b.cluster).RestoreCommand(guest)}
}
