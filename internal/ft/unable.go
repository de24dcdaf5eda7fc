package ft

import (
	"cmp"
	"fmt"
)

// Unable says why a host's QEMU, libvirt or agent cannot run the instances of some kinds of pairs. The zero value means that
// the host can run all kinds, or that nothing is known. Replicated pairs and groups have no special requirements.
type Unable struct {
	Mirror string `json:"mirror,omitempty"` // why the host can run neither mirrored guests nor COLO pairs
	COLO   string `json:"colo,omitempty"`   // why the host cannot run COLO pairs, although it can run mirrored guests
	// The host's ftagent must be upgraded, so the host receives no new mirrored guests or replicas. Its existing ones continue to
	// work.
	Unsupported bool `json:"older,omitempty"`
}

const unsupportedText = "its ftagent must be upgraded first"

// Why returns the reason why the host cannot run the given kind of pair, or an empty string if it can.
func (u Unable) Why(kind Mechanism) string {
	switch {
	case kind.Has(LockStep):
		return cmp.Or(u.Mirror, u.COLO)
	case kind.Has(DiskReplica) && u.Unsupported:
		return cmp.Or(u.Mirror, unsupportedText)
	case kind.Has(DiskReplica):
		return u.Mirror
	}
	return ""
}

// Text says what the host cannot do and why, as text that can follow the host's name. It returns an empty string if there is no
// restriction.
func (u Unable) Text() string {
	switch {
	case u.Mirror != "":
		return "cannot run mirrored guests or COLO pairs: " + u.Mirror
	case u.COLO != "" && u.Unsupported:
		return Unable{COLO: u.COLO}.Text() + "; it " + Unable{Unsupported: true}.Text()
	case u.COLO != "":
		return "cannot run COLO pairs: " + u.COLO
	case u.Unsupported:
		return "accepts no new mirrored guests or replicas: " + unsupportedText
	}
	return ""
}

// Refusal returns the host's refusal of an instance of the given kind of pair, or nil if the host can run that kind.
func (u Unable) Refusal(host HostID, kind Mechanism) *Refusal {
	if u.Why(kind) == "" {
		return nil
	}
	return &Refusal{Code: RefusedVersion, Detail: fmt.Sprintf("%s %s", host, u.Text())}
}

// Unfit describes the parts of a guest's definition that prevent its protection. The zero value means that there are none.
type Unfit struct {
	Any    string // what prevents both mirroring and COLO
	Mirror string // what prevents only mirroring
}

// Why returns the reasons that apply to the given kind of pair, or an empty string if there are none.
func (u Unfit) Why(kind Mechanism) string {
	switch {
	case !kind.Has(DiskReplica) || u.Mirror == "":
		return u.Any
	case u.Any == "":
		return u.Mirror
	}
	return u.Any + "; " + u.Mirror
}
