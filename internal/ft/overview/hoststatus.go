package overview

import "ftagent/internal/ft"

// HostStatus is one host in the output of `ftctl hosts`.
type HostStatus struct {
	ft.Host
	// The host's labels down to the level of policy.separation, such as dc1/r2. It is empty if the host has none, and such a
	// host is never a destination.
	FaultDomain ft.Domain `json:"fault_domain"`
	// The host's free resources as one number, weighted by policy.weights. A higher value means more free capacity.
	RA float64 `json:"ra"`
	// The host is shutting down, or has gone offline in a shutdown during the last two minutes.
	ShutsDown bool `json:"shuts_down,omitempty"`
	// Detail is a problem with the host, such as a libvirt that does not answer.
	Detail string `json:"detail,omitempty"`
	// By name, the running guests without a replica whose networks end at the host, with those networks. Clients lose such a guest
	// if it is migrated. Omitted if there are none.
	LocalNetworks map[string][]string `json:"local_networks,omitempty"`
	// How the host's memory and vCPUs are divided. Omitted if its capacity is unknown.
	Usage *HostUsage `json:"usage,omitempty"`
	ft.HostFacts
	Primaries   int `json:"primaries"`   // number of primaries on the host
	Secondaries int `json:"secondaries"` // number of secondaries on the host
	// Number of running guests on the host that are not in a pair, or that no pair shows because another guest has the same
	// role. Omitted if unknown.
	Others *int `json:"other_guests,omitempty"`
	// The number of seconds for which the host must be unreachable before its mirrored guests can start elsewhere, because its
	// watchdog may need that long to reset it. Omitted unless it exceeds `promote_after_s`.
	StartsAfterS float64 `json:"starts_after_s,omitempty"`
}

// CountInstances sets the number of primaries and secondaries on each host.
func (s *Status) CountInstances() {
	hosts := s.HostsByName()
	for i := range s.Hosts {
		s.Hosts[i].Primaries = 0
		s.Hosts[i].Secondaries = 0
	}
	for i := range s.Pairs {
		if p := s.Pairs[i].Primary; p != nil && hosts[p.Host] != nil {
			hosts[p.Host].Primaries++
		}
		for _, p := range s.Pairs[i].Secondaries {
			if hosts[p.Host] != nil {
				hosts[p.Host].Secondaries++
			}
		}
	}
}

// CountOthers sets HostStatus.Others for each host that has a recent report in v, the leader's view of the cluster. It counts
// the active guests that the status does not show as part of a pair. Such a guest may still have pair metadata: another guest
// may have the same role, it may be an old primary after a failover, or only a newer version may understand the metadata.
//
// The destination domain of a migration is not counted, because the guest is still on the source host. A replica of a mirrored
// guest, such as a stale one, is not counted either, unless a user has started it. Nor is a guest of a rehearsal, whose loss costs nothing.
func (s *Status) CountOthers(v *ft.View) {
	shown := make(map[ft.Instance]bool, 2*len(s.Pairs))
	for i := range s.Pairs {
		for _, instance := range []*InstanceStatus{s.Pairs[i].Primary, s.Pairs[i].FirstSecondary()} {
			if instance != nil {
				shown[ft.Instance{Host: instance.Host, UUID: instance.UUID}] = true
			}
		}
	}
	for i := range s.Hosts {
		hostView := v.Host(s.Hosts[i].Name)
		if hostView == nil || !hostView.Fresh {
			continue
		}
		count := 0
		for j := range hostView.Guests {
			g := &hostView.Guests[j]
			arriving := g.Pair != nil && g.State == ft.GuestIncoming
			replica := g.IsReplica() && g.Pair.Mechanism.Has(ft.DiskReplica)
			if arriving || replica || g.IsRehearsed() {
				continue
			}
			if g.State.Active() && !shown[ft.Instance{Host: hostView.Host, UUID: g.UUID}] {
				count++
			}
		}
		s.Hosts[i].Others = &count
	}
}
