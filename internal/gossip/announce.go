package gossip

import (
	"context"
	"time"

	"github.com/hashicorp/memberlist"

	"ftagent/internal/ft"
)

// announceDelays lists the delays after which a new leader announces itself directly to each host. Gossip alone gets slower as the
// cluster grows, and takes many seconds when it is busy. The announcement is repeated because packets may be lost.
var announceDelays = [...]time.Duration{0, 200 * time.Millisecond, 500 * time.Millisecond, time.Second, 3 * time.Second}

// announceLeader announces this host directly to all others whenever it becomes the leader, until ctx ends.
func (g *Gossip) announceLeader(ctx context.Context, ml *memberlist.Memberlist) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.becameLeader:
		}
		announced := g.Leadership()
		began := time.Now()
		for _, delay := range announceDelays {
			sleep(ctx, delay-time.Since(began))
			if ctx.Err() != nil {
				return
			}
			g.mu.Lock()
			leadership, leader := g.state.leadership, g.state.wireLeadership()
			g.mu.Unlock()
			if leadership != announced {
				break // The leadership has changed, and the new one gets its own announcements.
			}
			g.sendToAll(ml, kindLeadership, leader)
		}
	}
}

// announceCooldown is how long a host relies on gossip alone after it has started, and after each direct announcement of its
// availability.
const announceCooldown = time.Minute

// announceAvailability sends this host's availability (its free resources) directly to all hosts whenever it has changed
// significantly, until ctx ends. Gossip, which also carries every small change of free memory, would need many seconds to reach
// the last of several hundred hosts.
func (g *Gossip) announceAvailability(ctx context.Context, ml *memberlist.Memberlist) {
	sleep(ctx, announceCooldown)
	for announced := g.ownAvailability(); ctx.Err() == nil; {
		select {
		case <-ctx.Done():
			return
		case <-g.availabilityChanged:
		}
		own := g.ownAvailability()
		if !differSignificantly(announced, own) {
			continue
		}
		g.sendToAll(ml, kindAvailability, toWire(own, 0))
		announced = own
		sleep(ctx, announceCooldown)
	}
}

// sleep waits for d, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

// ownAvailability returns this host's latest availability.
func (g *Gossip) ownAvailability() ft.Availability {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.state.availabilities[g.o.Host].Availability
}

// differSignificantly reports whether the change from a to b deserves a direct announcement. It does if the capacity, the hypervisor,
// ResetAfter, Held or Stranded has changed, or if a free resource has changed by more than a twentieth of its capacity.
func differSignificantly(a, b ft.Availability) bool {
	if a.Capacity != b.Capacity || a.Hypervisor != b.Hypervisor {
		return true
	}
	if a.ResetAfter != b.ResetAfter || a.Held != b.Held || a.Stranded != b.Stranded {
		return true
	}
	for _, r := range []struct{ before, after, capacity int64 }{
		{a.Free.CPU, b.Free.CPU, b.Capacity.CPU},
		{a.Free.MemoryMiB, b.Free.MemoryMiB, b.Capacity.MemoryMiB},
		{a.Free.HugeMiB, b.Free.HugeMiB, b.Capacity.HugeMiB},
		{a.Free.DiskGiB, b.Free.DiskGiB, b.Capacity.DiskGiB},
		{a.Free.NICMbps, b.Free.NICMbps, b.Capacity.NICMbps},
	} {
		change := max(r.before-r.after, r.after-r.before)
		if 20*change > r.capacity {
			return true
		}
	}
	return false
}

// sendToAll sends a message in one UDP packet to each other host.
func (g *Gossip) sendToAll(ml *memberlist.Memberlist, kind byte, v any) {
	b, err := encode(kind, v)
	if err != nil {
		g.o.Log.Error().Err(err).Msg("gossip message not sent")
		return
	}
	for _, n := range ml.Members() {
		if ft.HostID(n.Name) == g.o.Host {
			continue
		}
		if err := ml.SendBestEffort(n, b); err != nil {
			g.o.Log.Debug().Err(err).Str("host", n.Name).Msg("gossip message not sent")
		}
	}
}
