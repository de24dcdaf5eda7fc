package voters

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// The voters are the hosts that replicate the ledger (the cluster state) with Raft. Set.Next brings Raft's configuration
// in line with the wanted voters, one change at a time. A new host first becomes a Raft server without a vote, and gets its
// vote when it has caught up. A reinstalled host has a new server ID, so one host may have two servers for a while.

// maxLearnerLag is how many entries behind the leader's ledger a host may be when it gets its vote.
const maxLearnerLag = 64

// Set is what the leader knows about the voters.
type Set struct {
	// Self is the leader's own host.
	Self    ft.HostID
	Servers []ft.RaftServer // the servers in raft's configuration
	Want    []ft.HostID     // the hosts that should vote
	// Hosts has the ledger state of each live host that has reported.
	Hosts map[ft.HostID]ft.LedgerOf
	Index uint64 // index of the leader's ledger
	// Cannot gives the reason for each host that cannot become a Raft server now.
	Cannot map[ft.HostID]ft.Reason
}

// Change is the next change to the Raft configuration. The zero value means that nothing needs to change. If Wait is set,
// it says why a needed change cannot be made yet.
type Change struct {
	Invite   ft.HostID // this host becomes a raft server, and starts to learn the ledger
	Vote     string    // this server has learned the ledger, and gets its vote
	Demote   string    // this server keeps the ledger, but does not vote while its host is shut down
	Remove   string    // this server is removed
	HandOver bool      // this leader's own server must go, so another host must lead first
	Wait     ft.Reason
}

// IsZero reports whether nothing needs to change.
func (c Change) IsZero() bool {
	adds := c.Invite != "" || c.Vote != ""
	removes := c.Demote != "" || c.Remove != "" || c.HandOver
	return !adds && !removes && c.Wait.IsZero()
}

// Next returns the next change towards the wanted voters. It adds new hosts before it removes others. It makes a change only if
// the live voters will still be a majority afterwards, so that the cluster never loses its quorum through a change.
func (s Set) Next() Change {
	if change, ok := s.changeForShutdown(); ok {
		return change
	}
	var waitReason ft.Reason
	for _, h := range s.Want {
		hostLedger, alive := s.Hosts[h]
		servers := s.serversOf(h)
		at := slices.IndexFunc(servers, func(server ft.RaftServer) bool { return server.ID == hostLedger.ServerID })
		switch {
		case !alive:
			if !slices.ContainsFunc(servers, func(server ft.RaftServer) bool { return server.Votes }) {
				waitReason = reasons.VoterNotResponding.With(h)
			}
		case wire.IsUnsupported(hostLedger):
			if len(servers) == 0 {
				waitReason = ft.ReasonOf(wire.Unsupported(h))
			}
		case at < 0 && !s.Cannot[h].IsZero(): // other hosts may still get their votes
			waitReason = reasons.CannotVoteYet.With(h, s.Cannot[h])
		case at < 0:
			return Change{Invite: h}
		case servers[at].Votes, hostLedger.Leaving:
		case hostLedger.Index+maxLearnerLag < s.Index:
			waitReason = reasons.VoterCatchingUp.With(h)
		case !s.keepsMajority(servers[at].ID, 1):
			waitReason = reasons.VoteWouldCostMajority.With(h)
		default:
			return Change{Vote: servers[at].ID}
		}
	}
	mustRemoveSelf := false
	for _, server := range s.Servers {
		switch {
		case !s.isObsolete(server):
		case server.Host == s.Self:
			mustRemoveSelf = true
		case server.Votes && s.isAvailable(server) && s.voterCount() <= len(s.Want): // the server stays until its successor votes
		case server.Votes && !s.keepsMajority(server.ID, -1):
			waitReason = reasons.RemovalWouldCostMajority.With(server.Host)
		default:
			return Change{Remove: server.ID}
		}
	}
	if mustRemoveSelf && waitReason.IsZero() {
		return Change{HandOver: true}
	}
	return Change{Wait: waitReason}
}

// changeForShutdown handles a cluster with two voters in which one host is shutting down. It returns the change that leaves the other
// host with a majority on its own, and false if no such change is needed.
func (s Set) changeForShutdown() (Change, bool) {
	if len(s.Servers) != 2 || s.voterCount() != 2 {
		return Change{}, false
	}
	for i, leaving := range s.Servers {
		staying := s.Servers[1-i]
		switch {
		case !s.Hosts[leaving.Host].Leaving || s.Hosts[staying.Host].Leaving || !s.isAvailable(staying):
		case leaving.Host == s.Self:
			return Change{HandOver: true}, true
		default:
			return Change{Demote: leaving.ID}, true
		}
	}
	return Change{}, false
}

func (s Set) voterCount() (n int) {
	for _, server := range s.Servers {
		if server.Votes {
			n++
		}
	}
	return n
}

// serversOf returns the Raft servers of a host.
func (s Set) serversOf(h ft.HostID) []ft.RaftServer {
	return slices.DeleteFunc(slices.Clone(s.Servers), func(server ft.RaftServer) bool { return server.Host != h })
}

// isObsolete reports whether a server should be removed, because its host should not vote or votes through
// another server. A server that is being replaced stays, if possible, until its successors have their
// votes.
func (s Set) isObsolete(server ft.RaftServer) bool {
	if !slices.Contains(s.Want, server.Host) {
		return true
	}
	hostLedger, alive := s.Hosts[server.Host]
	if !alive || hostLedger.ServerID == server.ID {
		return false
	}
	return slices.ContainsFunc(s.Servers, func(o ft.RaftServer) bool { return o.ID == hostLedger.ServerID && o.Votes })
}

// isAvailable reports whether a server's host is alive, is still that server and can vote.
func (s Set) isAvailable(server ft.RaftServer) bool {
	hostLedger, ok := s.Hosts[server.Host]
	if !ok || hostLedger.NotVotingReason != "" { // something keeps the host from voting
		return false
	}
	return hostLedger.ServerID == server.ID
}

// HasMajorityWithout reports whether the available voters would still be a majority without the given host.
func (s Set) HasMajorityWithout(h ft.HostID) bool {
	voters, available := 0, 0
	for _, server := range s.Servers {
		if server.Votes {
			voters++
			if server.Host != h && s.isAvailable(server) {
				available++
			}
		}
	}
	return available >= ft.Majority(voters)
}

// keepsMajority reports whether the available voters would be a majority after the server id gets its vote (change is 1) or is
// removed (change is -1).
func (s Set) keepsMajority(id string, change int) bool {
	voters, available := change, 0
	for _, server := range s.Servers {
		if server.Votes {
			voters++
		}
		votesAfterwards := server.Votes
		if server.ID == id {
			votesAfterwards = change > 0
		}
		if votesAfterwards && s.isAvailable(server) {
			available++
		}
	}
	return voters > 0 && available >= ft.Majority(voters)
}
