package mirror

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/worker"
)

// memory is everything that this agent keeps in RAM about a mirrored guest or replica. The comment on each field says when it
// is discarded. All fields are also lost when the agent stops, and a few minutes after the instance has left this host. So the
// zero value of each field must be safe. State that has to last belongs in the metadata, a shutdown record, the relay or QEMU.
//
// A revision is a value that changes with each event of the guest, so a field that is valid only for its revision expires at
// the next event. A generation is the number of a replica.
type memory struct {
	// State of a guest that runs on this host.
	process             worker.Cell[processFacts]           // cleared with its shutdown record or relay record; the next process replaces it
	keeping             worker.Cell[keeping]                // replaced at the next start
	updates             worker.Cell[updates]                // cleared when the process's probe stops, and for each new generation
	updateBasis         worker.Cell[updateBasis]            // cleared when an update begins; valid only for its revision
	rotated             worker.Cell[writeMark]              // valid only for its revision
	withoutRelay        worker.Cell[worker.Revision]        // valid only for the stored revision
	sentDefinitions     worker.Cell[sentDefinitions]        // marked as due again by ResendDefinition
	sentDigests         worker.Cell[sentDigests]            // outlives the process, for its shutdown record; cleared with offStatus
	newDisksPace        worker.Cell[newDisksPace]           // replaced for each new generation
	resizes             worker.Cell[resizes]                // cleared when a resize may have begun, so that QEMU is queried again
	serverStopped       worker.Cell[serverStopped]          // cleared when the probe opens a new session, and when a flush fails
	switchover          worker.Cell[*ft.SwitchoverProgress] // cleared when the memory copy completes or fails
	lastCopyEndsBy      worker.Cell[time.Time]              // cleared when the outcome of the switchover is known
	cancelledSwitchover worker.Cell[cancelledSwitchover]    // replaced by the next cancellation

	// State of the guest's activity log.
	keptLog        worker.Cell[keptLog]        // replaced for each new process
	startFileStats worker.Cell[startFileStats] // replaced at the next start of a guest that left a log
	foundLog       worker.Cell[foundLog]       // cleared if the log is not trusted; replaced after the next crash
	spentLog       worker.Cell[spentLog]       // cleared when the spent log has been invalidated

	// State of a guest that this host has taken over.
	formerImagesAtPromotion worker.Cell[formerImagesAtPromotion] // cleared when the guest has started
	formerPrimaryImages     worker.Cell[formerPrimaryImages]     // cleared by beginReplica; valid only for its generation
	lateComparison          worker.Cell[lateComparison]          // cleared when the comparison completes, and by beginReplica

	// State of a guest that is shut off.
	offStatus       worker.Cell[offStatus]       // cleared when the guest starts or has no replica left
	updatedReplicas worker.Cell[updatedReplicas] // cleared when all replicas are updated, and with offStatus
	lastAttempt     worker.Cell[lastAttempt]     // replaced by the next attempt

	// State of a replica.
	history       worker.Cell[history]       // cleared by beginReplica
	lastHeartbeat worker.Cell[lastHeartbeat] // cleared by beginReplica
	guestImages   worker.Cell[guestImages]   // cleared by beginReplica
	missingImages worker.Cell[bool]          // cleared when the instance has a process again
	restingImages worker.Cell[restingImages] // cleared before the agent may write to the images, and by beginReplica
	lastCheck     worker.Cell[lastCheck]     // cleared when the instance is no longer a replica
	tended        worker.Cell[tendedProcess] // valid only for its revision
	expectedGuest worker.Cell[expectedGuest] // cleared when the guest arrives; expires at its own deadline
}

func memoryOf(workers *worker.Pool, uuid string) *memory { return worker.Memory[memory](workers, uuid) }

// beginReplica discards what was known about an instance before it became a new replica.
func (m *memory) beginReplica() {
	m.history.Forget()
	m.lastHeartbeat.Forget()
	m.guestImages.Forget()
	m.formerPrimaryImages.Forget()
	m.lateComparison.Forget()
	m.restingImages.Forget()
}
