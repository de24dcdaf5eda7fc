package wire

import "ftagent/internal/ft"

// Configuration is what operators have requested of the cluster. "ftctl export" writes it to a file, and "ftctl apply" compares it
// with one.
type Configuration struct {
	Settings ft.ClusterSettings `json:"settings,omitempty"`
	Rules    ft.StandingRules   `json:"rules,omitempty"`
	// Guests lists all guests that the leader knows, with or without protection.
	Guests []ConfiguredGuest `json:"guests,omitempty"`
	// Incomplete is the reason why unprotected guests may be missing from Guests. It is empty if the list is complete.
	Incomplete string `json:"incomplete,omitempty"`
}

// ConfiguredGuest is what operators have requested for one guest.
type ConfiguredGuest struct {
	Name string    `json:"name"`
	UUID string    `json:"uuid"`
	Host ft.HostID `json:"host,omitempty"`
	// Exempt is true if no standing rule may protect the guest.
	Exempt bool `json:"exempt,omitempty"`
	// Pair is empty unless the guest is mirrored or a COLO pair. The remaining fields apply only to such guests.
	Pair     string        `json:"pair,omitempty"`
	Kind     ft.Mechanism  `json:"kind,omitzero"`
	Replicas int           `json:"replicas,omitempty"` // the requested number, whether or not these replicas exist
	Priority int           `json:"priority,omitempty"`
	After    []string      `json:"after,omitempty"` // the UUIDs of the protected guests that start first
	Hosts    ft.GuestHosts `json:"hosts,omitzero"`
	// Unrequested is true if the guest has no replica, and gets none until an operator requests one.
	Unrequested bool `json:"unrequested,omitempty"`
}

// IsProtected reports whether the guest is mirrored or a COLO pair.
func (g *ConfiguredGuest) IsProtected() bool { return g.Pair != "" }
