package reserve

import "ftagent/internal/ft"

// This file turns the guests that a host reports into the input of the calculation. The leader and the hosts' admission checks
// both use it, so that they agree on what is in use.

// IsWaiting reports whether a domain is the replica of a mirrored guest, which runs no guest until it takes over.
func IsWaiting(g *ft.Guest) bool { return g.IsReplica() && g.Pair.Mechanism.Has(ft.DiskReplica) }

// PairOf returns what the calculation needs to know about the pair of a waiting replica. It has no instances.
func PairOf(replica *ft.Guest) *ft.Pair {
	m := replica.Pair
	return &ft.Pair{
		Name: m.Name, Mechanism: m.Mechanism, Separation: m.Separation, SeparateBy: m.SeparateBy,
		Demand: replica.Demand, Resident: replica.Resident, BootExtra: BootExtra(replica, replica.Demand),
	}
}

// BootExtra returns the value of ft.Pair.BootExtra for a guest with the given demand, according to one of its replicas.
func BootExtra(replica *ft.Guest, demand ft.Resources) ft.Compute {
	return replica.BootSize.Sub(demand.Compute()).Max(ft.Compute{})
}

// UsedBy returns the value of ft.Host.Used for a host with the given guests. isInPair selects the replicas that the snapshot's
// pairs list, which Of counts itself. Any other replica counts as what it occupies while it waits. listed is what the selected
// replicas occupy.
func UsedBy(guests []ft.Guest, isInPair func(replica *ft.Guest) bool) (used, listed ft.Compute) {
	for i := range guests {
		switch g := &guests[i]; {
		case !g.State.Active():
		case !IsWaiting(g):
			used = used.Add(g.ResourcesUsed().Compute())
		case isInPair(g):
			listed = listed.Add(Waiting(PairOf(g)))
		default:
			used = used.Add(Waiting(PairOf(g)))
		}
	}
	return used, listed
}

// Measured raises the memory in used if the host's kernel has less to spare than the guests' sizes imply, because other
// processes occupy it. used and listed are the results of UsedBy, and spareMiB is as in ft.Report.
func Measured(used, listed ft.Compute, capacity ft.Resources, spareMiB *int64) ft.Compute {
	if spareMiB != nil {
		used.MemoryMiB = max(used.MemoryMiB, capacity.Ordinary()-*spareMiB-listed.MemoryMiB)
	}
	return used
}

// ShortFor names the resource that keeps the host from accepting a secondary of a pair, in the words of ft.Resources.Short. It
// returns an empty string if the host accepts it. Only the newly requested secondary of a running guest must fit into the reserve.
func (h *Host) ShortFor(p *ft.Pair, from *Host) string {
	var missing ft.Compute
	switch {
	case p.Off != nil:
	case p.FirstCopy:
		missing = h.MissingToAdd(p, from)
	default:
		missing = h.MissingToReplace(p, from)
	}
	return ft.Resources{CPU: missing.CPU, MemoryMiB: missing.MemoryMiB}.Short(ft.Resources{})
}
