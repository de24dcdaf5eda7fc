package status

import (
	"cmp"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/restores"
)

// recordLoss marks a guest that is lost, and advises its restore if an archive is known to have a restore point.
func (b *publisher) recordLoss(guest *ft.GuestStatus) {
	if guest.State == ft.ServiceRunning || guest.State == ft.ServicePaused {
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
	lossText := restores.NewChecker(b.cluster).RestoreLossText(guest)
	if lossText == "" {
		return
	}
	if guest.State == ft.ServiceUnknown {
		guest.State = ft.ServiceDown
	}
	guest.Reason = cmp.Or(guest.Reason, "no host has a usable copy")
	guest.RecoveryStatus = ft.RecoveryStatus{Recovery: ft.RecoveryRestore, Detail: lossText, LosslessAdvice: survey.LosslessAdvice()}
	guest.Help = ft.Command{Line: restores.NewChecker(b.cluster).RestoreCommand(guest)}
}
