package power

import (
	"context"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/forecast"
)

// This file has the warnings that precede the start of a guest.

// warnOfStarts names the hosts that some starts take beyond their memory limits, and the guests that they degrade. A guest that is shut
// off reserves no memory, so other guests and replicas may have taken its place.
func warnOfStarts(ctx context.Context, l operation.Snapshots, log operation.Log, starts ...wire.PowerResponse) {
	before, _ := l.Snapshot(ctx) // The warnings prevent no start, so they are omitted if the leader does not respond.
	m := forecast.NewMemory(before)
	var hosts []ft.HostID
	for _, start := range starts {
		p, host := ft.PairByName(m.Snapshot.Pairs, start.Pair), m.Reserves.Host(start.Host)
		if p == nil || host == nil || !start.Changed {
			continue
		}
		for _, replica := range p.Secondaries {
			// The replica of a guest that is off counts as used memory, and becomes a part of the reserve again.
			if h := m.Reserves.Host(replica.Host); h != nil && p.Off != nil {
				h.Stop(reserve.Waiting(p))
			}
		}
		if p.HasSecondaryOn(start.Host) { // A replica takes over.
			host.Remove(p)
			p.Secondaries = p.SecondariesNotOn(start.Host)
		}
		host.Run(p.Demand.Compute())
		p.Primary = &ft.Instance{Domain: p.Called(), Host: start.Host}
		p.Off = nil
		hosts = append(hosts, start.Host)
	}
	if len(hosts) == 0 {
		return
	}
	slices.Sort(hosts)
	for _, name := range slices.Compact(hosts) {
		host := m.Reserves.Host(name)
		if excess := -host.Spare().MemoryMiB; excess > 0 && host.Usage().Capacity.MemoryMiB > 0 {
			log.Warn("%s will be %v beyond its memory limit; a host that runs out of memory kills guests", name, ft.MiB(excess))
		}
	}
	forecast.WarnOfDegraded(log, before, m.Result())
}

// WarnOfRecoveryInstance reports whether an archive has a recovery instance with newer data than the guest of a pair, and warns of it.
// The guest could run twice if it is started. A command calls this even if the start is refused.
func WarnOfRecoveryInstance(warn func(format string, args ...any), s overview.Status, pair string) bool {
	for _, archive := range s.Archives {
		for _, instance := range archive.RecoveryInstances {
			// Rivalled means that the original has run in the cluster since the recovery instance was started.
			if g := operation.GuestOf(s, pair); g.Pair != "" && instance.Of == g.UUID && !instance.Rivalled {
				warn("%s has newer data on the archive %s, and may be running there; run %s to return that data to the cluster", g.Name, archive.Name, text.Command("ftctl restore {} --home", g.Name))
				return true
			}
		}
	}
	return false
}
