package records

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// A guest that was unprotected when its host was lost has no metadata there. If the guest is then restored on another host, or
// started from an outdated replica, the old host cannot tell that its copy is stale, and libvirt may even start that copy. So the
// leader gives the copy the metadata of an earlier primary. Its host then asks for a lease, and stops and retires the copy like any
// other old primary.

// MarkRetiredCopies asks the hosts of such copies to write those metadata.
func (u *Updater) MarkRetiredCopies() {
	for _, passed := range u.State.Ledger.PassedOver {
		if !u.View.Majority || !u.needsMark(passed) {
			continue
		}
		if _, isSent := u.State.Restoring[passed.UUID]; isSent {
			continue
		}
		u.State.Restoring[passed.UUID] = u.Now
		record, _ := u.State.Ledger.StoredGuest(passed.UUID)
		old := reported.Find(reported.DomainsOf(u.View, passed.UUID), ft.Instance{Host: passed.Unmarked, UUID: passed.UUID})
		metadata := ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary(record.Pair, passed.Retired)
		u.Request(leader.Action{Restore: &leader.Restore{Guest: *reported.InstanceOf(old), Metadata: metadata}})
	}
}

// needsMark reports whether the host of a retired copy without metadata has returned. A copy is marked only once, because ftctl
// free may release it afterwards. It is left alone if the guest that has replaced it no longer exists.
func (u *Updater) needsMark(passed ledger.PassedOver) bool {
	host := u.View.Host(passed.Unmarked)
	if !reported.IsReporting(host) {
		return false
	}
	record, _ := u.State.Ledger.StoredGuest(passed.UUID)
	listed := record.On(host.Host)
	isStale := record.Lists(host.Host) && listed.State == ownership.Stale && record.Superseded(host.Host, passed.Retired)
	if !isStale || listed.Generation >= passed.Retired {
		return false
	}
	domain := host.Guest(passed.UUID)
	hasNoMetadata := domain != nil && domain.Pair == nil && domain.PairError == ""
	return hasNoMetadata && mayHaveCopy(u.Cluster, record.PrimaryHost, passed.UUID)
}

// awaitsMark reports whether the copy of a guest on a host is about to be marked.
func (u *Updater) awaitsMark(uuid string, host ft.HostID) bool {
	return slices.ContainsFunc(u.State.Ledger.PassedOver, func(p ledger.PassedOver) bool {
		return p.UUID == uuid && p.Unmarked == host && u.needsMark(p)
	})
}
