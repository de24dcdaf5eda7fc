package planner

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
)

// groupSwitch is a switchover of a mirrored member of a group. Plans move no such guest, so they only advise it.
type groupSwitch struct {
	pair, to int
	harm     int  // of the group afterwards
	copies   bool // the guest has no replica on that host yet
}

// bestSwitch returns the switchover that helps a group most, if possible without a copy. All members of the group must run.
func (m *groupSearch) bestSwitch(g int) (best groupSwitch, helps bool) {
	w, group := m.w, &m.groups[g]
	best.harm = m.harm(g)
	for i, member := range group.Members {
		p, err := w.mirrored(member.Pair)
		if err != nil || member.Pinned || w.isTiedToRoles(p) {
			continue
		}
		at, replicas := slices.Clone(m.at[g]), w.t.Rows[p].Secondaries()
		for h := range w.s.Hosts {
			copies := !slices.Contains(replicas, h)
			if !w.open[h] || !m.judge.Labelled(group, h) || copies && !w.mayGo(p, h) {
				continue
			}
			at[i] = h
			s := groupSwitch{pair: p, to: h, harm: m.judge.Harm(group, at), copies: copies}
			if cmp.Or(s.harm-best.harm, one(s.copies)-one(best.copies)) < 0 {
				best, helps = s, true
			}
		}
	}
	return best, helps
}

func (m *groupSearch) advise(s groupSwitch) string {
	command := fmt.Sprintf("ftctl switch %s --to %s", text.Shell(m.w.s.Pairs[s.pair].Called()), text.Shell(string(m.w.s.Hosts[s.to].Name)))
	if s.harm > 0 {
		return command + "; then ftctl rebalance names the next step"
	}
	return command
}
