package wire

import "time"

// RehearsalPortsMax limits the number of interfaces in a rehearsal, because its switch needs a file descriptor for each.
const RehearsalPortsMax = 500

// rehearsalMinimumRun is how long a guest without a guest agent must run to pass a rehearsal.
const rehearsalMinimumRun = 5 * time.Second

// RehearsalMember is the place of one guest in a rehearsal.
type RehearsalMember struct {
	// The guest's interfaces are connected to Ports consecutive ports of the rehearsal's switch, which has AllPorts.
	FirstPort int `json:"first_port"`
	Ports     int `json:"ports"`
	AllPorts  int `json:"all_ports"`
	// Awaited is true if another guest of the rehearsal starts only when this one is up.
	Awaited bool `json:"awaited,omitempty"`
	// BootWaitS is how many seconds the guest agent has to respond. In the cluster, the leader sets it.
	BootWaitS int64 `json:"boot_wait_s,omitempty"`
}

// Wait returns how long to wait for the guest after its start. Nothing tells when a guest without a guest agent is up, so it gets
// the whole time only if another guest depends on it.
func (m RehearsalMember) Wait(hasGuestAgent bool) time.Duration {
	wait := time.Duration(m.BootWaitS) * time.Second
	if hasGuestAgent || m.Awaited {
		return wait
	}
	return min(wait, rehearsalMinimumRun)
}
