package status

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// voterRemedy returns advice, and a command if there is one, for a guest that could not be failed over because the loss of its
// host would leave the voters without a majority.
func (b *publisher) voterRemedy() (detail, command string) {
	voters := b.status.Failover.Voters
	i := slices.IndexFunc(voters, func(h ft.HostID) bool { return b.stateOf(h) == ft.StateDead })
	if i < 0 {
		return "", doctorCommand
	}
	detail = fmt.Sprintf("the voter %s is dead. Bring it back online, or ", voters[i])
	spare := b.spareVoter(voters)
	if spare == "" {
		return detail + "add a host that can replace it", ""
	}
	command = fmt.Sprintf("ftctl voters replace %s %s", voters[i], spare)
	if b.cluster.State.Ledger.AutoVoters {
		return detail + "the leader replaces it after ten minutes. To choose the voters yourself from now on:", command
	}
	return detail + "replace it:", command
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
