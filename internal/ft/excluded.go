package ft

import (
	"fmt"

	"ftagent/internal/base/enum"
)

// Exclusion is the first reason found why a host cannot receive an instance of a pair. The zero value, ExcludedNot, means that
// it can.
type Exclusion uint8

// The exclusions, in the order in which they are checked.
const (
	ExcludedNot        Exclusion = iota
	ExcludedHere                 // the secondary is already on the host
	ExcludedDown                 // the host is not alive
	ExcludedCordoned             // cordoned by the operator, or a witness
	ExcludedDraining             // draining, or treated as draining for this request
	ExcludedUnlabelled           // the host is missing a label at the level of separation or above
	ExcludedUnknown              // the fault domain of the primary is unknown
	ExcludedPrimary              // the primary is on the host
	ExcludedDomain               // the host is in the primary's fault domain
	ExcludedCapacity             // too little of a resource is free
	ExcludedRule                 // a placement rule would be broken, or become worse
	ExcludedUnable               // the host's QEMU or libvirt cannot run this kind of pair
	ExcludedNotAllowed           // the guest's allowed hosts exclude the host
)

var exclusionNames = enum.Names{"", "here", "down", "cordoned", "draining", "unlabelled", "unknown-primary", "primary", "fault-domain", "no-room", "rule", "unable", "not-allowed"}

func (e Exclusion) String() string { return exclusionNames.Text(int(e)) }

// MarshalText returns the same text as String.
func (e Exclusion) MarshalText() ([]byte, error) { return []byte(e.String()), nil }

// Closed returns the reason why the host accepts no guests at all, both as a code and as text that can follow "HOST is". It
// returns ExcludedNot and an empty string for an open host. Plans, the check before each move and the lists of candidates all
// use it. Labels and free resources are checked elsewhere.
func (h Host) Closed() (Exclusion, string) {
	switch {
	case h.State != StateAlive:
		return ExcludedDown, h.State.String()
	case h.Witness:
		return ExcludedCordoned, "a witness"
	case h.Cordoned:
		return ExcludedCordoned, "cordoned"
	case h.Draining:
		return ExcludedDraining, "draining"
	}
	return ExcludedNot, ""
}

// Open reports whether the host accepts guests. See Closed.
func (h Host) Open() bool {
	e, _ := h.Closed()
	return e == ExcludedNot
}

// Remedy returns advice on how to open a host that is closed for this reason. It returns an empty string if no single action
// does that.
func (e Exclusion) Remedy(h Host) string {
	if h.Witness {
		return ""
	}
	switch e {
	case ExcludedDown:
		return fmt.Sprintf("bring %s back online", h.Name)
	case ExcludedCordoned:
		return fmt.Sprintf("ftctl uncordon %s", h.Name)
	case ExcludedDraining:
		return fmt.Sprintf("end the drain with ftctl drain --abort %s", h.Name)
	case ExcludedNot, ExcludedHere, ExcludedUnlabelled, ExcludedUnknown, ExcludedPrimary, ExcludedDomain, ExcludedCapacity, ExcludedRule, ExcludedUnable, ExcludedNotAllowed:
	}
	return ""
}
