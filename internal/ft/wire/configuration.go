package wire

import (
	"cmp"

	"ftagent/internal/ft"
)

// Configuration is what operators have requested of the cluster. "ftctl export" writes it to a file, and "ftctl apply" compares it
// with one.
type Configuration struct {
	Settings ft.ClusterSettings `json:"settings,omitempty"`
	Rules    ft.StandingRules   `json:"rules,omitempty"`
	// ExemptPatterns match the names of the guests that no rule may protect, including future guests.
	ExemptPatterns ft.GuestPatterns `json:"exempt_patterns,omitempty"`
	// Guests lists all guests that the leader knows, with or without protection.
	Guests []ConfiguredGuest  `json:"guests,omitempty"`
	Groups []ft.GroupMetadata `json:"groups,omitempty"`
	Pairs  []ConfiguredPair   `json:"pairs,omitempty"`
	// Incomplete is the reason why unprotected guests may be missing from Guests. It is empty if the list is complete.
	Incomplete string `json:"incomplete,omitempty"`
}

// ConfiguredGuest is what operators have requested for one guest.
type ConfiguredGuest struct {
	Name string    `json:"name"`
	UUID string    `json:"uuid"`
	Host ft.HostID `json:"host,omitempty"`
	// Unreachable is true if the guest's host is not online, so that only the values in the cluster state can be changed.
	Unreachable bool `json:"unreachable,omitempty"`
	// Exempt is true if no standing rule may protect the guest.
	Exempt bool `json:"exempt,omitempty"`
	// Pair is empty unless the guest is mirrored or a COLO pair. The remaining fields apply only to such guests.
	Pair     string        `json:"pair,omitempty"`
	Kind     ft.Mechanism  `json:"kind,omitzero"`
	Replicas int           `json:"replicas,omitempty"` // the requested number, whether or not these replicas exist
	Priority int           `json:"priority,omitempty"`
	After    []string      `json:"after,omitempty"` // the UUIDs of the protected guests that start first
	Hosts    ft.GuestHosts `json:"hosts,omitzero"`
	// Settings are the values in the guest's libvirt metadata. They are nil if no host has reported them yet.
	Settings *ft.PairSettings `json:"settings,omitempty"`
	// Unrequested is true if the guest has no replica, and gets none until an operator requests one.
	Unrequested bool `json:"unrequested,omitempty"`
}

// IsProtected reports whether the guest is mirrored or a COLO pair.
func (g *ConfiguredGuest) IsProtected() bool { return g.Pair != "" }

// Options returns the options of a protected guest. Its settings are zero if no host has reported them yet.
func (g *ConfiguredGuest) Options() ft.Options {
	return ft.Options{Settings: *cmp.Or(g.Settings, &ft.PairSettings{}), Start: ft.StartOrder{Priority: g.Priority, After: g.After}, Hosts: g.Hosts}
}

// ConfiguredPair is a replicated pair, which consists of two separate guests.
type ConfiguredPair struct {
	Name string `json:"name"`
	// Primary and Secondary are the UUIDs of the guests. Each is empty unless exactly one reported guest has that role.
	Primary   string          `json:"primary,omitempty"`
	Secondary string          `json:"secondary,omitempty"`
	Settings  ft.PairSettings `json:"settings,omitzero"`
}

// IsComplete reports whether both guests of the pair are known.
func (p *ConfiguredPair) IsComplete() bool { return p.Primary != "" && p.Secondary != "" }

// GuestChanges changes the start orders and the hosts of many protected guests at once. These values are only in the cluster
// state, so the guests' hosts need not be online.
type GuestChanges struct {
	Guests []GuestChange `json:"guests"` // The changes are validated in this order, each after the earlier ones.
	By     string        `json:"by,omitempty"`
}

// GuestChange is the part of GuestChanges for one guest.
type GuestChange struct {
	Pair  string       `json:"pair"`
	UUID  string       `json:"uuid"`
	Start ft.StartSpec `json:"start,omitzero"`
	Hosts ft.HostsSpec `json:"hosts,omitzero"`
}

// GuestsChanged is the response to GuestChanges, and to its dry run. It has one result for each change, in the same order.
type GuestsChanged struct {
	Results []GuestChanged `json:"results"`
}

// GuestChanged is the result of one GuestChange.
type GuestChanged struct {
	Note  string    `json:"note,omitempty"`  // what the operator should do next
	Fault *ft.Fault `json:"fault,omitempty"` // why the guest was not changed
}
