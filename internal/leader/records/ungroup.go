package records

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
)

// RemoveOldGroupMetadata finishes the removal of groups. Each member of a group stores the group in its libvirt metadata, so a
// guest whose host was offline at the time of the removal still has it. The ledger (the replicated cluster state) lists such
// removed groups in Unset. The leader first waits for further reports, because an operator may just have given the guest new
// group metadata, and then asks the host to remove the old ones. Once no member has them, it clears the group from the ledger.
func (u *Updater) RemoveOldGroupMetadata() {
	removed, seenSince := u.State.Ledger.Unset, u.State.Ungrouping
	u.State.Ungrouping = nil
	if len(removed) == 0 || !u.View.Majority {
		return
	}
	u.State.Ungrouping = map[ft.Instance]time.Time{}
	seen, remaining := map[string]bool{}, map[string]bool{}
	for s := range reported.AllDomains(u.View) {
		seen[s.Guest.UUID] = true
		if !removed.Voids(s.Guest.Group) {
			continue
		}
		remaining[s.Guest.Group.Name] = true
		if !reported.IsReporting(s.Host) {
			continue
		}
		instance := reported.InstanceOf(s)
		since, known := seenSince[*instance]
		switch {
		case !known:
			u.State.Ungrouping[*instance] = u.Now
		case u.Ago(since) < leader.LostTimeout:
			u.State.Ungrouping[*instance] = since
		default:
			u.Request(leader.Action{Ungroup: instance})
		}
	}
	if slices.ContainsFunc(u.View.Hosts, func(h ft.HostView) bool { return !reported.IsReporting(&h) }) {
		return
	}
	for _, m := range removed {
		if !remaining[m.Name] && !slices.ContainsFunc(m.Members, func(g ft.GroupGuest) bool { return !seen[g.UUID] }) {
			u.Propose(ledger.Entry{Kind: ledger.EntryObserved, Cleared: &m})
		}
	}
}
