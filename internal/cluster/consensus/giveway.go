package consensus

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"ftagent/internal/ft"
)

// Raft keeps a leader for as long as its heartbeats are answered. Heartbeats are small and need no disk, so a leader with a
// slow disk or a broken network can stay in office without serving any host. It cannot transfer leadership either, because that
// needs Raft's main loop, which is waiting for the disk.
//
// This file makes such a leader step down, which the code calls "giving way". The method is to mute the server for a few
// seconds: it sends no Raft requests, and only responds to those of others. The other voters then hold an election that it
// cannot win.

const (
	// commitTimeout is how long committing an entry may take before the leader considers giving way. It is short because a
	// guest's writes may be blocked until an entry is committed.
	commitTimeout = 2 * time.Second
	// muteDuration is how long a voter stays muted, unless another voter becomes leader sooner. It is enough for several
	// elections.
	muteDuration = 3 * time.Second
	// minGiveWayInterval is the minimum time between two occasions on which a leader gives way. It limits the disruption if the next
	// leader is no better.
	minGiveWayInterval = time.Minute
	// responseValidity is how long a voter counts as reachable after it has responded to a heartbeat.
	responseValidity = time.Second
)

// errMuted is the error for a Raft request that is not sent because this server is muted.
var errMuted = errors.New("this host has stepped down as leader")

// giveWayState holds the data with which a Raft server decides whether to give way, and whether it is currently muted.
type giveWayState struct {
	// streams opens the connections over which othersHaveFastDisks checks the other voters. It is nil if this host has no
	// network transport for Raft.
	streams  atomic.Pointer[streams]
	checking atomic.Bool // checking is true while the disks of the other voters are being checked.

	mu         sync.Mutex
	answeredAt map[raft.ServerID]time.Time // answeredAt has the time of each server's last response to this leader.
	// gaveWayAt is when this server last gave way.
	gaveWayAt  time.Time
	mutedUntil time.Time // mutedUntil is the time until which this server sends no Raft requests.
}

func (s *giveWayState) recordResponse(id raft.ServerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answeredAt[id] = time.Now()
}

// isResponding reports whether a voter has responded to this leader within responseValidity.
func (s *giveWayState) isResponding(v ft.RaftServer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.answeredAt[raft.ServerID(v.ID)]) < responseValidity
}

func (s *giveWayState) isMuted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Before(s.mutedUntil)
}

func (s *giveWayState) setMutedUntil(t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mutedUntil = t
}

// giveWay mutes this server, and reports whether it did. It does nothing if the other responsive voters are not a majority, or
// if this server has given way within minGiveWayInterval.
func (s *giveWayState) giveWay(voters []ft.RaftServer) bool {
	now := time.Now()
	respondingOthers := 0
	// voters includes this server, but it is never counted, because a leader sends no heartbeats to itself.
	for _, v := range voters {
		if s.isResponding(v) {
			respondingOthers++
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if respondingOthers < ft.Majority(len(voters)) || now.Sub(s.gaveWayAt) < minGiveWayInterval {
		return false
	}
	s.gaveWayAt = now
	s.mutedUntil = now.Add(muteDuration)
	return true
}

// GiveWay makes this host stop acting as the leader, so that the other voters elect one of themselves. It does nothing if this
// host is not the leader, if the others have no majority, or if it has given way within the last minute. It never waits for the
// disk. why is logged.
func (c *Consensus) GiveWay(why string) {
	if leads, _ := c.IsLeader(); leads && c.giveWayState.giveWay(c.votingServers()) {
		c.o.Log.Warn().Str("why", why).Msg("this host is stepping down as leader")
		c.notify()
	}
}

// UnreachableVoters returns the other voters that do not answer this leader's heartbeats.
func (c *Consensus) UnreachableVoters() (hosts []ft.HostID) {
	for _, v := range c.votingServers() {
		if v.Host != c.o.Host && !c.giveWayState.isResponding(v) {
			hosts = append(hosts, v.Host)
		}
	}
	return hosts
}

func (c *Consensus) votingServers() []ft.RaftServer {
	return slices.DeleteFunc(c.Servers(), func(s ft.RaftServer) bool { return !s.Votes })
}

// watchCommit starts a watchdog for a commit. The caller must call done when the commit has finished. Until then, the watchdog
// calls handleLateCommit every commitTimeout. The check is repeated because giving way may not be possible at first.
func (c *Consensus) watchCommit() (done func()) {
	c.commits.Add(1)
	ended := make(chan struct{})
	go func() {
		defer c.commits.Add(-1)
		late := time.NewTicker(commitTimeout)
		defer late.Stop()
		for {
			select {
			case <-ended:
				return
			case <-late.C:
				c.handleLateCommit(ended)
			}
		}
	}()
	return func() { close(ended) }
}

// handleLateCommit makes this leader give way if the other voters have fast disks and the commit has still not finished. ended is
// closed when it has finished.
func (c *Consensus) handleLateCommit(ended <-chan struct{}) {
	if leads, _ := c.IsLeader(); !leads || c.giveWayState.checking.Swap(true) {
		return
	}
	defer c.giveWayState.checking.Store(false)
	if !c.othersHaveFastDisks() {
		return
	}
	select {
	// The commit finished while the check waited for the other voters' disks. They may have delayed it and just recovered, so
	// this host is not blamed.
	case <-ended:
	default:
		c.GiveWay("a change to the cluster state has not been committed after " + commitTimeout.String() + ": check this host's disk and network")
	}
}

// recordLeader handles a change of leader. A leader that has lost its majority mutes itself, because its own network may be the
// cause. In a cluster with only two voters it stays unmuted, since an election needs both. Muting ends as soon as any leader is
// known.
func (c *Consensus) recordLeader(previous, current ft.HostID) {
	switch {
	case current != "":
		c.giveWayState.setMutedUntil(time.Time{})
	case previous == c.o.Host && len(c.Voters()) > 2:
		c.giveWayState.setMutedUntil(time.Now().Add(muteDuration))
	}
}

// trackingTransport is a Raft transport that records which voters respond to this leader.
type trackingTransport struct {
	// candidateTransport is the wrapped network transport (see votes.go).
	candidateTransport
	giveWayState *giveWayState
}

// AppendEntries sends entries or a heartbeat, and records the time of a response.
func (t trackingTransport) AppendEntries(id raft.ServerID, at raft.ServerAddress, r *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) error {
	err := t.candidateTransport.AppendEntries(id, at, r, answer)
	if err == nil {
		t.giveWayState.recordResponse(id)
	}
	return err
}
