package ft

import (
	"fmt"
	"slices"
	"strings"
)

// HostFault is a lasting problem that a host knows of. The leader raises an alarm for each one, and changes the status of the guests
// that its Effect names. A host repeats a fault in every report for as long as it lasts. No failover or move depends on a fault.
type HostFault struct {
	Code   string      `json:"code"`             // Code is the code of the alarm, which also determines its severity.
	Guest  string      `json:"guest,omitempty"`  // Guest is the UUID of the only guest concerned. It is empty if all are.
	Text   string      `json:"text"`             // Text says what is wrong, and names the host.
	Remedy string      `json:"remedy,omitempty"` // Remedy says what the operator has to do.
	Effect FaultEffect `json:"effect,omitempty"`
}

// FaultEffect says what a HostFault means for the protected guests. The empty value, like an unknown one, means only an alarm.
type FaultEffect string

// The values of FaultEffect.
const (
	// EffectTakeover degrades the guests that have a replica on the host, because a failover to the host may not work.
	EffectTakeover FaultEffect = "takeover"
	// EffectProtection also degrades the guests that run on the host.
	EffectProtection FaultEffect = "protection"
	// EffectService means that the guests on the host are down although their processes run.
	EffectService FaultEffect = "service"
)

// Concerns reports whether the fault is about the guest with the given UUID, or about all guests.
func (f HostFault) Concerns(uuid string) bool { return f.Guest == "" || f.Guest == uuid }

// AllFaults returns the report's Faults, and those that have fields of their own.
func (r *Report) AllFaults() []HostFault {
	host, all := r.Availability.Host, slices.Clone(r.Faults)
	if r.Full != "" {
		// The agent has a reserve for its own files, but libvirt, which often shares the disk, has none.
		all = append(all, HostFault{Code: AlarmDisk, Text: r.Full, Remedy: "free up space there", Effect: EffectTakeover})
	}
	if len(r.Filling) > 0 {
		all = append(all, HostFault{Code: AlarmPool, Text: fmt.Sprintf("%s is running out of storage: %s", host, strings.Join(r.Filling, ", ")), Remedy: "free up space there"})
	}
	startsNothing := slices.ContainsFunc(all, func(f HostFault) bool { return f.Code == AlarmNoStart })
	if r.LibvirtHookFault != "" && !startsNothing {
		all = append(all, HostFault{
			Code: AlarmLibvirtHook, Effect: EffectProtection,
			Text:   fmt.Sprintf("ftagent's libvirt hook does not work on %s, where %s", host, r.LibvirtHookFault),
			Remedy: "repair it, because libvirt could start a stale copy",
		})
	}
	return all
}
