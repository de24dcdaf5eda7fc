package mirror

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
)

// A start waits for a replica whose host is slow (keep.go), but must not wait for one whose host is down. This file tells the two
// apart while libvirt is still starting the guest's process, which usually takes longer.

const (
	// offlineHostTimeout is how long a host that the membership shows as offline may take to answer. After a power failure, that
	// host may have booted a moment ago.
	offlineHostTimeout = 200 * time.Millisecond
	// hostProbeValidFor is how long after its beginning a probe of the replicas' hosts is used for a start.
	hostProbeValidFor = 10 * time.Second
	// never is the interval of a routine that runs only when it is hurried.
	never = 100 * 365 * 24 * time.Hour
)

// hostProbe is the latest probe of the hosts of a guest's replicas.
type hostProbe struct {
	begunAt time.Time
	ended   bool
	down    []ft.HostID
}

// PrepareStart announces that libvirt is about to start a guest. It does not block.
func (d *Driver) PrepareStart(uuid string) { d.Workers.Hurry(uuid, hostProbeRoutine) }

// mayKeepReplicas reports whether g is a mirrored guest with a replica in sync. Another replica may be unfinished.
func mayKeepReplicas(g ft.Guest) bool {
	if !isRelayedPrimary(g.Pair) {
		return false
	}
	return hasReplica(g.Pair) || g.Pair.State() == ft.Replacing && g.Pair.Replication.Suspended == nil
}

// probeHostsForStart is the worker routine that PrepareStart triggers.
func (d *Driver) probeHostsForStart(ctx context.Context, g ft.Guest) time.Duration {
	d.probeHosts(ctx, g.UUID, g.Pair.Replication.Replicas().Current())
	return never
}

// awaitDownHosts returns the hosts of a guest's replicas that are down. It probes them itself if the start was not announced.
func (d *Driver) awaitDownHosts(ctx context.Context, uuid string, replicas ft.Replicas) []ft.HostID {
	probe := &memoryOf(d.Workers, uuid).hostProbe
	if clock.Now(ctx).Sub(probe.Get().begunAt) > hostProbeValidFor {
		d.probeHosts(ctx, uuid, replicas)
	}
	for !probe.Get().ended && ctx.Err() == nil {
		_ = clock.Sleep(ctx, pollAtStart)
	}
	return probe.Get().down
}

// probeHosts probes the hosts of some replicas in parallel, and stores the result in the guest's memory.
func (d *Driver) probeHosts(ctx context.Context, uuid string, replicas ft.Replicas) {
	probe := &memoryOf(d.Workers, uuid).hostProbe
	probe.Set(hostProbe{begunAt: clock.Now(ctx)})
	var work []func(context.Context)
	for _, r := range replicas {
		work = append(work, func(ctx context.Context) {
			if d.isDown(ctx, uuid, r.Host) {
				probe.Change(func(p *hostProbe) { p.down = append(p.down, r.Host) })
			}
		})
	}
	clock.All(ctx, work)
	probe.Change(func(p *hostProbe) { p.ended = true })
}

// isDown reports whether a host does not answer a query about a guest, and either is offline in the membership or has a kernel that
// does not respond.
func (d *Driver) isDown(ctx context.Context, uuid string, host ft.HostID) bool {
	answered := false
	stop := clock.Go(ctx, func(ctx context.Context) {
		_, err := d.Peers.Guest(ctx, host, uuid)
		answered = err == nil
	})
	var seemsDown bool
	if agents := d.Replicas; agents != nil && agents.AgentIsUp != nil && !agents.AgentIsUp(host) {
		seemsDown = clock.Sleep(ctx, offlineHostTimeout) == nil
	} else {
		seemsDown, _ = d.Peers.KernelSilent(ctx, host) // It is false after an error.
	}
	stop()
	return seemsDown && !answered
}
