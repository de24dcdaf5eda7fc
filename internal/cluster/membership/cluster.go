// Package membership combines gossip and Raft into one view of the cluster: its ID, its members, its voters and its leader. It
// also decides when a host may bootstrap a new ledger, and explains why there is no leader.
package membership

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/consensus"
	"ftagent/internal/ft"
	"ftagent/internal/gossip"
)

// Cluster is this host's view of its cluster: the members, which gossip tracks, and the voters, which elect the leader and
// replicate the ledger (the cluster state) with Raft.
type Cluster struct {
	Host             ft.HostID
	configuredVoters []ft.HostID // configuredVoters is the setting cluster.voters of this host.
	*identity
	KnownHosts []ft.HostID // Met lists the other hosts that this host knew before its agent last restarted.
	Gossip     *gossip.Gossip
	Voter      *consensus.Consensus
	sole       soleVoter
	Recovering atomic.Bool // Recovering is true while an operator is making this host the only voter.
	// shutdown is nil unless this host is shutting down.
	shutdown      atomic.Pointer[Shutdown]
	shutdownBegan clock.Signal
}

// Options configure a Cluster from local information, before the host has contacted any other.
type Options struct {
	Host    ft.HostID
	Voters  []ft.HostID // Voters is the setting cluster.voters.
	Joins   bool        // Joins is true if the setting cluster.join is not empty.
	DataDir string
	// Guests lists the guests of this host.
	Guests func(context.Context) ([]ft.Guest, error)
	Log    zerolog.Logger
}

// Open creates a Cluster and reads the stored cluster ID. The caller must then set Gossip and Voter, which need that ID.
func Open(o Options) (c *Cluster, err error) {
	c = &Cluster{Host: o.Host, configuredVoters: o.Voters, sole: soleVoter{guests: o.Guests, joins: o.Joins, startedAt: time.Now(), log: o.Log}}
	c.identity, err = openIdentity(o.DataDir, slices.Equal(c.ConfiguredVoters(), []ft.HostID{o.Host}), o.Log)
	return c, err
}

// Member returns what gossip knows about a host. It implements livemigrate.Directory.
func (c *Cluster) Member(h ft.HostID) (ft.Member, bool) {
	return c.Gossip.Member(h)
}

// IsAlive reports whether a host is alive, and has not left the cluster.
func (c *Cluster) IsAlive(h ft.HostID) bool {
	m, known := c.Member(h)
	return known && m.State == ft.StateAlive && !m.Left
}

// IsMember reports whether one of these names is a member of the cluster.
func (c *Cluster) IsMember(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, known := c.Member(ft.HostID(name))
		return known
	})
}

// Leadership returns the leader according to this host's Raft server. If the host has none, or Raft knows of no leader, it
// returns the leader according to gossip.
func (c *Cluster) Leadership() ft.Leadership {
	if l := c.Voter.Leadership(); l.Leader != "" {
		return l
	}
	return c.Gossip.Leadership()
}

// RequireLeader returns an error if peer is not the leader. activity completes the message "only the leader ...".
func (c *Cluster) RequireLeader(peer ft.HostID, activity string) error {
	if l := c.Leadership(); l.Leader != peer {
		return &ft.Fault{Code: ft.FaultForbidden, Text: fmt.Sprintf("%s is not the leader according to %s: only the leader %s", peer, c.Host, activity)}
	}
	return nil
}

// ConfiguredVoters returns the voters in this host's configuration, which bootstrap a new ledger. If the configuration names
// none, the result is this host alone.
func (c *Cluster) ConfiguredVoters() []ft.HostID {
	if len(c.configuredVoters) == 0 {
		return []ft.HostID{c.Host}
	}
	return c.configuredVoters
}

// VoterHosts returns the voters in the Raft configuration if this host runs Raft, and otherwise ConfiguredVoters.
func (c *Cluster) VoterHosts() []ft.HostID {
	if c.Voter != nil {
		if v := c.Voter.Voters(); len(v) > 0 {
			return v
		}
	}
	return c.ConfiguredVoters()
}

// MajorityWithout reports whether a majority of the voters is alive, not counting host h.
func (c *Cluster) MajorityWithout(h ft.HostID) bool {
	n := 0
	for _, v := range c.VoterHosts() {
		if v != h && c.IsAlive(v) {
			n++
		}
	}
	return n > len(c.VoterHosts())/2
}

// AllowsRaftFrom reports whether a peer with one of these names may open a Raft connection to this host. The peer must be a voter,
// or announce that it has this cluster's ledger. The second case is needed because our list of voters may be outdated, and only
// such a peer can update it.
func (c *Cluster) AllowsRaftFrom(names []string) bool {
	voters := slices.Concat(c.VoterHosts(), c.ConfiguredVoters())
	return slices.ContainsFunc(names, func(n string) bool {
		m, ok := c.Member(ft.HostID(n))
		if slices.Contains(voters, ft.HostID(n)) {
			return true
		}
		return ok && m.HasLedger && m.Cluster == c.ID()
	})
}

// LedgerState returns what this host reports about its copy of the ledger.
func (c *Cluster) LedgerState() ft.LedgerOf {
	state := ft.LedgerOf{Applies: ft.LedgerNewest, ServerID: c.Voter.ServerID(), Recovering: c.Recovering.Load()}
	if _, hasPartner := c.Voter.Partner(); hasPartner {
		state.Leaving = c.IsShuttingDown()
	}
	if state.ServerID != "" {
		ledger := c.Voter.Ledger()
		state.Has = ledger.Version
		state.RecordBegan = ledger.Uptime.BeganUnix()
		state.Unused = ledger.Unused()
		state.Index = c.Voter.Applied()
		state.StoredTerm, state.Stored = c.Voter.LastLogEntry()
	}
	if err := c.Voter.LogError(); err != nil {
		state.NotVotingReason = err.Error()
	}
	return state
}
