package ctl

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/text"
)

// batches divides hosts into batches that are away at the same time. Each is within one fault domain, has at most
// atOnce hosts (0: no limit), fewer than half of the voters, and no more members of a group than the group can spare.
// The leader comes last. At LevelHost, several hosts at once are those of one fault domain of the policy: none has both
// halves of a compliant pair.
func batches(s *ft.Status, hosts []ft.HostID, level ft.Level, atOnce int) [][]ft.HostID {
	if level == ft.LevelHost && atOnce > 1 {
		level = s.Level
	}
	domain := map[ft.HostID]ft.Domain{}
	for i := range s.Hosts {
		domain[s.Hosts[i].Name] = s.Hosts[i].Domain(level)
	}
	leader := ft.HostID("")
	if s.Leader != nil {
		leader = *s.Leader
	}
	last := func(d ft.Domain) int {
		if d == domain[leader] && slices.Contains(hosts, leader) {
			return 1
		}
		return 0
	}
	hosts = slices.SortedFunc(slices.Values(hosts), func(a, b ft.HostID) int {
		leads := func(h ft.HostID) int {
			if h == leader {
				return 1
			}
			return 0
		}
		return cmp.Or(cmp.Compare(last(domain[a]), last(domain[b])), text.CompareNatural(domain[a], domain[b]), cmp.Compare(leads(a), leads(b)), text.CompareNatural(a, b))
	})
	var voters []ft.HostID
	if s.Failover != nil {
		voters = s.Failover.Voters
	}
	var out [][]ft.HostID
	away := 0 // voters in the batch
	for _, h := range hosts {
		votes := 0
		if slices.Contains(voters, h) {
			votes = 1
		}
		n := len(out) - 1
		if n < 0 || domain[out[n][0]] != domain[h] || domain[h] == "" || atOnce > 0 && len(out[n]) == atOnce || votes > 0 && 2*(away+1) >= len(voters) || !sparesGroups(s.Groups, append(slices.Clone(out[n]), h)) {
			out, away, n = append(out, nil), 0, n+1
		}
		out[n] = append(out[n], h)
		away += votes
	}
	return out
}
