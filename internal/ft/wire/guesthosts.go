package wire

import "ftagent/internal/ft"

// HostsSpec changes where a guest may run and where it should normally run. A field that is nil keeps its current value.
type HostsSpec struct {
	// Allowed restricts the guest and its replicas to these hosts or labels. An empty list allows all hosts.
	Allowed *ft.AllowedHosts `json:"allowed,omitempty"`
	// Preferred is the guest's preferred host. An empty name stands for the guest's current host.
	Preferred *ft.HostID `json:"preferred,omitempty"`
	// NoClients states that no client needs the guest's address. False withdraws that statement.
	NoClients *bool `json:"no_clients,omitempty"`
	// Inherited is true if the values come from an earlier protection of the same guest. They are then accepted even if the
	// hosts that they name have left the cluster.
	Inherited bool `json:"inherited,omitempty"`
}

// InheritedHosts returns the request that gives a guest the hosts of its earlier protection.
func InheritedHosts(earlier ft.GuestHosts) (spec HostsSpec) {
	if len(earlier.Allowed) > 0 {
		spec.Allowed = &earlier.Allowed
	}
	if earlier.Preferred != "" {
		spec.Preferred = &earlier.Preferred
	}
	if earlier.NoClients {
		spec.NoClients = &earlier.NoClients
	}
	spec.Inherited = spec != HostsSpec{}
	return spec
}

// AllowedHosts returns the requested restriction, or nil if there is none.
func (s HostsSpec) AllowedHosts() ft.AllowedHosts {
	if s.Allowed == nil {
		return nil
	}
	return *s.Allowed
}
