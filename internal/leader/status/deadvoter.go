package status

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
)

// adviseOnVoters adds advice for a guest that could not be failed over because the loss of its host would leave the voters without
// a majority.
func (c *statusBuilder) adviseOnVoters() {
	voters := c.status.Failover.Voters
	i := slices.IndexFunc(voters, func(h ft.HostID) bool { return c.stateOf(h) == ft.StateDead })
	switch spare := c.spareVoter(voters); {
	case i < 0:
		c.guestStatus.Help.Line = doctorCommand
	case spare == "":
		c.advise(reasons.DeadVoterNeedsHost.With(voters[i]))
	case c.cluster.State.Ledger.AutoVoters:
		c.advise(reasons.DeadVoterWillBeReplaced.With(voters[i], spare))
	default:
		c.advise(reasons.ReplaceDeadVoter.With(voters[i], spare))
	}
}

// spareVoter returns a live host that does not vote, from the fault domain with the fewest live voters. It returns an empty
// string if there is no such host.
func (b *publisher) spareVoter(voters []ft.HostID) (spare ft.HostID) {
	votes := map[ft.Domain]int{}
	for _, h := range voters {
		votes[b.domains[h]] += leader.OneIf(b.stateOf(h) != ft.StateDead)
	}
	for i := range b.status.Hosts {
		h := &b.status.Hosts[i]
		if h.State != ft.StateAlive || h.Draining || slices.Contains(voters, h.Name) {
			continue
		}
		if spare == "" || votes[b.domains[h.Name]] < votes[b.domains[spare]] {
			spare = h.Name
		}
	}
	return spare
}
