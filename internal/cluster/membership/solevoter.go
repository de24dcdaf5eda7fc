package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/driver"
)

// This file decides when a host without a ledger (the cluster state that Raft replicates) may bootstrap a new one. Doing so too
// early would create a second cluster next to the real one. A sole voter is a host that is configured as the only voter.

const (
	// meetOthersTimeout is how long a sole voter that is configured to join other hosts waits to meet one, before it may bootstrap its
	// own ledger.
	meetOthersTimeout = 10 * time.Second
	// libvirtWaitTimeout is how long a sole voter waits for libvirt, which knows whether the host's guests have replicas elsewhere.
	libvirtWaitTimeout = time.Minute
	// libvirtSocketTimeout replaces libvirtWaitTimeout if libvirt's socket does not exist. It is short because libvirt starts before the
	// agent at boot, and a new host may have no libvirt at all. If the socket exists, libvirt may merely be restarting.
	libvirtSocketTimeout = 5 * time.Second
	// guestQueryTimeout limits one query to libvirt.
	guestQueryTimeout = 3 * time.Second
)

// soleVoter holds the state of a host that is configured as the only voter and has no ledger. Such a host may have lost its
// ledger while other hosts have started its guests from their replicas. It must therefore wait for those hosts before it
// bootstraps a ledger and becomes its own leader.
type soleVoter struct {
	guests    func(context.Context) ([]ft.Guest, error)
	joins     bool // joins is true if the configuration names hosts to join.
	startedAt time.Time
	log       zerolog.Logger

	// unreachable lists the hosts that have replicas of this host's guests but are not reachable. It is nil if there are none.
	unreachable atomic.Pointer[[]ft.HostID]
}

// waitsFor returns the unreachable hosts that prevent this host from bootstrapping a ledger, or nil.
func (s *soleVoter) waitsFor() []ft.HostID {
	if hosts := s.unreachable.Load(); hosts != nil {
		return *hosts
	}
	return nil
}

// MayBootstrap reports whether this host, which has no ledger, may bootstrap one with the other configured voters. A majority of
// them must be reachable, and no known host may have a ledger. If the cluster already has one, its leader gives this host a
// Raft server if it should vote. A sole voter must also wait as described at soleVoter.
func (c *Cluster) MayBootstrap() bool {
	listed := c.ConfiguredVoters()
	reachable := 0
	members := c.Gossip.Members()
	for _, m := range members {
		if m.HasLedger {
			c.sole.unreachable.Store(nil)
			return false
		}
		if m.State != ft.StateDead && slices.Contains(listed, m.Host) {
			reachable++
		}
	}
	if len(listed) == 1 {
		waitingToJoin := c.sole.joins && len(members) == 1 && time.Since(c.sole.startedAt) < meetOthersTimeout
		if waitingToJoin || !c.replicaHostsReachable(members) {
			return false
		}
	}
	return reachable >= ft.Majority(len(listed))
}

// replicaHostsReachable reports whether all hosts with replicas of this host's guests are reachable, and records those that are
// not. If libvirt cannot list the guests, it returns true only after libvirtSocketTimeout or libvirtWaitTimeout.
func (c *Cluster) replicaHostsReachable(members []ft.Member) bool {
	unreachable, err := c.unreachableReplicaHosts(members)
	switch {
	case errors.Is(err, driver.ErrNoSocket):
		return time.Since(c.sole.startedAt) >= libvirtSocketTimeout
	case err != nil:
		return time.Since(c.sole.startedAt) >= libvirtWaitTimeout
	case len(unreachable) == 0:
		c.sole.unreachable.Store(nil)
		return true
	}
	if c.sole.unreachable.Swap(&unreachable) == nil {
		c.sole.log.Error().Interface("replicas_on", unreachable).Msg("this host has no cluster state, and its guests have replicas on other hosts: it will not become leader until they are reachable")
	}
	return false
}

// unreachableReplicaHosts returns the unreachable hosts that have replicas of this host's guests.
func (c *Cluster) unreachableReplicaHosts(members []ft.Member) ([]ft.HostID, error) {
	ctx, cancel := context.WithTimeout(context.Background(), guestQueryTimeout)
	defer cancel()
	guests, err := c.sole.guests(ctx)
	var peers []ft.HostID
	for _, g := range guests {
		if g.Pair != nil && g.Pair.Replication != nil {
			for _, r := range g.Pair.Replication.Replicas() {
				peers = append(peers, r.Host)
			}
		}
	}
	return c.unreachableOf(peers, members), err
}

// unreachableOf returns those of the given hosts that are dead or unknown to gossip, sorted and without duplicates.
func (c *Cluster) unreachableOf(hosts []ft.HostID, members []ft.Member) []ft.HostID {
	hosts = slices.DeleteFunc(slices.Clone(hosts), func(h ft.HostID) bool {
		return h == c.Host || slices.ContainsFunc(members, func(m ft.Member) bool { return m.Host == h && m.State != ft.StateDead })
	})
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// MissingHosts returns the unreachable hosts that may be the rest of this host's cluster. They may have its ledger, and may be
// running its guests.
func (c *Cluster) MissingHosts() []ft.HostID {
	members := c.Gossip.Members()
	all, _ := c.unreachableReplicaHosts(members) // An error from libvirt can be ignored, because c.Met also includes the hosts with replicas.
	all = append(append(all, c.KnownHosts...), c.ConfiguredVoters()...)
	for _, m := range members {
		all = append(all, m.Host)
	}
	return c.unreachableOf(all, members)
}

// LedgerLost reports whether this host has lost its ledger and cannot get another one unless an operator recovers it.
func (c *Cluster) LedgerLost() bool { return c.sole.waitsFor() != nil || c.allCopiesLost() }

// allCopiesLost reports whether this host's copy of the ledger is damaged, and no reachable host has another copy.
func (c *Cluster) allCopiesLost() bool {
	if c.Voter.LogError() == nil || c.Voter.ServerID() != "" {
		return false
	}
	hasOtherCopy := func(m ft.Member) bool { return m.Host != c.Host && m.State != ft.StateDead && m.HasLedger }
	return !slices.ContainsFunc(c.Gossip.Members(), hasOtherCopy)
}

// reconnectHint returns the hint for a host that has lost its ledger, and whose guests may be running elsewhere.
func (c *Cluster) reconnectHint() string {
	return fmt.Sprintf("reconnect %s to its cluster; if the other hosts are powered off and permanently lost, run ftagent recover on it", c.Host)
}

// soleVoterFault returns a fault that explains why this sole voter does not bootstrap a ledger, or nil if it is not waiting for
// any host.
func (c *Cluster) soleVoterFault() error {
	unreachable := c.sole.waitsFor()
	if unreachable == nil || c.Voter.ServerID() != "" {
		return nil
	}
	return &ft.Fault{
		Code: ft.FaultUnavailable, NotApplied: true,
		Text: fmt.Sprintf("no leader is known: %s has lost its cluster state, and its guests may run on %s, which is unreachable", c.Host, text.List(unreachable)),
		Hint: c.reconnectHint(),
	}
}
