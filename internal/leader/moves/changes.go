package moves

import (
	"fmt"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/leader/movecapacity"
)

// changesMax is the maximum number of lines that Changes returns.
const changesMax = 10

// Changes lists the assumptions of a plan that have stopped being true, one per line, each with the moves that it prevents.
// pairs are the protected guests as they were when the plan was made, and v is the cluster as it is now. If the list is empty,
// the plan may start. The list is always empty if nothing has changed since the plan was made.
func Changes(v *ft.View, plan ft.Plan, pairs []ft.Pair) []string {
	var reasons []string
	moves := map[string][]string{} // the prevented moves, by reason
	add := func(m ft.Move, why string) {
		if moves[why] == nil {
			reasons = append(reasons, why)
		}
		moves[why] = append(moves[why], fmt.Sprintf("%d (%v)", m.ID, m))
	}
	isChecked := map[string]bool{}
	capacity := movecapacity.NewAccount(v)
	for _, m := range plan.Moves {
		if isChecked[m.Pair] {
			continue // only a pair's first move starts from its present location
		}
		isChecked[m.Pair] = true
		planned := ft.PairByName(pairs, m.Pair)
		if _, why := CheckMove(v, planned, m); why != "" {
			add(m, why)
			continue
		}
		if len(m.After) > 0 || m.Destination() == "" {
			continue // the move has no destination, or waits for other moves to free up capacity
		}
		// Moves that wait for nothing may all run at the same time.
		if short := capacity.Missing(planned, m.To); short != "" {
			add(m, fmt.Sprintf("%s has too little free capacity: %s", m.To, short))
			continue
		}
		capacity.Take(planned, m.To)
	}
	for i, why := range reasons {
		noun := "move"
		if len(moves[why]) > 1 {
			noun = "moves"
		}
		reasons[i] = fmt.Sprintf("%s: %s %s", why, noun, strings.Join(moves[why], ", "))
	}
	if n := len(reasons); n > changesMax {
		reasons = append(reasons[:changesMax:changesMax], fmt.Sprintf("and %d more", n-changesMax))
	}
	return reasons
}
