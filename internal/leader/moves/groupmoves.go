package moves

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// checkGroup checks a move against the guest's group. busy is true if another member of the group is already moving. Otherwise
// why is the reason, if any, for which the move would make the group's placement worse.
func (x *Executor) checkGroup(m ft.Move) (busy bool, why ft.Reason) {
	s, pair := &x.View.Snapshot, x.PairOfRun(m.Pair)
	if len(s.Groups) == 0 || pair.Mechanism.IsMirroredOrCOLO() || m.To == "" {
		return false, ft.Reason{}
	}
	group := s.GroupOf(reported.UUIDOfPair(pair))
	if group == nil {
		return false, ft.Reason{}
	}
	if round.MemberOnTheWay(s, nil, x.State.Ledger.FailoverRecords, reported.UUIDOfPair(pair)) != "" {
		return true, ft.Reason{}
	}
	for _, o := range x.OpenMoves { // OpenMoves includes the moves of this Step, which the ledger does not have yet
		if p := x.PairOfRun(o.Pair); p != nil && !p.Mechanism.IsMirroredOrCOLO() && s.GroupOf(reported.UUIDOfPair(p)) == group {
			return true, ft.Reason{}
		}
	}
	afterMove := *group
	afterMove.Members = slices.Clone(afterMove.Members)
	for i := range afterMove.Members {
		if afterMove.Members[i].UUID == reported.UUIDOfPair(pair) {
			afterMove.Members[i].Host = m.To
		}
	}
	if x.PlacementHarm(&afterMove) > x.PlacementHarm(group) {
		return false, reasons.MoveHarmsGroup.With(group.Name)
	}
	return false, ft.Reason{}
}
