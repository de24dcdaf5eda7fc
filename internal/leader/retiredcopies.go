package leader

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
)

// A guest that was unprotected when its host was lost has no metadata there. If the guest is then restored on another host, the
// old host cannot tell that its copy is stale, and libvirt may even start that copy. So the leader gives the copy the metadata of
// a primary from before the restore. Its host then asks for a lease, and stops and retires the copy like any other old primary.

// markRetiredCopies asks the hosts of such copies to write those metadata.
func (d *decision) markRetiredCopies() {
	for _, passed := range d.state.Ledger.PassedOver {
		if !d.view.Majority || !d.needsMark(passed) {
			continue
		}
		if _, isSent := d.state.Restoring[passed.UUID]; isSent {
			continue
		}
		d.state.Restoring[passed.UUID] = d.now
		record, _ := d.state.Ledger.StoredGuest(passed.UUID)
		old := findInstance(domainsOf(d.view, passed.UUID), ft.Instance{Host: passed.Unmarked, UUID: passed.UUID})
		metadata := ft.PairSettings{Mechanism: ft.MechanismMirror}.Primary(record.Pair, passed.Retired)
		d.actions = append(d.actions, Action{Restore: &Restore{Guest: *instanceOf(old), Metadata: metadata}})
	}
}

// needsMark reports whether the host of a retired copy without metadata has returned. A copy is marked only once, because ftctl
// free may release it afterwards. It is left alone if the restored guest no longer exists.
func (d *decision) needsMark(passed ledger.PassedOver) bool {
	host := d.view.Host(passed.Unmarked)
	if !isReporting(host) {
		return false
	}
	record, _ := d.state.Ledger.StoredGuest(passed.UUID)
	listed := record.On(host.Host)
	isStale := record.Lists(host.Host) && listed.State == ownership.Stale && record.Superseded(host.Host, passed.Retired)
	if !isStale || listed.Generation >= passed.Retired {
		return false
	}
	domain := host.Guest(passed.UUID)
	hasNoMetadata := domain != nil && domain.Pair == nil && domain.PairError == ""
	return hasNoMetadata && d.mayHaveCopy(record.PrimaryHost, passed.UUID)
}

// awaitsMark reports whether the copy of a guest on a host is about to be marked.
func (d *decision) awaitsMark(uuid string, host ft.HostID) bool {
	return slices.ContainsFunc(d.state.Ledger.PassedOver, func(p ledger.PassedOver) bool {
		return p.UUID == uuid && p.Unmarked == host && d.needsMark(p)
	})
}
