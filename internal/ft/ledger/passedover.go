package ledger

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
)

// An operator can start a guest from old disks or from a backup while the host of a newer copy is offline. That copy is then
// "passed over": it is stale, but may hold the only record of some writes, so the leader must not treat it like an ordinary
// stale replica. This file remembers such copies by their generation, the serial number that each new replica gets.

// PassedOver records that an operator has let a guest continue from stale disks. The guest's replicas up to generation UpTo may
// therefore have writes that the guest does not have. The failover record shows this only until the next failover, but the host
// of such a replica may be offline for longer.
type PassedOver struct {
	UUID string `json:"uuid"`
	UpTo int    `json:"up_to"`
	// Retired is the generation up to which a restore, or the failover of an unprotected guest, has replaced its copies. No new replica may overwrite one of them.
	Retired int `json:"retired,omitempty"`
	// Unmarked is the host of a retired copy that has no metadata, because the guest was unprotected when that host was lost.
	Unmarked ft.HostID `json:"unmarked,omitempty"`
}

// WasRetired reports whether a guest's copy of the given generation was retired (see PassedOver.Retired).
func (l *Ledger) WasRetired(uuid string, generation int) bool {
	return slices.ContainsFunc(l.PassedOver, func(p PassedOver) bool { return p.UUID == uuid && p.Retired > 0 && generation <= p.Retired })
}

// WasPassedOver reports whether a guest's stale replica of the given generation may have writes that the guest does not have.
func (l *Ledger) WasPassedOver(uuid, pair string, generation int) bool {
	covers := func(p PassedOver) bool { return p.UUID == uuid && generation <= p.UpTo }
	return covers(passedOverIn(l.FailoverRecord(pair))) || slices.ContainsFunc(l.PassedOver, covers)
}

// recordPassedOver merges an item into l.PassedOver, and ignores the zero value. Whether an entry is accepted must never depend
// on that list, because a replayed log may be missing it.
func (l *Ledger) recordPassedOver(next PassedOver) {
	if next.UUID == "" {
		return
	}
	all := slices.Clone(l.PassedOver)
	if i := slices.IndexFunc(all, func(p PassedOver) bool { return p.UUID == next.UUID }); i >= 0 {
		next.UpTo = max(next.UpTo, all[i].UpTo)
		next.Retired = max(next.Retired, all[i].Retired)
		next.Unmarked = cmp.Or(next.Unmarked, all[i].Unmarked)
		all = slices.Delete(all, i, i+1)
	}
	l.PassedOver = keepLast(append(all, next), endedMax)
}

// passedOverIn returns the replicas that a failover record shows to have been passed over, or the zero value if there are none.
func passedOverIn(record ft.FailoverRecord) PassedOver {
	switch {
	case record.Unprotected && record.Diskless: // The replica that had the only current data was declared lost, but its host may return.
		return PassedOver{UUID: record.UUID, UpTo: newestGeneration(record)}
	// The last failover started the guest from an outdated replica.
	case record.Failover != nil && record.Failover.OutdatedGeneration > 0 && record.Failover.Phase != ft.FailoverFailed:
		return PassedOver{UUID: record.UUID, UpTo: record.Failover.Generation - 1}
	}
	return PassedOver{}
}
