package moves

import (
	"fmt"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/movecapacity"
)

// changesMax is the maximum number of lines that Changes returns.
const changesMax = 10

// Changes lists the assumptions of a plan that have stopped being true, one per line, each with the moves that it prevents.
// pairs are the protected guests as they were when the plan was made, and v is the cluster as it is now. If the list is empty,
// the plan may start. The list is always empty if nothing has changed since the plan was made.
func Changes(v *ft.View, plan ft.Plan, pairs []ft.Pair) []ft.Reason {
	var changes []ft.Reason
	moves := map[string][]string{} // the prevented moves, by the text of the change
	add := func(m ft.Move, why ft.Reason) {
		key := why.String()
		if moves[key] == nil {
			changes = append(changes, why)
		}
		moves[key] = append(moves[key], fmt.Sprintf("%d (%v)", m.ID, m))
	}
	isChecked := map[string]bool{}
	capacity := movecapacity.NewAccount(v)
	for _, m := range plan.Moves {
		if isChecked[m.Pair] {
			continue // only a pair's first move starts from its present location
		}
		isChecked[m.Pair] = true
		planned := ft.PairByName(pairs, m.Pair)
		if _, why := CheckMove(v, planned, m); !why.IsZero() {
			add(m, why)
			continue
		}
		if len(m.After) > 0 || m.Destination() == "" {
			continue // the move has no destination, or waits for other moves to free up capacity
		}
		// Moves that wait for nothing may all run at the same time.
		if short := capacity.Missing(planned, m.To); short != "" {
			add(m, reasons.DestinationFull.With(m.To, short))
			continue
		}
		capacity.Take(planned, m.To)
	}
	for i, why := range changes {
		if prevented := moves[why.String()]; len(prevented) == 1 {
			changes[i] = reasons.PreventsMove.With(why, prevented[0])
		} else {
			changes[i] = reasons.PreventsMoves.With(why, strings.Join(prevented, ", "))
		}
	}
	if n := len(changes); n > changesMax {
		changes = append(changes[:changesMax:changesMax], reasons.MoreChanges.With(n-changesMax))
	}
	return changes
}
