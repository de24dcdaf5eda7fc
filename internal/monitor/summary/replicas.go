package summary

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// Set is the secondaries (replicas) of a pair, which is a protected guest, and their desired number. It gives a uniform view of
// pairs with a single secondary and of guests with several replicas.
type Set struct {
	Wanted int
	All    []ft.ReplicaStatus
}

// SetOf returns the secondaries of a pair. For a nil pair, it returns an empty set that wants one secondary.
func SetOf(p *overview.PairStatus) Set {
	switch {
	case p == nil:
		return Set{Wanted: 1}
	case HasReplicaCount(p) && len(p.Protection.Replicas) > 0:
		return Set{p.Protection.Wanted, p.Protection.Replicas}
	}
	set := Set{Wanted: 1}
	if HasReplicaCount(p) {
		set.Wanted = p.Protection.Wanted
	}
	for _, h := range p.Secondaries {
		set.All = append(set.All, ft.ReplicaStatus{Host: h.Host, InSync: !HasReplicaCount(p) && p.FailureImpact(true) != overview.ImpactLost})
	}
	return set
}

// HasReplicaCount reports whether the leader reports a number of replicas for a pair. It does so for guests that have, or have had,
// several replicas. p may be nil.
func HasReplicaCount(p *overview.PairStatus) bool {
	return p != nil && p.Protection != nil && p.Protection.Wanted > 0
}

// Hosts returns the hosts of all secondaries.
func (s Set) Hosts() (hosts []ft.HostID) {
	for _, r := range s.All {
		hosts = append(hosts, r.Host)
	}
	return hosts
}

// InSync returns the hosts of the secondaries that could take over, omitting the given hosts.
func (s Set) InSync(except ...ft.HostID) (hosts []ft.HostID) {
	for _, r := range s.All {
		if r.InSync && !slices.Contains(except, r.Host) {
			hosts = append(hosts, r.Host)
		}
	}
	return hosts
}

// On reports whether any secondary is on one of the given hosts.
func (s Set) On(hosts ...ft.HostID) bool {
	return slices.ContainsFunc(s.All, func(r ft.ReplicaStatus) bool { return slices.Contains(hosts, r.Host) })
}

// Short reports whether several replicas are wanted, and fewer than that are in sync.
func (s Set) Short() bool { return s.Wanted > 1 && len(s.InSync()) < s.Wanted }

// Complete reports whether the set has exactly the wanted number of replicas, and all are in sync.
func (s Set) Complete() bool { return len(s.All) == s.Wanted && len(s.InSync()) == s.Wanted }

// String counts the replicas that are in sync, such as "1 of 2 replicas".
func (s Set) String() string {
	return fmt.Sprintf("%d of %s", len(s.InSync()), phrase.Count(s.Wanted, "replica"))
}

// SetOfGuest is like SetOf, but takes the status of a guest. For a guest with a single replica, only the replica's host is
// filled in, and InSync is false.
func SetOfGuest(g *overview.GuestStatus) Set {
	if len(g.Replicas) == 0 && g.Replica != "" {
		return Set{max(1, g.Wanted), []ft.ReplicaStatus{{Host: g.Replica}}}
	}
	return Set{max(1, g.Wanted), g.Replicas}
}

// Short reports whether a guest is protected, but by fewer replicas than it should have.
func Short(g *overview.GuestStatus) bool {
	return DisplayStateOf(g) == Protected && SetOfGuest(g).Short()
}

// MissesReplica reports whether a guest is Short although no requested change explains it.
func MissesReplica(g *overview.GuestStatus) bool { return Short(g) && !g.Planned }

// ReplicaHosts returns the hosts of a guest's replicas, separated by commas, for a table cell.
func ReplicaHosts(g *overview.GuestStatus) (hosts string) {
	for _, h := range SetOfGuest(g).Hosts() {
		hosts = joined(hosts, ",", string(h))
	}
	return hosts
}

// replicas returns a detail for each replica of a guest.
func replicas(s *overview.Status, g *overview.GuestStatus) (all []Detail) {
	if len(g.Replicas) == 0 {
		return []Detail{{"replica", joined(placeOf(s, g.Replica), ": ", Replica(g))}}
	}
	for _, r := range g.Replicas {
		state := cmp.Or(r.ShortReason, r.Reason)
		if r.InSync {
			state = "in sync"
		}
		if v := r.Verified; v != nil {
			state = joined(state, "; ", "verified "+VerifiedOn(&overview.GuestStatus{Verified: v}))
		}
		all = append(all, Detail{"replica", joined(placeOf(s, r.Host), ": ", state)})
	}
	return all
}

// replicaImages returns a line for each image of a guest's replicas.
func replicaImages(g *overview.GuestStatus) (all []Detail) {
	for _, image := range g.ReplicaImages {
		all = append(all, Detail{"replica image", image.String()})
	}
	return all
}

// ShortOfReplicas returns a sentence that names the protected guests that are missing a replica, or an empty string if there
// are none.
func ShortOfReplicas(s *overview.Status) string {
	var all []string
	for i := range s.Guests {
		if g := &s.Guests[i]; MissesReplica(g) {
			all = append(all, fmt.Sprintf("%s (%v)", g.Name, SetOfGuest(g)))
		}
	}
	if all == nil {
		return ""
	}
	return phrase.CountOf(len(all), "protected guest is missing", "protected guests are missing") + " a replica: " + phrase.List(all, 3)
}
