package round

import (
	"slices"

	"ftagent/internal/ft"
)

// MemberOnTheWay returns the name of another member of the guest's group that is being migrated or switched over, and so may
// pause briefly. It returns an empty string if there is none, or if the guest is in no group. run and records come from the
// ledger, and run may be nil.
func MemberOnTheWay(s *ft.Snapshot, run *ft.Run, records []ft.FailoverRecord, uuid string) string {
	group := s.GroupOf(uuid)
	if group == nil {
		return ""
	}
	for i := range group.Members {
		m := &group.Members[i]
		isFailingOver := slices.ContainsFunc(records, func(w ft.FailoverRecord) bool { return w.Pair == m.Pair && w.FailoverInProgress() })
		migrating := run != nil && isMigratingMember(run, m)
		if m.UUID != uuid && (isFailingOver || migrating) {
			return m.Domain
		}
	}
	return ""
}

// isMigratingMember reports whether a plan is moving a group member now. It also compares the hosts, because the replica of a mirrored
// guest has the guest's name.
func isMigratingMember(run *ft.Run, g *ft.GroupMember) bool {
	for i, m := range run.Plan.Moves {
		involvesHost := m.From == g.Host || m.To == g.Host
		if run.Moves[i].Phase == ft.MoveIntent && m.Domain == g.Domain && involvesHost {
			return true
		}
	}
	return false
}
