package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/lease"
	"ftagent/internal/virt"
)

// The first host of a cluster is the only voter in its configuration, even when others vote years later. If it loses its
// ledger, it looks to itself like the first host of a new cluster. It must not lead itself then: the other hosts may
// start its guests from their copies.

const (
	// beginAlone is how long a host that is to be the only voter listens for a cluster that it was told to join.
	beginAlone = 10 * time.Second
	// guestsWithin is how long such a host waits for its libvirt, which knows whether its guests have copies elsewhere.
	guestsWithin = time.Minute
	// libvirtWithin is the same if the host has no socket of libvirt: at boot libvirt starts before the agent, and a new host
	// may have none. If there is a socket, libvirt may just restart.
	libvirtWithin = 5 * time.Second
)

// soleVoter is what a host that is to be the only voter waits for before it begins a ledger.
type soleVoter struct {
	hypervisor Hypervisor
	met        []ft.HostID // the other hosts that this one knew in its last run

	away atomic.Pointer[[]ft.HostID] // the hosts with copies of its guests that are not there; nil: none
}

func (s *soleVoter) waitsFor() []ft.HostID {
	if away := s.away.Load(); away != nil {
		return *away
	}
	return nil
}

// mayBegin reports whether this host, which has no ledger, may begin one with the other hosts of its list. It may not
// if the cluster has a ledger already: then the leader gives this host a seat, if it is to vote.
func (a *Agent) mayBegin() bool {
	listed, here := a.listed(), 0
	members := a.gossip.Members()
	for _, m := range members {
		if m.HasLedger {
			a.sole.away.Store(nil)
			return false
		}
		if m.State != ft.StateDead && slices.Contains(listed, m.Host) {
			here++
		}
	}
	if len(listed) == 1 {
		if len(a.cfg.Cluster.Join) > 0 && len(members) == 1 && time.Since(a.health.start) < beginAlone || !a.copiesThere(members) {
			return false
		}
	}
	return here >= ft.Majority(len(listed))
}

// copiesThere reports whether all hosts are there that have copies of this host's guests.
func (a *Agent) copiesThere(members []ft.Member) bool {
	away, err := a.copiesAway(members)
	switch {
	case errors.Is(err, virt.ErrNoSocket):
		return time.Since(a.health.start) >= libvirtWithin
	case err != nil:
		return time.Since(a.health.start) >= guestsWithin
	case len(away) == 0:
		a.sole.away.Store(nil)
		return true
	}
	if a.sole.away.Swap(&away) == nil {
		a.log.Error().Interface("copies_on", away).Msg("this host has no ledger, and its guests have copies on other hosts: it does not lead itself until they are there")
	}
	return false
}

// copiesAway returns the hosts with copies of this host's guests that are not heard.
func (c *cluster) copiesAway(members []ft.Member) ([]ft.HostID, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lease.CallTimeout)
	defer cancel()
	guests, err := c.sole.hypervisor.Guests(ctx)
	var peers []ft.HostID
	for _, g := range guests {
		if g.Pair != nil && g.Pair.Replication != nil && g.Pair.Replication.Peer.Host != "" {
			peers = append(peers, g.Pair.Replication.Peer.Host)
		}
	}
	return c.unheard(peers, members), err
}

// unheard returns those of these hosts that are not heard, by name.
func (c *cluster) unheard(hosts []ft.HostID, members []ft.Member) []ft.HostID {
	hosts = slices.DeleteFunc(slices.Clone(hosts), func(h ft.HostID) bool {
		return h == c.host || slices.ContainsFunc(members, func(m ft.Member) bool { return m.Host == h && m.State != ft.StateDead })
	})
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// missing returns the hosts that are not heard and may be the rest of this host's cluster: they may have its ledger, and
// may run its guests.
func (c *cluster) missing() []ft.HostID {
	members := c.gossip.Members()
	all, _ := c.copiesAway(members) // if libvirt does not answer, these are among the hosts that it has met
	all = append(append(all, c.sole.met...), c.listed()...)
	for _, m := range members {
		all = append(all, m.Host)
	}
	return c.unheard(all, members)
}

// lostAll reports whether this host's copy of the ledger is damaged, and no host that it hears has another one.
func (c *cluster) lostAll() bool {
	return c.voter.Hurt() != nil && c.voter.Seat() == "" &&
		!slices.ContainsFunc(c.gossip.Members(), func(m ft.Member) bool { return m.Host != c.host && m.State != ft.StateDead && m.HasLedger })
}

// reconnect is the hint for a host whose guests may run elsewhere.
func (c *cluster) reconnect() string {
	return fmt.Sprintf("reconnect %s to its cluster; if the other hosts are off and gone for good, run ftagent recover there", c.host)
}

// alone returns why this host does not begin a ledger, or nil.
func (c *cluster) alone() error {
	away := c.sole.waitsFor()
	if away == nil || c.voter.Seat() != "" {
		return nil
	}
	return &ft.Fault{
		Code: ft.FaultUnavailable, Undone: true,
		Text: fmt.Sprintf("no leader is known: %s has lost its ledger, and its guests may run on %s, which is not heard", c.host, listOf(away)),
		Hint: c.reconnect(),
	}
}

// giveWay ends the ledger that this host has begun alone, and that nobody has used, when it hears the cluster's. If two
// hosts have begun one, the one whose id sorts first keeps it. This host must lead: until then it may not have read its
// whole ledger.
func (s *seats) giveWay(ctx context.Context) error {
	seat, own := s.voter.Seat(), s.voter.Cluster()
	if only := []ft.HostID{s.host}; !s.others || own == "" || !slices.Equal(s.listed(), only) || !slices.Equal(s.voter.Voters(), only) || !s.ledgerOf().Unused {
		return nil
	}
	for _, m := range s.gossip.Members() {
		if m.Host == s.host || m.State != ft.StateAlive || !m.HasLedger || !own.Apart(m.Cluster) {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, seatTimeout)
		defer cancel()
		is, err := s.peers.To(m.Host).Version(ctx) // only a host with a certificate of this cluster answers
		if err != nil {
			return err
		}
		if is.Ledger.ServerID == "" || is.Ledger.Unused && own < m.Cluster || !s.ledgerOf().Unused {
			continue
		}
		s.log.Warn().Str("cluster", string(m.Cluster)).Str("heard_from", string(m.Host)).Msg("this host has begun a ledger alone, but belongs to a cluster: it joins that")
		if err := s.voter.Leave(ctx, seat); err != nil {
			return err
		}
		s.identity.stay(m.Cluster)
		s.gossip.Join(m.Cluster, is.Leadership)
		return nil
	}
	return nil
}
