package reported

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// WasDeleted reports whether the guest of a record has been deleted on its host, and has not reappeared on any host.
func WasDeleted(l *ledger.Ledger, v *ft.View, record ft.FailoverRecord) bool {
	if record.Replicated || record.FailoverInProgress() || record.Diskless {
		return false
	}
	primaryHost := v.Host(record.Host)
	recorded := !record.LastKnown.Deleted.IsZero() && record.LastKnown.Host == record.Host
	if !recorded && (primaryHost == nil || !slices.Contains(primaryHost.Deleted, record.UUID)) {
		return false
	}
	if slices.ContainsFunc(CopiesOf(v, record.UUID), func(s Instance) bool {
		return IsPrimary(s.Guest) && !l.HasLeft(record, s.Host.Host)
	}) {
		return false // an administrator has moved the guest to another host
	}
	// Any remaining primary is an old one from before a failover, and is ignored. It may not appear paused, because a blocked
	// write keeps QEMU from completing the pause.
	isOldPrimary := func(s Instance) bool { return IsPrimary(s.Guest) }
	return (primaryHost == nil || primaryHost.Guest(record.UUID) == nil) && ActiveOn(v, record.UUID, isOldPrimary) == ""
}

// ReplicasOf returns the reported replicas of a guest. A copy that has been started as a guest is not included.
func ReplicasOf(v *ft.View, uuid string) (all []Instance) {
	for i := range v.Hosts {
		if g := v.Hosts[i].Guest(uuid); g != nil && g.IsReplica() {
			all = append(all, Instance{&v.Hosts[i], g})
		}
	}
	return all
}
