package planner

import (
	"cmp"
	"slices"

	"ftagent/internal/base/text"
)

// groupSwitch is a switchover of a mirrored member of a group, that is, a live migration of the guest to its replica. Plans
// never move a running mirrored guest, so they only recommend the switchover.
type groupSwitch struct {
	// the index of the member's pair, and of the host on which it would run
	pair, to  int
	harm      int  // the group's harm after the switchover; 0 if enough members survive the loss of any one fault domain
	needsCopy bool // whether the disks must be copied, because the host has no replica of the guest
}

// bestSwitch returns the switchover that reduces the harm of group g most, preferring one that needs no copy. helps is false if
// none reduces it. All members of the group must be running.
func (m *groupSearch) bestSwitch(g int) (best groupSwitch, helps bool) {
	w, group := m.world, &m.groups[g]
	best.harm = m.harm(g)
	for i, member := range group.Members {
		p, err := w.mirroredPair(member.Pair)
		if err != nil || member.Pinned || w.isTiedToRoles(p) {
			continue
		}
		at, replicas := slices.Clone(m.memberHosts[g]), w.table.Rows[p].Secondaries()
		for h := range w.snap.Hosts {
			copies := !slices.Contains(replicas, h)
			if !w.open[h] || !m.judge.Labelled(group, h) || w.table.Disallows(p, h) {
				continue
			}
			if copies && !w.mayGo(p, h) {
				continue
			}
			at[i] = h
			s := groupSwitch{pair: p, to: h, harm: m.judge.Harm(group, at), needsCopy: copies}
			if cmp.Or(s.harm-best.harm, boolToInt(s.needsCopy)-boolToInt(best.needsCopy)) < 0 {
				best, helps = s, true
			}
		}
	}
	return best, helps
}

// advise returns the command that performs a switchover.
func (m *groupSearch) advise(s groupSwitch) string {
	command := text.Command("ftctl switch {} --to "+text.Shell(m.world.snap.Hosts[s.to].Name), m.world.snap.Pairs[s.pair].Called())
	if s.harm > 0 {
		return command + "; then run ftctl rebalance to see the next step"
	}
	return command
}
