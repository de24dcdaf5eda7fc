package archives

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader/reported"
)

// deletedForArchive returns the sorted UUIDs of the guests in an archive's invitation that an administrator has deliberately
// deleted. A disaster recovery leaves such guests out, and their restore points may expire. So a guest counts as deleted only if
// its host has seen libvirt undefine it, and the status no longer lists it.
func deletedForArchive(s *overview.Status, v *ft.View, l *ledger.Ledger, opened ft.OpenedGuests) (uuids []string) {
	for _, g := range v.Deleted {
		uuids = append(uuids, g.UUID)
	}
	for _, host := range v.Hosts {
		for _, uuid := range host.Deleted {
			if wasDeletedUnprotected(v, l, host.Host, uuid) {
				uuids = append(uuids, uuid)
			}
		}
	}
	uuids = slices.DeleteFunc(uuids, func(uuid string) bool {
		exists := slices.ContainsFunc(s.Guests, func(g overview.GuestStatus) bool { return g.UUID == uuid })
		return exists || !IsInInvitation(l, opened, uuid)
	})
	slices.Sort(uuids)
	return slices.Compact(uuids)
}

// wasDeletedUnprotected reports whether the domain that was undefined on a host was a guest whose protection has ended. On any
// other host than the guest's last one, the domain may have been an old copy of a guest whose host has not reported.
func wasDeletedUnprotected(v *ft.View, l *ledger.Ledger, host ft.HostID, uuid string) bool {
	record, isKnown := l.StoredGuest(uuid)
	if !isKnown || record.Spec.Protected {
		return false
	}
	return record.PrimaryHost == host || !reported.SomeUnreported(v.Hosts)
}
