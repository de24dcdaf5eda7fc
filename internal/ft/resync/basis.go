package resync

import "ftagent/internal/ft/wire"

// A resync brings old images of a guest up to date, so that they can be its replica again. It can skip most blocks if some
// record shows where the images differ from the guest's disks. This file names the kinds of records.

// Basis names the information from which a resync knows which blocks to send. The values appear in the agent's log.
type Basis string

// The possible bases of a resync.
const (
	// There are no old images, so all data is sent.
	NewImages Basis = "new images"
	// No record is usable, so the images are compared.
	Comparison Basis = "a comparison"
	// The guest's QEMU has tracked its writes since the replica was dropped.
	Bitmap Basis = "the bitmap of the guest's changes"
	// Both hosts recorded the state of their images when the guest was shut down.
	ShutdownRecord Basis = "the records of a clean shutdown"
	// Another replica has taken over, and both had tracked their recent writes.
	Sibling Basis = "the recent writes of both replicas"
	// A log on disk lists the regions that were being written at a crash.
	ActivityLog Basis = "the activity log"
	// The images are the former primary's, and the replica that took over had tracked its recent writes.
	Failback Basis = "the recent writes before the failover"
)

// ownBasis returns how the guest's host knows which blocks its own former replica is missing (the claim OwnReplica).
func ownBasis(r wire.CreateSecondary) Basis {
	switch {
	case r.Log != nil:
		return ActivityLog
	case r.Restarted:
		return ShutdownRecord
	}
	return Bitmap
}

// BasisOf returns the basis of a resync, given the request for the replica and the answer of the replica's host. It infers the
// basis from the fields of the answer.
func BasisOf(r wire.CreateSecondary, answer wire.Endpoint) Basis {
	switch {
	case answer.NeedsComparison:
		return Comparison
	// There is no generation from which the images could catch up.
	case answer.Since == 0:
		return NewImages
	case answer.Logged:
		return ActivityLog
	case r.Sibling != nil:
		return Sibling
	case r.FormerImages != nil && answer.Uncompared:
		return Failback
	}
	return ownBasis(r)
}
