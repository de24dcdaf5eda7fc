package maintain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
)

// This file selects the hosts of a round, and divides them into batches that are down together.

// HealthyHosts returns the healthy hosts among named, or among all hosts if named is nil. skipped describes what is wrong with
// each of the others. It returns an error if an explicitly named host is unhealthy, or if every host is.
func HealthyHosts(s *overview.Status, named []ft.HostID) (hosts []ft.HostID, skipped []string, err error) {
	for i := range s.Hosts {
		h := &s.Hosts[i]
		switch why := operation.WhyUnhealthy(h); {
		case named != nil && !slices.Contains(named, h.Name):
		case why != "":
			skipped = append(skipped, why)
		default:
			hosts = append(hosts, h.Name)
		}
	}
	if len(skipped) > 0 && (named != nil || len(hosts) == 0) {
		return nil, nil, exit.New(exit.Refused, "nothing was done: "+strings.Join(skipped, "; "), "repair these hosts first, or leave them out")
	}
	return hosts, skipped, nil
}

// Batches divides hosts into batches, whose hosts are maintained at the same time. The leader's host comes last. A host is
// added to a batch only if the batch then still:
//
//   - lies within one fault domain,
//   - has at most atOnce hosts (0 means no limit),
//   - has fewer than half of the voters,
//   - leaves enough members of each group running, and
//   - leaves each guest with several replicas protected.
//
// If level is LevelHost and atOnce is above 1, the fault domains of the cluster's policy are used, because none of them
// contains both instances of a compliant pair.
func Batches(s *overview.Status, hosts []ft.HostID, level ft.Level, atOnce int) (out [][]ft.HostID) {
	if level == ft.LevelHost && atOnce > 1 {
		level = s.Level
	}
	domain := map[ft.HostID]ft.Domain{}
	for i := range s.Hosts {
		domain[s.Hosts[i].Name] = s.Hosts[i].Domain(level)
	}
	// These sort keys are 1 for the leader's fault domain and host, and 0 for all others.
	domainRank := map[ft.Domain]int{}
	hostRank := map[ft.HostID]int{}
	if s.Leader != nil && slices.Contains(hosts, *s.Leader) {
		domainRank[domain[*s.Leader]] = 1
		hostRank[*s.Leader] = 1
	}
	hosts = slices.SortedFunc(slices.Values(hosts), func(a, b ft.HostID) int {
		return cmp.Or(
			domainRank[domain[a]]-domainRank[domain[b]],
			text.CompareNatural(domain[a], domain[b]),
			hostRank[a]-hostRank[b],
			text.CompareNatural(a, b),
		)
	})
	fits := func(batch []ft.HostID, h ft.HostID) bool {
		if domain[h] == "" || domain[h] != domain[batch[0]] {
			return false
		}
		if atOnce > 0 && len(batch) == atOnce {
			return false
		}
		batch = append(slices.Clone(batch), h)
		return leavesEnoughVoters(s, batch, h) && leavesEnoughMembers(s.Groups, batch) && unprotectedWithout(s, batch) == nil
	}
	for _, h := range hosts {
		if n := len(out) - 1; n >= 0 && fits(out[n], h) {
			out[n] = append(out[n], h)
		} else {
			out = append(out, []ft.HostID{h})
		}
	}
	return out
}

// leavesEnoughVoters reports whether the voters allow newest, the host that was added last, to stay in the batch. That is the
// case if newest is not a voter, or if the batch has fewer than half of the voters.
func leavesEnoughVoters(s *overview.Status, batch []ft.HostID, newest ft.HostID) bool {
	if s.Failover == nil || !slices.Contains(s.Failover.Voters, newest) {
		return true
	}
	return 2*len(votersOutside(s, batch)) > len(s.Failover.Voters)
}

// votersOutside returns the voters that are not among the hosts. The status must have its Failover.
func votersOutside(s *overview.Status, hosts []ft.HostID) []ft.HostID {
	return slices.DeleteFunc(slices.Clone(s.Failover.Voters), func(v ft.HostID) bool { return slices.Contains(hosts, v) })
}

// leavesEnoughMembers reports whether enough members of each group keep running while the hosts are down.
func leavesEnoughMembers(groups []overview.GroupStatus, hosts []ft.HostID) bool {
	return !slices.ContainsFunc(groups, func(g overview.GroupStatus) bool {
		there, _, elsewhere := membersOn(&g, hosts)
		return there > 0 && elsewhere < g.Keep
	})
}

// IsWithinDailyPeriod reports whether t is within a daily period, such as 22:00-05:00. An empty period includes every time.
func IsWithinDailyPeriod(period string, t time.Time) (bool, error) {
	if period == "" {
		return true, nil
	}
	first, last, _ := strings.Cut(period, "-")
	a, err1 := time.Parse("15:04", first)
	b, err2 := time.Parse("15:04", last)
	if err1 != nil || err2 != nil || a.Equal(b) {
		return false, fmt.Errorf("%q is not valid: use a value like 22:00-05:00", period)
	}
	minute := func(t time.Time) int { return 60*t.Hour() + t.Minute() }
	now := minute(t)
	from := minute(a)
	to := minute(b)
	if from < to {
		return now >= from && now < to, nil
	}
	return now >= from || now < to, nil
}
