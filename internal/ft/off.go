package ft

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
)

// A mirrored guest stays protected while it is shut off: its host can copy its images to new replicas and move it without
// starting it. An administrator may also edit its definition in the meantime. This file has the types that describe such a
// guest, and that detect which edits its replicas do not have yet.

// ErrNoTPMState means that libvirt has not created the state of a guest's TPM yet, which it does at the first start. There is
// then nothing to copy.
var ErrNoTPMState = errors.New("the TPM has no state")

// OffGuest is what a host reports about a mirrored guest that is shut off, if the host can copy and move such guests.
type OffGuest struct {
	// DefinitionChanges lists the changes to the guest's definition that its replicas do not have yet, such as `memory, new disk vdb`. It
	// is empty if none are known.
	DefinitionChanges string `json:"differs,omitempty"`
	// Updated is true if the replicas are known to have the guest's current definition and disks.
	Updated bool `json:"updated,omitempty"`
}

// DefinitionDigests holds a digest of each part of a guest's definition, keyed by the part's display name. Comparing two of
// them shows which parts an administrator has changed.
type DefinitionDigests map[string]string

// The names of some parts in DefinitionDigests.
const (
	PartName      = "name"
	PartTPM       = "TPM"
	PartFirmware  = "firmware"
	PartMemory    = "memory"
	PartDisks     = "disk settings"
	PartAutostart = "autostart"
	PartOther     = "other settings"
)

// Add includes a piece of the definition's text in the digest of a part.
func (digests DefinitionDigests) Add(part, text string) {
	sum := sha256.Sum256([]byte(digests[part] + text))
	digests[part] = hex.EncodeToString(sum[:8])
}

// Changes returns the sorted names of the parts whose digests differ between o and other.
func (digests DefinitionDigests) Changes(other DefinitionDigests) []string {
	parts := slices.AppendSeq(slices.Collect(maps.Keys(digests)), maps.Keys(other))
	slices.Sort(parts)
	return slices.DeleteFunc(slices.Compact(parts), func(part string) bool { return digests[part] == other[part] })
}

// Runs reports whether the primary of a pair has a process. Inside the leader, a guest that is shut off can have both Primary
// and Off set.
func (p *Pair) Runs() bool { return p.Primary != nil && p.Off == nil }

// Shown returns the snapshot in its published form, in which a guest that is shut off has no primary.
func (s Snapshot) Shown() Snapshot {
	return s.changeOff(func(p *Pair) { p.Primary = nil })
}

// ForPlans is the inverse of Shown. It gives a guest that is shut off its primary back, because plans treat such a guest like a
// running one.
func (s Snapshot) ForPlans() Snapshot {
	return s.changeOff(func(p *Pair) { p.Primary = p.Off })
}

// changeOff returns a copy of the snapshot with change applied to each pair whose guest is shut off.
func (s Snapshot) changeOff(change func(*Pair)) Snapshot {
	s.Pairs = slices.Clone(s.Pairs)
	for i := range s.Pairs {
		if s.Pairs[i].Off != nil {
			change(&s.Pairs[i])
		}
	}
	return s
}

// KeepsSavedMemory returns the refusal to move a guest whose memory was saved with virsh managedsave.
func KeepsSavedMemory(guest string, at HostID) *Refusal {
	return &Refusal{
		Code:   RefusedBlocked,
		Detail: guest + " would lose the memory that is saved on " + string(at) + ". Start it first, or discard the memory with virsh managedsave-remove",
	}
}
