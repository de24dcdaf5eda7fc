package checkup

import (
	"context"
	"sync"
	"time"

	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

const (
	// probesPerHost limits how many other hosts each host probes, because probing every connection would be too slow in a large
	// cluster. Each host probes those that follow it in name order.
	probesPerHost = 16
	// clockTries is how many times a host's clock is queried. The fastest answer is used, because it is the most accurate.
	clockTries = 3
)

// Checkups collects a checkup from every member of the cluster, and the status from the leader. It also works without a leader.
func (b *Collector) Checkups(ctx context.Context) (wire.Round, error) {
	ctx, cancel := context.WithTimeout(ctx, membership.RoundTimeout)
	defer cancel()
	r := wire.Round{Version: 1, By: b.Host, At: time.Now()}
	var alive []ft.HostID
	for _, m := range b.Gossip.Members() {
		if m.Left {
			continue // The host has left the cluster.
		}
		r.Hosts = append(r.Hosts, wire.RoundAnswer{Host: m.Host, State: m.State})
		if m.State != ft.StateDead {
			alive = append(alive, m.Host)
		}
	}
	var status sync.WaitGroup
	status.Go(func() {
		if s, err := b.leadersStatus(ctx); err != nil {
			r.StatusError = err.Error()
		} else {
			r.Status = &s
		}
	})
	membership.AskEach(r.Hosts, func(h *wire.RoundAnswer) {
		if h.State == ft.StateDead {
			h.Error = "it was not queried"
			return
		}
		b.examine(ctx, h, followingHosts(alive, h.Host, probesPerHost))
	})
	r.CommonCPU = b.commonCPU(ctx, r.Hosts)
	status.Wait()
	return r, nil
}

// examine records the clock offset and the checkup of one host in its answer. The targets are the hosts that it is to probe.
func (b *Collector) examine(ctx context.Context, answer *wire.RoundAnswer, targets []ft.HostID) {
	var c wire.Checkup
	var err error
	if answer.Host == b.Host {
		c, err = b.Checkup(ctx, targets)
		answer.Clock = new(time.Duration(0))
	} else {
		for range clockTries { // Measure the clock first, before the checkup keeps the host busy.
			ahead, uncertainty, err := b.Peers.To(answer.Host).Clock(ctx)
			if err == nil && (answer.Clock == nil || uncertainty < answer.Within) {
				answer.Clock = &ahead
				answer.Within = uncertainty
			}
		}
		c, err = b.Peers.To(answer.Host).Checkup(ctx, targets)
	}
	if err != nil {
		answer.Error = err.Error()
		return
	}
	answer.Checkup = &c
}

// leadersStatus returns the cluster's status from the leader, which may be this host.
func (b *Collector) leadersStatus(ctx context.Context) (overview.Status, error) {
	l := b.Leadership()
	switch l.Leader {
	case b.Host:
		return b.LeaderStatus(ctx)
	case "":
		return overview.Status{}, &ft.Fault{Code: ft.FaultUnavailable, Text: "no leader is known"}
	}
	return b.Peers.To(l.Leader).Status(ctx)
}

// followingHosts returns at most n of the hosts that follow self in the sorted list all, wrapping around at the end. Each host is
// thus probed equally often.
func followingHosts(all []ft.HostID, self ft.HostID, n int) []ft.HostID {
	var after, before []ft.HostID
	for _, h := range all {
		switch {
		case h > self:
			after = append(after, h)
		case h < self:
			before = append(before, h)
		}
	}
	ring := append(after, before...)
	return ring[:min(n, len(ring))]
}
