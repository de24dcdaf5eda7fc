// Package resync decides how to bring the old images of a guest up to date when they become a replica again. (Package ownership
// decides which copy may run.)
//
// In its request for a replica, the guest's host makes claims about the old images. The host that has the images examines, in
// order, the claims that are consistent with its own metadata, until one holds.
//
// The invariant is that a resync skips blocks only on the basis of a claim that is consistent and that holds. Any doubt leads
// to a full comparison or a full copy. Otherwise a replica could be reported as in sync while it differs from the guest's
// disks, and a later failover would corrupt the guest's data.
package resync

import (
	"errors"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Evidence is everything that a host knows about its old images of a guest when it is asked to create a new replica.
type Evidence struct {
	Request wire.CreateSecondary
	// Old is the libvirt domain that owns the images: an old replica or a former primary.
	Old ft.Guest
	// Unfit is true if the images cannot be reused: an image is missing, belongs to something else or is encrypted with a
	// different secret, or the guest has a different name.
	Unfit bool
	// OtherDisks is true if Old has additional disks, or has its disks in a different order or format.
	OtherDisks bool
	// CannotCompare is true if the host cannot read its images for a comparison.
	CannotCompare bool
	// Findings holds the result of each claim that has been examined.
	Findings map[Claim]Finding
}

// Extents maps the target name of each disk, such as vda, to a list of byte ranges on that disk.
type Extents = map[string][]extent.Extent

// Finding is the result of examining a claim. The zero value means that the claim does not hold, so a claim that was not
// examined is never trusted.
type Finding struct {
	holds    bool
	doubtErr error
	extents  Extents
}

// Found returns the result of an examination. If doubt is nil, the claim holds, and the images are as claimed except in the
// given extents. Otherwise the claim does not hold, and doubt says why.
func Found(extents Extents, doubt error) Finding {
	return Finding{holds: doubt == nil, doubtErr: doubt, extents: extents}
}

// Holds reports whether the claim was found true.
func (f Finding) Holds() bool { return f.holds }

// Strategy is the method by which a resync makes the images equal to the guest's disks.
type Strategy int

// The strategies. The zero value, Compare, is safe whatever the images contain.
const (
	Compare           Strategy = iota // Compare compares the old images with the guest's disks, and sends the blocks that differ.
	Copy                              // Copy creates new images and sends all data.
	CatchUp                           // CatchUp sends only the blocks that the images are known to be missing.
	CatchUpAndCompare                 // CatchUpAndCompare is CatchUp followed by a comparison, because the images may contain writes that were never acknowledged.
	Overwrite                         // Overwrite sends all data to the old images. Unlike Copy, it lets their earlier state be kept.
)

// CatchesUp reports whether the strategy starts by sending only the blocks that are known to be missing.
func (s Strategy) CatchesUp() bool { return s == CatchUp || s == CatchUpAndCompare }

// Decision says how a resync treats the old images. The zero value compares them.
type Decision struct {
	Strategy Strategy
	// Since is the generation (serial number) of the replica that the images used to be. The guest's changes since it stopped
	// writing to that replica must be sent. It is set only if the images catch up.
	Since int
	// Extents are further ranges that must be sent, and that only the host with the images knows about.
	Extents Extents
	// Basis says why the images may catch up. It is empty if they may not.
	Basis Basis
	// Doubt says why the images may not catch up. It is nil if they may.
	Doubt error
}

// The values of Decision.Doubt that do not come from examining a claim.
var (
	ErrUnfit   = errors.New("the old images do not match the guest's disks")
	ErrUnknown = errors.New("there is no record of which blocks the old images are missing")
)

// Decide chooses the strategy for a resync. The images catch up under the first claim that holds. If no claim holds, they are
// compared. They get a full copy if they do not match the guest's disks or cannot be read, and are deleted first unless they match
// and are a complete copy.
func Decide(e Evidence) Decision {
	doubt := ErrUnknown
	for _, claim := range e.Claims() {
		found := e.Findings[claim]
		if found.holds {
			return e.catchUp(claim, found.extents)
		}
		if found.doubtErr != nil {
			doubt = found.doubtErr
		}
	}
	switch {
	case e.Unfit, e.OtherDisks:
		return Decision{Strategy: Copy, Doubt: ErrUnfit}
	case e.CannotCompare && e.Old.Pair.State().WasInSync():
		return Decision{Strategy: Overwrite, Doubt: doubt}
	case e.CannotCompare:
		return Decision{Strategy: Copy, Doubt: doubt}
	}
	return Decision{Strategy: Compare, Doubt: doubt}
}

// catchUp returns the decision for a claim that holds. If the old replica was never compared, the new replica must be compared
// too, because it inherits any unacknowledged writes.
func (e Evidence) catchUp(claim Claim, extents Extents) Decision {
	request := e.Request
	strategy := CatchUp
	if e.Old.Pair.Replication.Uncompared {
		strategy = CatchUpAndCompare
	}
	switch claim {
	case OwnReplica:
		return Decision{Strategy: strategy, Since: request.Since, Basis: ownBasis(request)}
	case SiblingReplica:
		return Decision{Strategy: strategy, Since: request.Sibling.Generation, Extents: extents, Basis: Sibling}
	case LoggedImages:
		return Decision{Strategy: CatchUp, Since: request.Log.Generation, Extents: extents, Basis: ActivityLog}
	case FormerPrimaryImages:
		return Decision{Strategy: CatchUpAndCompare, Since: request.FormerImages.Generation, Basis: Failback}
	}
	return Decision{}
}

// In fills the decision into answer, which is the reply to the guest's host, and returns the result.
func (d Decision) In(answer wire.Endpoint) wire.Endpoint {
	answer.NeedsComparison = d.Strategy == Compare
	answer.Since = d.Since
	answer.Recent = d.Extents
	answer.Logged = d.Basis == ActivityLog
	return answer
}
