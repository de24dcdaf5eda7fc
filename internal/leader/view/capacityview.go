package view

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/leader/reported"
)

// This file is the part of Build that gives the snapshot what the package reserve needs: the memory and vCPUs that are in
// use on each host, and a few facts about each pair.

// recordUse sets Used for each host of the snapshot that has reported its guests, and Resident, BootExtra, LostOn and FirstCopy for
// each pair.
func (in Inputs) recordUse(v *ft.View, reports map[ft.HostID]Received) {
	pairs := reported.PairsByName(v.Snapshot.Pairs)
	for i := range v.Hosts {
		hv, h := &v.Hosts[i], &v.Snapshot.Hosts[i]
		for n := range hv.Guests {
			if g := &hv.Guests[n]; g.Pair != nil {
				recordNeeds(pairs[g.Pair.Name], g, hv.Host)
			}
		}
		used, listed := reported.UsedOn(hv, pairs)
		spareMiB := reports[h.Name].Report.SpareMiB
		if spareMiB != nil {
			spareMiB = new(*spareMiB + keptByOldProcesses(hv))
		}
		h.Used = reserve.Measured(used, listed, h.Capacity, spareMiB)
	}
	for i := range v.Protected {
		p := pairs[v.Protected[i].Pair]
		if p == nil {
			continue
		}
		p.LostOn = in.lostOn(v, p)
		if reported.MissingSecondaries(p) > 0 {
			p.FirstCopy = in.isNewlyRequested(p, &v.Protected[i])
		}
	}
}

// keptByOldProcesses returns the memory, in MiB, that the replicas on a host have kept since their guests left in a switchover.
// The host frees it for any guest that arrives, so it must not be reported as a shortage.
func keptByOldProcesses(hv *ft.HostView) (mib int64) {
	for i := range hv.Guests {
		mib += hv.Guests[i].KeptMiB
	}
	return mib
}

// recordNeeds adds to a mirrored guest's pair what one of its instances reports about the memory and vCPUs that it needs.
func recordNeeds(p *ft.Pair, g *ft.Guest, on ft.HostID) {
	if p == nil || !g.Pair.Mechanism.Has(ft.DiskReplica) {
		return
	}
	p.Resident = p.Resident || g.Resident
	if p.Off == nil && p.HasSecondaryOn(on) {
		p.BootExtra = p.BootExtra.Max(reserve.BootExtra(g, p.Demand))
	}
}

// lostOn returns the value of ft.Pair.LostOn. The guests of a host that died together with the previous leader are waiting to
// start, like those of a host whose last report this leader has.
func (in Inputs) lostOn(v *ft.View, p *ft.Pair) ft.HostID {
	if p.Primary != nil || p.Off != nil {
		return ""
	}
	record := ft.FailoverRecordOf(in.Records, p.Name)
	if record.LastKnown.Stopped.Intentional() {
		return ""
	}
	if hv := v.Host(record.Host); hv == nil || hv.Known {
		return ""
	}
	return record.Host
}

// isNewlyRequested reports whether the secondary that a guest is missing is its first one, or an additional one that an
// operator has just requested. Only such a secondary may be refused because the reserve is short. The temporary replicas of a
// maintenance do not count, because a shortage of the reserve must not stop a maintenance.
func (in Inputs) isNewlyRequested(p *ft.Pair, pairView *ft.PairView) bool {
	if !reported.HadSecondarySince(ft.FailoverRecordOf(in.Records, p.Name).LastKnown, pairView) {
		return true
	}
	request := (&ledger.Ledger{Requests: in.Requests}).Request(p.Name)
	asksForMore := request.Open() && request.Count > 1 && len(p.Secondaries) > 0
	return asksForMore && in.Controls.Maintenance.Over()
}
