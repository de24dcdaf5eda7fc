package phrase

import (
	"fmt"

	"ftagent/internal/ft"
)

// RestoreSource names the restore point or the recovery instance from which a guest is restored.
func RestoreSource(s ft.RestoreSource) string {
	if s.RecoveryInstance != "" {
		return fmt.Sprintf("%s on the archive %s", s.RecoveryInstance, s.Archive)
	}
	return fmt.Sprintf("restore point %d of the archive %s", s.Point, s.Archive)
}

// RestoreStage describes the current stage of a restore. In the text, "it" is the guest.
func RestoreStage(r ft.RestoreProgress) string {
	if r.Waiting && r.Stage == ft.RestoreWriting {
		return "its disks are written, and it waits for the other guests"
	}
	if r.Waiting {
		return "it is shut off, and waits for the other guests"
	}
	switch r.Stage {
	case ft.RestoreFetching:
		return fmt.Sprintf("%s is fetching the missing data of %s", r.Host, RestoreSource(r.Source))
	case ft.RestoreReady:
		return fmt.Sprintf("%s has fetched %s and is waiting; run ftctl restore again to continue, or add --cancel to cancel", r.Host, RestoreSource(r.Source))
	case ft.RestoreStopping:
		return "it is being shut down"
	case ft.RestoreSaving:
		return "its current state is being saved as a restore point"
	case ft.RestoreCompleting:
		if r.Source.RecoveryInstance != "" {
			return "it is being shut down on the archive, and its last writes are being fetched"
		}
		return "the last differences are being fetched"
	case ft.RestoreCommitting:
		return "its replicas are being marked as outdated"
	case ft.RestoreWriting:
		return "its disks are being written"
	case ft.RestoreStarting:
		return "it is starting"
	case ft.RestoreDone:
		return "it was restored from " + RestoreSource(r.Source)
	default:
		return "it is being restored from " + RestoreSource(r.Source)
	}
}
