package agent

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/consensus"
	"ftagent/internal/ft"
	"ftagent/internal/gossip"
)

// cluster is what this host knows about its cluster: the members, the ledger, who votes and who leads.
type cluster struct {
	host       ft.HostID
	configured []ft.HostID // cluster.voters of this host's configuration
	*identity
	Met      []ft.HostID // the other hosts that this one knew in its last run
	gossip   *gossip.Gossip
	voter    *consensus.Consensus
	sole     soleVoter
	recovers atomic.Bool // an operator is making this host the only voter
}

// ClusterOptions are what a host knows before it has heard any other.
type ClusterOptions struct {
	Host    ft.HostID
	Voters  []ft.HostID // cluster.voters
	Joins   bool        // cluster.join is set
	DataDir string
	// Guests lists the guests of this host.
	Guests func(context.Context) ([]ft.Guest, error)
	Log    zerolog.Logger
}

// OpenCluster reads the ID of this host's cluster. Gossip and Voter depend on it, so the caller sets them afterwards.
func OpenCluster(o ClusterOptions) (c *cluster, err error) {
	c = &cluster{host: o.Host, configured: o.Voters, sole: soleVoter{guests: o.Guests, joins: o.Joins, started: time.Now(), log: o.Log}}
	c.identity, err = openIdentity(o.DataDir, slices.Equal(c.listed(), []ft.HostID{o.Host}), o.Log)
	return c, err
}

// Member returns a host as membership sees it (livemigrate.Directory).
func (c *cluster) Member(h ft.HostID) (ft.Member, bool) {
	return c.gossip.Member(h)
}

// isMember reports whether one of these names is a member of the cluster.
func (c *cluster) isMember(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { _, is := c.Member(ft.HostID(name)); return is })
}

// leadership returns who leads: according to raft on a voter, according to gossip elsewhere.
func (c *cluster) leadership() ft.Leadership {
	if l := c.voter.Leadership(); l.Leader != "" {
		return l
	}
	return c.gossip.Leadership()
}

// onlyLeader returns an error if the peer is not the leader. does is what only the leader does.
func (c *cluster) onlyLeader(peer ft.HostID, does string) error {
	if l := c.leadership(); l.Leader != peer {
		return &ft.Fault{Code: ft.FaultForbidden, Text: fmt.Sprintf("%s does not lead, as %s knows it: only the leader %s", peer, c.host, does)}
	}
	return nil
}

// listed returns the voters of the configuration, which begin a ledger. The configuration of a single host names none.
func (c *cluster) listed() []ft.HostID {
	if len(c.configured) == 0 {
		return []ft.HostID{c.host}
	}
	return c.configured
}

// voters returns the voters according to the ledger, if this host has it, else those of the configuration.
func (c *cluster) voters() []ft.HostID {
	if c.voter != nil {
		if v := c.voter.Voters(); len(v) > 0 {
			return v
		}
	}
	return c.listed()
}

// majorityWithout reports whether enough voters stay alive when a host is off.
func (c *cluster) majorityWithout(h ft.HostID) bool {
	n := 0
	for _, v := range c.voters() {
		if m, ok := c.Member(v); ok && v != h && m.State == ft.StateAlive && !m.Left {
			n++
		}
	}
	return n > len(c.voters())/2
}

// speaksRaft reports whether a host may use raft with this one: it is a voter, or it says that it has this cluster's
// ledger. Our own list may be out of date, and only such a host can update it.
func (c *cluster) speaksRaft(names []string) bool {
	voters := slices.Concat(c.voters(), c.listed())
	return slices.ContainsFunc(names, func(n string) bool {
		m, ok := c.Member(ft.HostID(n))
		return slices.Contains(voters, ft.HostID(n)) || ok && m.HasLedger && m.Cluster == c.get()
	})
}

// ledgerOf returns what this host reports about its copy of the ledger.
func (c *cluster) ledgerOf() ft.LedgerOf {
	is := ft.LedgerOf{Applies: ft.LedgerNewest, ServerID: c.voter.Seat(), Recovering: c.recovers.Load()}
	if is.ServerID != "" {
		ledger := c.voter.Ledger()
		is.Has, is.Unused, is.Index = ledger.Version, ledger.Unused(), c.voter.Applied()
		is.StoredTerm, is.Stored = c.voter.Stored()
	}
	if err := c.voter.Hurt(); err != nil {
		is.Hurt = err.Error()
	}
	return is
}
