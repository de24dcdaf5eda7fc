package planner

import (
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// SurplusReplicaHosts returns the hosts whose replicas the leader would remove in the current state if the guest were to have only spec.Count
// replicas.
func SurplusReplicaHosts(s ft.Snapshot, protection *ft.PairProtection, spec ft.ReplicaSpec) (hosts []ft.HostID) {
	s.Pairs = slices.Clone(s.Pairs)
	p := ft.PairByName(s.Pairs, spec.Pair)
	if p == nil {
		return nil
	}
	p.Replicas = spec.Count
	p.Lagging = Lagging(p, protection)
	for {
		m, more := Surplus(fdmatrix.Build(s), p.Name, spec.Host)
		if !more {
			return hosts
		}
		hosts = append(hosts, m.From)
		p.Secondaries = p.SecondariesNotOn(m.From)
	}
}

// Lagging returns the hosts of the replicas that are not in sync. It returns nil unless the guest has too many replicas.
func Lagging(p *ft.Pair, protection *ft.PairProtection) (hosts []ft.HostID) {
	if len(p.Secondaries) <= p.Wanted() {
		return nil
	}
	for _, h := range p.Secondaries {
		if !protection.ReplicaOn(h.Host).InSync {
			hosts = append(hosts, h.Host)
		}
	}
	return hosts
}

// AreApart reports whether two hosts, which may be nil, are known to be as far apart as the instances of a pair must be.
func AreApart(policy ft.Policy, p *ft.Pair, a, b *ft.Host) bool {
	if a == nil || b == nil || a.CompareDomains(*b, p.Level(policy)) != ft.StandingApart {
		return false
	}
	standing, _ := a.Labels.InKeys(b.Labels, p.Keys(policy))
	return standing == ft.StandingApart
}
