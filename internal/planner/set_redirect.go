package planner

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// A plan for guests with several replicas is built in several passes, called turns (see set_turns.go). A later turn may find a
// better host for a replica that an earlier turn has added, once other guests have freed capacity there. The plan then adds the
// replica directly on the better host, so that its disks are copied only once.

// redirect finds each replica that the plan first adds and later moves. It replaces the two moves with one that adds the
// replica on its final host.
func (x *turns) redirect() {
	for i := 0; i < len(x.plan.Moves); {
		added := x.plan.Moves[i]
		if added.Kind != ft.KindProtect {
			i++
			continue
		}
		next := slices.IndexFunc(x.plan.Moves[i:], func(m ft.Move) bool { return m.Pair == added.Pair && m.From == added.To })
		if next < 0 {
			i++
			continue
		}
		move := &x.plan.Moves[i+next]
		x.uncount(added, move.ID)
		instead := added
		instead.ID = move.ID
		instead.To = move.To
		instead.After = move.After
		instead.Wave = move.Wave
		instead.Reason = fmt.Sprintf("%s has %s; %s has capacity by then", added.Pair, added.Brief, move.To)
		*move = instead
		dropMove(&x.plan, added)
	}
}

// uncount takes a new replica out of the fault domain matrices that the plan shows for its steps, up to the step of the move
// with the ID untilID.
func (x *turns) uncount(added ft.Move, untilID int) {
	p, h := x.destination(added)
	stepOf := func(id int) int {
		return slices.IndexFunc(x.plan.Steps, func(step ft.PlanStep) bool { return slices.Contains(step.Moves, id) })
	}
	for _, step := range x.plan.Steps[stepOf(added.ID):stepOf(untilID)] {
		x.table.Count(step.Matrix, x.table.Rows[p].Primary, h, -1)
	}
}

// dropMove removes a move from a plan and renumbers the rest. The moves that waited for it wait for its predecessors instead.
func dropMove(plan *ft.Plan, dropped ft.Move) {
	renumbered := func(ids []int) []int {
		rest := except(ids, dropped.ID)
		for i, id := range rest {
			rest[i] -= boolToInt(id > dropped.ID)
		}
		slices.Sort(rest)
		return slices.Compact(rest)
	}
	plan.Moves = slices.Delete(plan.Moves, dropped.ID-1, dropped.ID)
	waveStays := slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.Wave == dropped.Wave })
	for i := range plan.Moves {
		m := &plan.Moves[i]
		if slices.Contains(m.After, dropped.ID) {
			m.After = append(m.After, dropped.After...)
		}
		m.ID, m.After = i+1, renumbered(m.After)
		m.Wave -= boolToInt(!waveStays && m.Wave > dropped.Wave)
	}
	for i := range plan.Steps {
		plan.Steps[i].Moves = renumbered(plan.Steps[i].Moves)
	}
	plan.Steps = slices.DeleteFunc(plan.Steps, func(step ft.PlanStep) bool { return len(step.Moves) == 0 })
}
