package ft

import (
	"fmt"
	"time"
)

// Verification is one comparison of a mirrored guest's disks with its replica. Where they differ, it saves the replica's version and
// then overwrites it with the guest's. Either version may be the wrong one.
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
	// Size of the sectors in which the replica and the guest's disks differed.
	DifferentBytes uint64 `json:"different_bytes"`

	Disk    string `json:"disk,omitempty"`     // the disk with the first difference; omitted if there was none, or if it is not known
	Offset  uint64 `json:"offset,omitempty"`   // the offset of that difference in bytes, as the guest sees the disk
	SavedOn HostID `json:"saved_on,omitempty"` // the host that has the replica's version of the sectors; omitted if none was saved
	SavedIn string `json:"saved_in,omitempty"` // the directory on that host
	// The replica still differs, for example because its version could not be saved. Once the verification has ended, `error` says why.
	Unrepaired bool `json:"unrepaired,omitempty"`
	// The replica's version of some sectors was given up without being saved.
	Discarded bool `json:"discarded,omitempty"`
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

// Result describes the result or progress, such as "equal" or "512 bytes differed, starting at byte 4096 of vda".
func (v *Verification) Result() string {
	switch {
	case v.Differed():
		return v.differenceText()
	case v.Complete():
		return "equal"
	case v.Running():
		return fmt.Sprintf("%d%% compared", v.Percent())
	}
	return fmt.Sprintf("stopped at %d%%; %s", v.Percent(), v.Error)
}

// differenceText says where the replica differed, and what has become of the replica's version.
func (v *Verification) differenceText() string {
	result := fmt.Sprintf("%d bytes differed", v.DifferentBytes)
	if !v.Complete() {
		result = "at least " + result
	}
	if v.Disk != "" {
		result += fmt.Sprintf(", starting at byte %d of %s", v.Offset, v.Disk)
	}
	switch {
	case v.Unrepaired && v.Running():
	case v.Unrepaired:
		result += "; the replica still differs, because " + v.Error
	case v.Discarded:
		result += "; the replica's version is overwritten without being saved"
	}
	if v.SavedIn != "" {
		result += fmt.Sprintf("; the saved sectors of the replica are in %s on %s", v.SavedIn, v.SavedOn)
	}
	return result
}

// Percent returns the percentage of the disks that has been compared.
func (v *Verification) Percent() int {
	return int(100 * float64(v.DoneBytes) / float64(max(v.TotalBytes, 1)))
}
