package leader

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// learnt is how many entries behind the leader's ledger a host may be when it gets its vote.
const learnt = 64

// VoterSet is what the leader knows about the voters.
type VoterSet struct {
	Self ft.HostID
	Now  []ft.RaftServer // the seats in raft's configuration
	Want []ft.HostID     // the hosts that should vote
	// Hosts are the alive hosts that have reported, with the state of their ledgers.
	Hosts map[ft.HostID]ft.LedgerOf
	Index uint64 // index of the leader's ledger
	// Cannot says why some of these hosts cannot get a seat now.
	Cannot map[ft.HostID]string
}

// VoterChange is the next change to the voters; the zero value means none. Wait is what the leader is
// waiting for.
type VoterChange struct {
	Invite   ft.HostID // this host gets a seat, and starts to learn the ledger
	Vote     string    // this seat has learned the ledger, and gets its vote
	Remove   string    // this seat is removed
	HandOver bool      // this leader's own seat must go, so another host must lead first
	Wait     string
}

// Next returns the next change towards the wanted voters. New hosts are added before others are
// removed. A change is made only if the hosts that are there will still be a majority afterwards.
func (s VoterSet) Next() VoterChange {
	wait := ""
	for _, h := range s.Want {
		of, there := s.Hosts[h]
		seats := s.of(h)
		at := slices.IndexFunc(seats, func(seat ft.RaftServer) bool { return seat.ID == of.ServerID })
		switch {
		case !there:
			if !slices.ContainsFunc(seats, func(seat ft.RaftServer) bool { return seat.Votes }) {
				wait = fmt.Sprintf("%s is not there", h)
			}
		case of.CanApply() < ft.LedgerNewest:
			if len(seats) == 0 {
				wait = fmt.Sprintf("the agent of %s is too old to become a voter", h)
			}
		case at < 0 && s.Cannot[h] != "": // other hosts may get theirs
			wait = fmt.Sprintf("%s cannot vote yet: %s", h, s.Cannot[h])
		case at < 0:
			return VoterChange{Invite: h}
		case seats[at].Votes:
		case of.Index+learnt < s.Index:
			wait = fmt.Sprintf("%s is getting the ledger", h)
		case !s.bears(seats[at].ID, 1):
			wait = fmt.Sprintf("if %s voted, too few of the voters would be alive", h)
		default:
			return VoterChange{Vote: seats[at].ID}
		}
	}
	own := false
	for _, seat := range s.Now {
		switch {
		case !s.over(seat):
		case seat.Host == s.Self:
			own = true
		case seat.Votes && s.there(seat) && s.votes() <= len(s.Want): // until its successor votes
		case seat.Votes && !s.bears(seat.ID, -1):
			wait = fmt.Sprintf("without %s, too few of the voters would be alive", seat.Host)
		default:
			return VoterChange{Remove: seat.ID}
		}
	}
	if own && wait == "" {
		return VoterChange{HandOver: true}
	}
	return VoterChange{Wait: wait}
}

func (s VoterSet) votes() (n int) {
	for _, seat := range s.Now {
		if seat.Votes {
			n++
		}
	}
	return n
}

func (s VoterSet) of(h ft.HostID) []ft.RaftServer {
	return slices.DeleteFunc(slices.Clone(s.Now), func(seat ft.RaftServer) bool { return seat.Host != h })
}

// over reports whether a seat should be removed, because its host should not vote or votes through
// another seat. A seat that is being replaced stays, if possible, until its successors have their
// votes.
func (s VoterSet) over(seat ft.RaftServer) bool {
	if !slices.Contains(s.Want, seat.Host) {
		return true
	}
	of, there := s.Hosts[seat.Host]
	return there && of.ServerID != seat.ID && slices.ContainsFunc(s.Now, func(o ft.RaftServer) bool { return o.ID == of.ServerID && o.Votes })
}

// there reports whether a seat's host is alive, still has the seat and can vote. Older agents do not
// report their seat.
func (s VoterSet) there(seat ft.RaftServer) bool {
	of, ok := s.Hosts[seat.Host]
	return ok && of.Hurt == "" && (of.ServerID == seat.ID || of.CanApply() < ft.LedgerNewest)
}

// Spares reports whether the other voters that are there are still a majority without a host.
func (s VoterSet) Spares(h ft.HostID) bool {
	voters, there := 0, 0
	for _, seat := range s.Now {
		if seat.Votes {
			voters++
			if seat.Host != h && s.there(seat) {
				there++
			}
		}
	}
	return there >= ft.Majority(voters)
}

// bears reports whether the voters that are there are a majority after a seat gets its vote (1) or is
// removed (-1).
func (s VoterSet) bears(id string, change int) bool {
	voters, there := change, 0
	for _, seat := range s.Now {
		if seat.Votes {
			voters++
		}
		if (seat.Votes || seat.ID == id) && s.there(seat) && (seat.ID != id || change > 0) {
			there++
		}
	}
	return voters > 0 && there >= ft.Majority(voters)
}
