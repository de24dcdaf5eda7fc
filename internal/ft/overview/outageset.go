package overview

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// This file is the part of the outage prediction (see outage.go) for guests with several replicas. Such a guest has the data to
// survive the loss of two hosts or fault domains. A failover also needs a majority of the voters, which elect the leader, so
// the functions here warn if the voters would not survive the same loss.

// SecondaryHosts returns the hosts of all secondaries of a pair.
func (l *PairStatus) SecondaryHosts() (all []ft.HostID) {
	for _, o := range l.Secondaries {
		all = append(all, o.Host)
	}
	return all
}

// Lags reports whether the replica on host h is not in sync, so that it could not take over. It is always false for a guest
// that has only ever had one replica, because its status lists no individual replicas.
func (l *PairStatus) Lags(h ft.HostID) bool {
	return l.Protection != nil && len(l.Protection.Replicas) > 0 && !l.Protection.ReplicaOn(h).InSync
}

// secondarySurvives reports whether a secondary that does not lag remains after the loss of the hosts for which gone is true.
func (l *PairStatus) secondarySurvives(gone func(ft.HostID) bool) bool {
	return slices.ContainsFunc(l.SecondaryHosts(), func(h ft.HostID) bool { return !gone(h) && !l.Lags(h) })
}

// VoterRisk describes a double failure that one of the guests has enough replicas to survive, but that would leave the voters
// without a majority. It first tries the loss of the guest's host and one replica's host, and then the loss of their fault
// domains. It returns an empty string if there is no such failure.
func (s *Status) VoterRisk(guests ...PairStatus) string { return s.voterRisk(guests, true) }

// AvoidableVoterRisk is like VoterRisk, but ignores the loss of two fault domains if the cluster has at most three. The voters
// could survive that only if most of them were in the third domain.
func (s *Status) AvoidableVoterRisk(guests ...PairStatus) string {
	domains := map[ft.Domain]bool{}
	for i := range s.Hosts {
		domains[s.Hosts[i].FaultDomain] = true
	}
	return s.voterRisk(guests, len(domains) > 3)
}

// voterRisk implements VoterRisk. includeDomains says whether to consider the loss of fault domains as well as of hosts.
func (s *Status) voterRisk(guests []PairStatus, includeDomains bool) string {
	if s.Failover == nil || len(s.Failover.Voters) == 0 {
		return ""
	}
	hosts := s.HostsByName()
	voters := s.Failover.Voters
	hostName := func(h ft.HostID) string { return string(h) }
	domainName := func(h ft.HostID) string {
		if hosts[h] == nil || hosts[h].FaultDomain == "" {
			return hostName(h)
		}
		return fmt.Sprintf("%v %s", s.Level, hosts[h].FaultDomain)
	}
	// Each function names the unit that fails together with a host: first the host alone, then its fault domain.
	failureUnits := []func(ft.HostID) string{hostName}
	if includeDomains {
		failureUnits = append(failureUnits, domainName)
	}
	for _, unitOf := range failureUnits {
		for i := range guests {
			g := &guests[i]
			if g.Primary == nil || len(g.Secondaries) < 2 {
				continue
			}
			replicas := g.SecondaryHosts()
			for _, r := range replicas {
				guestUnit, replicaUnit := unitOf(g.Primary.Host), unitOf(r)
				gone := func(h ft.HostID) bool { return unitOf(h) == guestUnit || unitOf(h) == replicaUnit }
				lost, tooMany := VotersLost(voters, hosts, gone)
				if guestUnit != replicaUnit && tooMany && countLost(replicas, hosts, gone) < len(replicas) {
					return fmt.Sprintf("%s does not fail over if both %s and %s fail, because %d of %d voters would be lost; see ftctl voters",
						g.Called(), guestUnit, replicaUnit, lost, len(voters))
				}
			}
		}
	}
	return ""
}

// VotersLost counts the voters that are dead or for which gone is true, and reports whether the others are too few for a
// majority.
func VotersLost(voters []ft.HostID, hosts map[ft.HostID]*HostStatus, gone func(ft.HostID) bool) (lost int, tooMany bool) {
	lost = countLost(voters, hosts, gone)
	return lost, 2*lost >= len(voters)
}

// countLost counts the candidates that are dead or for which gone is true.
func countLost(candidates []ft.HostID, hosts map[ft.HostID]*HostStatus, gone func(ft.HostID) bool) (lost int) {
	for _, h := range candidates {
		if gone(h) || hosts[h] != nil && hosts[h].State == ft.StateDead {
			lost++
		}
	}
	return lost
}
