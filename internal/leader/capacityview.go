package leader

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reserve"
)

// This file is the part of BuildView that gives the snapshot what the package reserve needs: the memory and vCPUs that are in
// use on each host, and two facts about each pair.

// oldProcessKeptMax is the longest time for which the process that a guest has left in a switchover normally keeps the guest's
// memory, before its host replaces it with a new one.
const oldProcessKeptMax = 5 * time.Minute

// recordUse sets Used for each host of the snapshot that has reported its guests, and Resident and FirstCopy for each pair.
func (in Inputs) recordUse(v *ft.View, reports map[ft.HostID]Received) {
	pairs := pairsByName(v.Snapshot.Pairs)
	for i := range v.Hosts {
		hv, h := &v.Hosts[i], &v.Snapshot.Hosts[i]
		for n := range hv.Guests {
			g := &hv.Guests[n]
			if g.Resident && g.Pair != nil && pairs[g.Pair.Name] != nil {
				pairs[g.Pair.Name].Resident = g.Pair.Mechanism.Has(ft.DiskReplica)
			}
		}
		used, listed := usedOn(hv, pairs)
		spareMiB := reports[h.Name].Report.SpareMiB
		if spareMiB != nil {
			spareMiB = new(*spareMiB + in.keptByOldProcesses(hv))
		}
		h.Used = reserve.Measured(used, listed, h.Capacity, spareMiB)
	}
	for i := range v.Protected {
		if p := pairs[v.Protected[i].Pair]; p != nil && missingSecondaries(p) > 0 {
			p.FirstCopy = in.isNewlyRequested(p, &v.Protected[i])
		}
	}
}

func pairsByName(pairs []ft.Pair) map[string]*ft.Pair {
	all := make(map[string]*ft.Pair, len(pairs))
	for i := range pairs {
		all[pairs[i].Name] = &pairs[i]
	}
	return all
}

// usedOn returns the results of reserve.UsedBy for a host of the view.
func usedOn(hv *ft.HostView, pairs map[string]*ft.Pair) (used, listed ft.Compute) {
	return reserve.UsedBy(hv.Guests, func(replica *ft.Guest) bool {
		p := pairs[replica.Pair.Name]
		return p != nil && p.Off == nil && p.HasSecondaryOn(hv.Host)
	})
}

// keptByOldProcesses returns the memory, in MiB, of the guests that a switchover has recently taken away from a host. Their
// replicas still occupy it, but free it for a takeover or within minutes, so it must not be reported as a shortage.
func (in Inputs) keptByOldProcesses(hv *ft.HostView) (mib int64) {
	for i := range hv.Guests {
		g := &hv.Guests[i]
		if !g.State.Active() || !reserve.IsWaiting(g) {
			continue
		}
		f := ft.FailoverRecordOf(in.Records, g.Pair.Name).Failover
		hasLeft := f != nil && f.Switch && f.From == hv.Host
		if hasLeft && in.Now.Sub(f.Ended).Abs() < oldProcessKeptMax {
			mib += reserve.ToStart(reserve.PairOf(g)).MemoryMiB
		}
	}
	return mib
}

// isNewlyRequested reports whether the secondary that a guest is missing is its first one, or an additional one that an
// operator has just requested. Only such a secondary may be refused because the reserve is short. The temporary replicas of a
// maintenance do not count, because a shortage of the reserve must not stop a maintenance.
func (in Inputs) isNewlyRequested(p *ft.Pair, pairView *ft.PairView) bool {
	if !hadSecondarySince(ft.FailoverRecordOf(in.Records, p.Name).LastKnown, pairView) {
		return true
	}
	request := (&ledger.Ledger{Requests: in.Requests}).Request(p.Name)
	asksForMore := request.Open() && request.Count > 1 && p.Secondary != nil
	return asksForMore && in.Controls.Maintenance.Over()
}
