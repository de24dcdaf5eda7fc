package ft

import (
	"fmt"
	"slices"
	"time"
)

// Verification is one comparison of a mirrored guest's disks with its replica. It also repairs the differences that it finds.
type Verification struct {
	// When the verification began, by the leader's clock. The time is later than that of the guest's earlier verifications, so
	// it identifies this one.
	Began   time.Time `json:"began"`
	Ended   time.Time `json:"ended,omitzero"`    // Ended is when the verification ended. Omitted if it had not ended.
	Replica HostID    `json:"replica,omitempty"` // the replica's host; if the two were equal and have swapped roles, the guest's old host
	// The generation of the replica. It may be omitted in a result from before an upgrade.
	Generation int `json:"generation,omitempty"`
	// The replica has since been recreated or moved to another host, so the verification was of different images.
	Replaced bool `json:"replaced,omitempty"`
	// Why the verification ended before it had compared everything, in a sentence. Omitted if it did not end early.
	Error string `json:"error,omitempty"`

	TotalBytes uint64 `json:"total_bytes"` // size of the disks
	DoneBytes  uint64 `json:"done_bytes"`  // the bytes compared so far
	ReadBytes  uint64 `json:"read_bytes"`  // the bytes that the guest's host has read; holes are not read
	SentBytes  uint64 `json:"sent_bytes"`  // digests and data that the two hosts have sent each other
	// Size of the sectors in which the replica differed. They were repaired from the guest's disks.
	DifferentBytes uint64 `json:"different_bytes"`
}

// Running reports whether the verification has begun and not ended. It returns false if v is nil.
func (v *Verification) Running() bool { return v != nil && !v.Began.IsZero() && v.Ended.IsZero() }

// Complete reports whether the verification has compared everything. It returns false if v is nil.
func (v *Verification) Complete() bool { return v != nil && !v.Ended.IsZero() && v.Error == "" }

// Differed reports whether the verification has found a difference. It returns false if v is nil.
func (v *Verification) Differed() bool { return v != nil && v.DifferentBytes > 0 }

// Void reports whether v is nil or no longer meaningful because its replica was replaced. A difference stays meaningful,
// because either host may have caused it.
func (v *Verification) Void() bool { return v == nil || v.Replaced && !v.Differed() }

// Result describes the result or progress, such as "equal" or "512 bytes differed, and were repaired".
func (v *Verification) Result() string {
	switch {
	case v.Differed() && v.Complete():
		return fmt.Sprintf("%d bytes differed, and were repaired", v.DifferentBytes)
	case v.Differed():
		return fmt.Sprintf("%d bytes differed in the first %d%%, and were repaired", v.DifferentBytes, v.Percent())
	case v.Complete():
		return "equal"
	case v.Running():
		return fmt.Sprintf("%d%% compared", v.Percent())
	}
	return fmt.Sprintf("stopped at %d%%; %s", v.Percent(), v.Error)
}

// Percent returns the percentage of the disks that has been compared.
func (v *Verification) Percent() int {
	return int(100 * float64(v.DoneBytes) / float64(max(v.TotalBytes, 1)))
}

// AlarmDiffered reports a replica that differed from its guest's disks at the last verification.
const AlarmDiffered = "differed"

// Verified returns the last verification if it is still relevant, and nil otherwise. An equal result for a replica on another
// host says nothing about the current replica. A difference always stays relevant, because the guest's own host may have caused
// it.
func (l *PairStatus) Verified() *Verification {
	if l.Protection == nil {
		return nil
	}
	v := l.Protection.Verified
	if v.Void() {
		return nil
	}
	onVerifiedHost := func(replica InstanceStatus) bool { return replica.Host == v.Replica }
	if v.Differed() || len(l.Secondaries) == 0 || slices.ContainsFunc(l.Secondaries, onVerifiedHost) {
		return v
	}
	return nil
}
