package voters

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// The voters are the hosts that replicate the cluster state with Raft. Unless an operator has chosen them, the leader picks
// them with Set.Choose, which returns the new value for Set.Want. voters.go then changes the Raft configuration to
// match.

const (
	// voterReplaceDelay is how long a voter may be gone before another host replaces it. It is longer than a
	// reboot takes.
	voterReplaceDelay = 10 * time.Minute
	// usualVoterCount is the number of voters in most clusters, and largeClusterVoters the number in a large cluster.
	usualVoterCount, largeClusterVoters = 3, 5
	// largeClusterDomains is the number of fault domains at which a cluster counts as large.
	largeClusterDomains = 10
)

// Candidate is a host that may become a voter.
type Candidate struct {
	Host   ft.HostID
	Domain ft.Domain
	// Lost is when the host became unreachable. It is zero if the host is alive.
	Lost time.Time
}

// Choose returns the hosts that should vote when the leader selects the voters automatically, or nil if no change is needed.
// Each call makes one change.
//
// The goal is three voters, or five in a large cluster, in different fault domains if possible. A voter that has been
// unreachable for voterReplaceDelay is replaced, and four voters are reduced to three. In a cluster of two hosts both vote, so that
// each has the complete ledger if the other is lost.
func (s Set) Choose(now time.Time, all []Candidate) []ft.HostID {
	known := map[ft.HostID]Candidate{}
	domains := map[ft.Domain]bool{}
	var eligible []Candidate // hosts that could become voters
	for _, c := range all {
		known[c.Host] = c
		hostLedger, alive := s.Hosts[c.Host]
		if !alive || !c.Lost.IsZero() {
			continue
		}
		domains[c.Domain] = true
		if !slices.Contains(s.Want, c.Host) && !wire.IsUnsupported(hostLedger) && s.Cannot[c.Host].IsZero() {
			eligible = append(eligible, c)
		}
	}
	want := usualVoterCount
	if len(domains) >= largeClusterDomains {
		want = largeClusterVoters
	}
	votersIn := map[ft.Domain]int{}
	for _, h := range s.Want {
		if c, ok := known[h]; ok && c.Lost.IsZero() {
			votersIn[c.Domain]++
		}
	}
	slices.SortFunc(eligible, func(a, b Candidate) int {
		return cmp.Or(cmp.Compare(votersIn[a.Domain], votersIn[b.Domain]), cmp.Compare(a.Host, b.Host))
	})
	for _, h := range s.Want {
		c, ok := known[h]
		isGone := !ok || !c.Lost.IsZero() && now.Sub(c.Lost) >= voterReplaceDelay
		if isGone && len(eligible) > 0 {
			return withHostReplaced(s.Want, h, eligible[0].Host)
		}
	}
	switch missing := want - len(s.Want); {
	case missing >= 2 && len(eligible) >= 2: // an even number tolerates no more losses than one voter fewer
		second := slices.IndexFunc(eligible, func(c Candidate) bool { return c.Domain != eligible[0].Domain })
		return withHostReplaced(append(slices.Clone(s.Want), eligible[max(second, 1)].Host), "", eligible[0].Host)
	case len(eligible) >= 1 && (missing == 1 || len(all) == 2):
		return withHostReplaced(s.Want, "", eligible[0].Host)
	case len(s.Want) == usualVoterCount+1: // four voters tolerate no more losses than three
		return s.withoutLeastNeeded(known, votersIn)
	}
	for _, h := range s.Want { // two voters in one fault domain would be lost together
		sharesDomain := h != s.Self && votersIn[known[h].Domain] > 1
		if sharesDomain && len(eligible) > 0 && votersIn[eligible[0].Domain] == 0 {
			return withHostReplaced(s.Want, h, eligible[0].Host)
		}
	}
	return nil
}

// withoutLeastNeeded returns the voters minus the one that is needed least. It prefers to drop a lost voter, and then one that shares a
// fault domain with another. It never drops the leader.
func (s Set) withoutLeastNeeded(known map[ft.HostID]Candidate, votersIn map[ft.Domain]int) []ft.HostID {
	need := func(h ft.HostID) int {
		switch c, ok := known[h]; {
		case h == s.Self:
			return 3
		case !ok || !c.Lost.IsZero():
			return 0
		case votersIn[c.Domain] > 1:
			return 1
		}
		return 2
	}
	least := slices.MinFunc(s.Want, func(a, b ft.HostID) int { return cmp.Or(cmp.Compare(need(a), need(b)), cmp.Compare(b, a)) })
	return slices.DeleteFunc(slices.Clone(s.Want), func(h ft.HostID) bool { return h == least })
}

// withHostReplaced returns a sorted copy of all in which one host is removed and another is added. removed may be empty.
func withHostReplaced(all []ft.HostID, removed, added ft.HostID) []ft.HostID {
	out := slices.DeleteFunc(append(slices.Clone(all), added), func(h ft.HostID) bool { return h == removed })
	slices.Sort(out)
	return out
}
