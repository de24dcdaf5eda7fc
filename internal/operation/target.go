package operation

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// A switchover moves a guest to the first secondary of the PairStatus that it is given. The functions in this file choose the
// destination by putting another replica first.

// WithBestDestination returns the pair with its best switchover destination as the first secondary. In order of importance, the best replica
// is not on one of the avoided hosts, is on an allowed host, has a compatible CPU, is in sync, is on a host that accepts guests,
// and is in another fault domain than the primary.
func WithBestDestination(s overview.Status, p overview.PairStatus, avoided ...ft.HostID) overview.PairStatus {
	if len(p.Secondaries) < 2 {
		return p
	}
	inSync := summary.SetOf(&p).InSync()
	penalty := func(h overview.InstanceStatus) int {
		switch {
		case slices.Contains(avoided, h.Host):
			return 6
		case p.Disallows(h.Host):
			return 5
		case p.Protection.CheckCPU(p.Name, h.Host) != nil:
			return 4
		case !slices.Contains(inSync, h.Host):
			return 3
		case IsClosed(s, h.Host):
			return 2
		case p.Primary != nil && h.FaultDomain == p.Primary.FaultDomain: // Right after the switchover, only the disks on the old host protect the guest.
			return 1
		}
		return 0
	}
	return WithDestination(p, slices.MinFunc(p.Secondaries, func(a, b overview.InstanceStatus) int { return penalty(a) - penalty(b) }).Host)
}

// WithDestination returns the pair with its replica on host as the first secondary. If there is no replica on host, it returns
// the pair unchanged.
func WithDestination(p overview.PairStatus, host ft.HostID) overview.PairStatus {
	all := slices.Clone(p.Secondaries)
	i := slices.IndexFunc(all, func(h overview.InstanceStatus) bool { return h.Host == host })
	if i <= 0 {
		return p
	}
	all[0], all[i] = all[i], all[0]
	p.Secondaries = all
	return p
}

// Target returns the destination host for a switchover request. It is empty for a guest with one replica, because the leader knows
// where that replica is now.
func Target(p overview.PairStatus) ft.HostID {
	if len(p.Secondaries) < 2 {
		return ""
	}
	return p.FirstSecondary().Host
}

// IsClosed reports whether a host is cordoned or drained.
func IsClosed(s overview.Status, host ft.HostID) bool {
	return slices.ContainsFunc(s.Hosts, func(h overview.HostStatus) bool { return h.Name == host && (h.Cordoned || h.Draining) })
}

// FirstReplica returns the host of a pair's first secondary, or an empty string if it has none.
func FirstReplica(p overview.PairStatus) ft.HostID {
	return cmp.Or(p.FirstSecondary(), &overview.InstanceStatus{}).Host
}
