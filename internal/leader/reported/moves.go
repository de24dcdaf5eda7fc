package reported

import "ftagent/internal/ft"

// MoveInProgress is a move of the running plan that has begun, with the ID of the order that the leader sends for it.
type MoveInProgress struct {
	Move    ft.Move
	orderID string
}

// SecondaryMoveInProgress returns the move of the running plan that is under way for a pair's secondary, or nil. run may be
// nil.
func SecondaryMoveInProgress(run *ft.Run, pair string) *MoveInProgress {
	return findMoveInProgress(run, func(m *ft.Move) bool { return m.Pair == pair })
}

// PrimaryMoveInProgress returns the move that is under way for the primary of a replicated pair, or nil.
func PrimaryMoveInProgress(run *ft.Run, pair string) *MoveInProgress {
	return findMoveInProgress(run, func(m *ft.Move) bool { return m.Primary == pair })
}

func findMoveInProgress(run *ft.Run, matches func(*ft.Move) bool) *MoveInProgress {
	if run == nil || run.Outcome != ft.RunRunning {
		return nil
	}
	for i := range run.Plan.Moves {
		if m := &run.Plan.Moves[i]; run.Moves[i].Phase == ft.MoveIntent && matches(m) {
			return &MoveInProgress{*m, ft.OrderID(run, m.ID, run.Moves[i].Attempt)}
		}
	}
	return nil
}

// ExplainsDuplicate reports whether the move explains why both its source and its destination list the guest. It does while the
// source is still executing the order. If the source has not reported the order at all, it does if the source's report is older
// than the destination's. It does not once the order has ended or its outcome is unknown.
func (t MoveInProgress) ExplainsDuplicate(source, dest *ft.HostView) bool {
	if orderStatus := source.Order(t.orderID); orderStatus != nil {
		return orderStatus.Phase == ft.OrderChecking || orderStatus.Phase == ft.OrderMigrating
	}
	return source.Age > dest.Age
}
