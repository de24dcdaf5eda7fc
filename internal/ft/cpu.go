package ft

import (
	"fmt"
	"slices"
	"strings"
)

// CPUFeatures is a sorted, space-separated list of CPU features, using libvirt's names. It is empty if the features are
// unknown.
type CPUFeatures string

// CPUFeaturesOf returns the features with these names.
func CPUFeaturesOf(names ...string) CPUFeatures {
	return CPUFeatures(strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), " "))
}

// Without returns the features of f that are not in others.
func (f CPUFeatures) Without(others CPUFeatures) CPUFeatures {
	switch others {
	case "":
		return f
	case f:
		return ""
	}
	theirs := strings.Fields(string(others))
	return CPUFeaturesOf(slices.DeleteFunc(strings.Fields(string(f)), func(name string) bool {
		_, found := slices.BinarySearch(theirs, name)
		return found
	})...)
}

// MissingOn returns the features of a guest that a host is known not to have. It returns an empty list if either side is
// unknown. An empty result is not enough to allow a move: the guest's host also asks the destination to compare the CPUs.
func (f CPUFeatures) MissingOn(host CPUFeatures) CPUFeatures {
	if f == "" || host == "" {
		return ""
	}
	return f.Without(host)
}

// Brief lists the first three features, and counts the rest.
func (f CPUFeatures) Brief() string {
	const maxNames = 3
	names := strings.Fields(string(f))
	if len(names) <= maxNames {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
}

// HostCPU describes a guest that gets all features of its host's CPU, as with host-passthrough. A migration does not carry this
// feature list, so QEMU would let the guest move to a CPU with fewer features, where it would crash on the first unsupported
// instruction.
type HostCPU struct {
	Disabled CPUFeatures `json:"disabled,omitempty"` // the features that the guest's definition disables
}

// CheckCPU returns a Fault if the running guest cannot move to the replica on the host target, because the CPU there is missing
// features that the guest uses. It returns nil if p is nil.
func (p *PairProtection) CheckCPU(guest string, target HostID) error {
	if p == nil || p.FailoverOnly[target] == "" {
		return nil
	}
	return &Fault{
		Code: FaultRefused,
		Text: fmt.Sprintf("%s cannot move to %s while it runs, because that host's CPU does not support %s", guest, target, p.FailoverOnly[target].Brief()),
		Hint: "shut the guest down first, or give it a CPU model that both hosts have (ftctl doctor prints one)",
	}
}

// UnknownCPU is the value of GuestNeeds.LiveCPU for a guest whose host cannot determine the features of its CPU. Such a guest
// is never moved while it runs.
const UnknownCPU = "<cpu mode='host-passthrough'/>"
