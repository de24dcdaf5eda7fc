// Package copystate durably stores what a host knows and has promised about its copy of each protected guest.
//
// The packages gate and consent read this local copy state to refuse the start of a stale copy, even after virsh define has
// replaced the guest's metadata. A "generation" is the number that identifies one replica of a guest, and grows with each new
// replica. A replica that is "outdated" can never be promoted. See ../gate/DESIGN.md.
package copystate

import (
	"time"

	"ftagent/internal/ft"
)

// LocalCopyState is the content of the file copy-UUID.json. The zero value means that the host has no copy and has promised
// nothing.
//
// The guest's metadata in libvirt have much of the same information, but are not reliable. virsh define replaces them, a power
// failure may bring back their previous version, and they disappear when the guest is undefined.
type LocalCopyState struct {
	Copy
	Promises
	// Down is why a primary has no process, in the cases that libvirt cannot report. It is cleared when the guest gets a
	// process or leaves this host.
	Down Down `json:"down,omitzero"`
	// Overridden is the generation of the copy when an operator last let the guest continue without a replica. It is 0 if that
	// has never happened.
	Overridden int `json:"overridden,omitempty"`
	// PrimaryStart is the note of a start that the host of this replica's primary has stored here, because it had no leader. It
	// is cleared when the generation changes.
	PrimaryStart ft.StartNote `json:"primary_start,omitzero"`
	// ImageRecords identifies the copy's images, by path. It is cleared when the copy is gone.
	ImageRecords map[string]ImageRecord `json:"image_records,omitempty"`
	// LastImages has the images from which the guest last ran on this host. It is kept after the guest has left and its copy is
	// gone, so that the guest gets the same paths when it returns.
	LastImages []ft.LastImage `json:"last_images,omitempty"`
}

// Copy describes the definition and the images that this host has of a guest. It is zero if the host has none.
//
// The order of the first three JSON keys must not change, because a hook that an operator has kept may rely on it.
type Copy struct {
	// Generation is the generation in the copy's metadata.
	Generation int `json:"generation,omitempty"`
	// Retired is when this host stopped treating the copy as the guest, because another host had taken over. It is zero if the
	// copy is not retired.
	Retired time.Time `json:"retired,omitzero"`
	// Images are the digests of the paths of the mirrored images.
	Images []string `json:"images,omitempty"`
	// Metadata is the last metadata that the copy was known to have.
	Metadata *ft.PairMetadata `json:"metadata,omitempty"`
	// Mirrored is true if the guest's writes waited for a replica until the copy was retired, and no later start is known.
	Mirrored bool `json:"mirrored,omitempty"`
}

// Promises are the decisions of this host on which other hosts rely. Each one is stored before it takes effect, and is kept
// after the copy is gone.
type Promises struct {
	// Replicas has the newest decision about a replica on this host. The key is the host on which the replica's primary ran.
	Replicas map[ft.HostID]Decision `json:"replicas,omitempty"`
	Takeover Takeover               `json:"takeover,omitzero"`
	// Sole is the generation of the replica that has the guest's only current data, because a disk has failed on this host. It
	// is 0 if there is no such replica.
	Sole int `json:"sole,omitempty"`
}

// Decision records what has become of a replica. Either the replica takes over, or its primary writes without it. Allowing both
// would let the guest run twice, or lose writes.
type Decision struct {
	Generation int     `json:"generation"`
	Outcome    Outcome `json:"fate"`
}

// Outcome says which of the two alternatives of a Decision applies.
type Outcome string

// The outcomes of a Decision.
const (
	Undecided      Outcome = ""
	PrimaryRevoked Outcome = "sealed"   // the replica's promotion has begun, so it can no longer declare itself outdated
	SelfOutdated   Outcome = "resigned" // the replica has declared itself outdated, and is never promoted
	OutcomeUnknown Outcome = "unknown"  // the decision could not be read, so the replica may do neither
)

// Takeover records how far this host has got in starting the guest from its replica.
type Takeover struct {
	Generation int   `json:"generation"`
	Stage      Stage `json:"stage"`
}

// Stage is the progress of a Takeover. A host either starts the guest or withdraws from the failover, and never does both.
type Stage string

// The stages of a Takeover.
const (
	StageNone      Stage = ""
	StagePrepared  Stage = "prepared"  // the metadata may be a primary's, but the guest has not run
	StageStarted   Stage = "started"   // the guest may have run, and written
	StageTransient Stage = "transient" // the guest has run, and libvirt forgets it when its process ends
	StageWithdrawn Stage = "withdrawn" // this host will never start the guest under this generation
	StageUnknown   Stage = "unknown"   // the stage could not be read, so this host may neither start the guest nor withdraw
)

// Started reports whether the guest may have run.
func (s Stage) Started() bool { return s == StageStarted || s == StageTransient }

// empty reports whether there is nothing to remember, so that no file is needed.
func (state LocalCopyState) empty() bool {
	return state.Metadata == nil && state.equal(Promises{}) && len(state.LastImages) == 0
}
