package wire

import (
	"ftagent/internal/base/enum"
	"ftagent/internal/ft"
)

// ProtectAllRequest asks which unprotected guests can get a replica on another host, and on which host. It changes nothing.
type ProtectAllRequest struct {
	// Target selects the guests by where they run: a host, or a fault domain as rack=NAME. If it is empty, guests on all hosts
	// are selected.
	Target string `json:"target,omitempty"`
	// Guest selects a single guest. If it is empty, all guests are selected.
	Guest string `json:"guest,omitempty"`
	// Kind is the kind of pair. The zero value, MechanismReplicated, selects the kind in protect.kind.
	Kind       ft.Mechanism  `json:"kind,omitzero"`
	Separation ft.Level      `json:"separation,omitzero"`
	SeparateBy ft.SeparateBy `json:"separate_by,omitempty"`
	// AllowedHosts restricts the guests that are not protected yet, and their replicas, to these hosts or labels.
	AllowedHosts ft.AllowedHosts `json:"allowed_hosts,omitempty"`
	// Stopped includes the guests that are shut off.
	Stopped bool `json:"stopped,omitempty"`
	// Without lists guests to exclude, because their hosts have refused to protect them.
	Without []string `json:"without,omitempty"`
}

// ProtectAll describes how each unprotected guest can be protected.
type ProtectAll struct {
	Version int           `json:"version"`
	Guests  []Protectable `json:"guests"` // the guests, sorted by name and then by host
	Limits  ft.Limits     `json:"limits"` // how many replicas are created at the same time
}

// ProtectAllVersion is the version of the ProtectAll format that this program writes.
const ProtectAllVersion = 1

// Protectable is a guest without a replica on another host.
type Protectable struct {
	Guest  string       `json:"guest"`        // the guest's name in libvirt
	Host   ft.HostID    `json:"host"`         // the host that runs the guest
	Domain ft.Domain    `json:"fault_domain"` // the fault domain of the guest's host
	Kind   ft.Mechanism `json:"kind"`         // the kind of pair planned for the guest
	// State is one of these. `can`: a host is available for the replica; `cannot`: no host is available; `off`: the guest is
	// not running; `protected`: the guest has been protected; `failed`: the attempt failed; `left`: the attempt was not
	// started.
	State Eligibility `json:"state"`
	// To is the host chosen for the replica, taking the needs of all other guests into account.
	To        ft.HostID `json:"to,omitempty"`
	ToDomain  ft.Domain `json:"to_fault_domain,omitempty"` // the fault domain of the replica's host
	MemoryMiB int64     `json:"memory_mib"`                // the guest's memory in MiB
	// DiskGiB is the total size in GiB of the disks that must be copied, which excludes shared disks.
	DiskGiB int64  `json:"disk_gib"`
	Why     string `json:"why,omitempty"` // why the guest cannot be protected, or why the attempt failed
	// Common is the part of `why` that may also apply to other guests, if the rest is specific to this guest.
	Common string `json:"why_common,omitempty"`
	// Own is the rest of `why`, if `why_common` is set.
	Own    string `json:"why_own,omitempty"`
	Remedy string `json:"remedy,omitempty"` // how to fix the problem
	// Paired is true if the guest already belongs to a pair that has no secondary.
	Paired bool `json:"paired,omitempty"`
}

// Eligibility says whether a guest can be protected by ftctl protect --all, or how the attempt ended.
type Eligibility uint8

// The values of Eligibility.
const (
	Eligible             Eligibility = iota // a host is available for the replica
	Ineligible                              // no host is available; see Protectable.Why
	EligibilityOff                          // the guest is not running
	EligibilityProtected                    // the guest has been protected
	EligibilityFailed                       // the attempt failed
	EligibilitySkipped                      // not started, because the command was interrupted
)

var eligibilityNames = enum.Names{"can", "cannot", "off", "protected", "failed", "left"}

func (p Eligibility) String() string { return eligibilityNames.Text(int(p)) }

// MarshalText returns the same text as String.
func (p Eligibility) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText accepts the names that String returns.
func (p *Eligibility) UnmarshalText(b []byte) error {
	return enum.Parse(eligibilityNames, "guest eligibility", b, p)
}

// UnmarshalJSON decodes an unknown value, which a newer version may send, as Ineligible.
func (p *Eligibility) UnmarshalJSON(b []byte) error {
	return enum.Decode(eligibilityNames, b, p, Ineligible)
}
