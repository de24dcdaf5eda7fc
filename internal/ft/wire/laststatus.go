package wire

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// LastStatus is what an agent remembers of the last status that a leader gave it. It is shown while no leader answers.
type LastStatus struct {
	Host   ft.HostID   `json:"host"`             // the agent that remembers
	Leader ft.HostID   `json:"leader,omitempty"` // Leader made the status. Omitted if the agent has never received one.
	At     time.Time   `json:"at,omitzero"`      // when the status was current, by the agent's clock
	AgeS   float64     `json:"age_s,omitempty"`  // the seconds since then
	Guests []LastGuest `json:"guests,omitempty"` // the guests, those with a `doubt` first
	// Unreachable lists the hosts that the agent cannot reach now.
	Unreachable []ft.HostID `json:"unreachable,omitempty"`
}

// LastGuest is a guest in a LastStatus.
type LastGuest struct {
	Name       string                   `json:"name"`               // the name under which the guest is shown
	UUID       string                   `json:"uuid,omitempty"`     // the guest's UUID in libvirt, if known
	Host       ft.HostID                `json:"host,omitempty"`     // the guest's host, if known
	State      overview.Service         `json:"state"`              // as in the guest's status
	Protection overview.ProtectionLevel `json:"protection"`         // as in the guest's status
	Replicas   []ft.HostID              `json:"replicas,omitempty"` // the hosts of the replicas for which the guest's writes wait
	// Doubt is the agent's reason to believe that the guest is no longer serving. Omitted if it has none.
	Doubt string `json:"doubt,omitempty"`
}
