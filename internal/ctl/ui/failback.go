package ui

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// FailbackPlan lists the guests that return to their preferred hosts with all the work that this takes, and the guests that cannot
// return.
func (p *Page) FailbackPlan(plan wire.FailbackPlan) {
	if len(plan.Moves) > 0 {
		table := p.grid("GUEST", "FROM", "TO", "WORK")
		var totalGiB int64
		for _, m := range plan.Moves {
			table.row(m.Guest, string(m.From), string(m.To), failbackWork(m))
			totalGiB += m.CopyGiB
		}
		table.print()
		copied := "no disks to copy"
		if totalGiB > 0 || slices.ContainsFunc(plan.Moves, movesReplica) {
			copied = fmt.Sprintf("up to %d GiB to copy", totalGiB)
		}
		p.Linef("%s, with %s", phrase.CountOf(len(plan.Moves), "guest returns", "guests return"), copied)
	}
	for _, stays := range plan.Staying {
		p.Parf(9, "STAYS    %s cannot return to %s; %s", stays.Guest, stays.To, stays.Reason)
	}
}

func movesReplica(m wire.FailbackMove) bool { return m.Leaves != "" && !m.Shared }

// failbackWork describes the steps of one guest's failback, in their order.
func failbackWork(m wire.FailbackMove) string {
	var steps []string
	if m.Via != "" {
		steps = append(steps, "switch to "+string(m.Via))
	}
	switch {
	case !movesReplica(m):
	case m.OldImages:
		steps = append(steps, "update its old images", "delete its replica on "+string(m.Leaves))
	default:
		steps = append(steps, "copy its disks", "delete its replica on "+string(m.Leaves))
	}
	if m.Shared {
		return strings.Join(append(steps, "live-migrate it without protection"), ", ")
	}
	work := strings.Join(append(steps, "switch over"), ", ")
	if m.CopyGiB > 0 {
		work += fmt.Sprintf(" (up to %d GiB)", m.CopyGiB)
	}
	return work
}
