package webui

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// plan is the template data for a plan, which is a list of moves of replicas between hosts. Its matrices count guests by the
// fault domains of the guest and of its replica, before and after the plan.
type plan struct {
	ID            string
	State         string // State completes a sentence about the plan, such as "is being carried out by ann@host-a".
	Held          string // Held is the reason why no further move can start, if any.
	Running       bool
	Proposed      bool
	Done, All     int
	Compliance    ft.BeforeAfter
	Before, After *matrix
	Moves         []move
	More          int // More is the number of moves that are not shown. It is zero or negative if all are shown.
}

type move struct {
	ft.Move
	Phase   ft.MovePhase
	State   string
	Percent int // Percent is the progress of a running migration, or -1 if it is unknown.
}

// movesShown is the maximum number of moves that are shown.
const movesShown = 50

// findPlan returns the running plan. If no plan is running, it returns the newest plan that was proposed for the current
// placement, or else the last plan that ran. It returns nil if there is none.
func findPlan(ctx context.Context, from Source, s *overview.Status) *plan {
	if s.Run == nil || s.Run.Outcome != ft.RunRunning {
		if p := findProposedPlan(ctx, from, s); p != nil {
			return p.withCorrectedDrains(s)
		}
	}
	if s.Run == nil {
		return nil
	}
	v, err := from.Run(ctx, s.Run.Plan)
	if err != nil {
		return nil // The leader has changed, or another plan has started.
	}
	return planOf(&v).withCorrectedDrains(s)
}

// withCorrectedDrains corrects the reasons of moves that call a host draining although it is not. The planner assumes the drain that
// it plans for, but that drain may have been a dry run, or may have ended since.
func (p *plan) withCorrectedDrains(s *overview.Status) *plan {
	hosts := s.HostsByName()
	for i, m := range p.Moves {
		draining := hosts[m.From] != nil && hosts[m.From].Draining
		if m.Kind == ft.KindDrain && !draining {
			p.Moves[i].Reason = fmt.Sprintf("planned for a drain of %s, which is not in effect", m.From)
		}
	}
	return p
}

// findProposedPlan returns the newest stored plan that has not been applied and was made for the current placement, or nil.
func findProposedPlan(ctx context.Context, from Source, s *overview.Status) *plan {
	list, err := from.Plans(ctx)
	if err != nil {
		return nil
	}
	applied := func(id string) bool {
		return list.Run != nil && list.Run.Plan == id || slices.ContainsFunc(list.History, func(r ft.RunSummary) bool { return r.Plan == id })
	}
	for _, stored := range slices.Backward(list.Stored) {
		p := &stored.Plan
		if applied(p.ID) || !slices.Equal(p.Matrix.Domains, s.Matrix.Domains) || !reflect.DeepEqual(p.Matrix.Before, s.Matrix.Cells) {
			continue
		}
		out := newPlan(p)
		out.Proposed = true
		out.State = "is proposed" + by(stored.Stored.By) + "; no move has started"
		for _, m := range p.Moves {
			out.Moves = append(out.Moves, move{Move: m, Percent: -1, State: "proposed"})
		}
		out.sortAndTruncate()
		return out
	}
	return nil
}

// planOf returns the template data for a plan that is running or has run.
func planOf(v *wire.RunView) *plan {
	r := &v.Run
	out := newPlan(&r.Plan)
	sum := r.Summary()
	out.Done = sum.Done
	out.Compliance = sum.Compliance
	if r.Reached != nil { // The planned matrix was not reached.
		out.After = nil
	}
	switch r.Outcome {
	case ft.RunRunning:
		out.Running = true
		out.Held = v.Held
		out.State = "is being carried out" + by(r.By)
	case ft.RunDone:
		out.State = "was carried out" + by(r.By)
	case ft.RunPartly:
		out.State = "was carried out in part" + by(r.By)
	case ft.RunCancelled:
		out.State = "was cancelled"
	}
	orders := make(map[string]*ft.OrderStatus, len(v.Orders))
	for i := range v.Orders {
		orders[v.Orders[i].ID] = &v.Orders[i]
	}
	for i := range min(len(r.Moves), len(r.Plan.Moves)) {
		progress := &r.Moves[i]
		m := move{Move: r.Plan.Moves[i], Phase: progress.Phase, State: progress.Phase.String(), Percent: -1}
		switch {
		case progress.Phase == ft.MoveIntent:
			m.State = "under way"
			if o := orders[ft.OrderID(r, progress.Move, progress.Attempt)]; o != nil && o.Phase == ft.OrderMigrating {
				m.Percent = o.Percent()
				m.State = fmt.Sprintf("%d %%", m.Percent)
			}
		case progress.Detail != "":
			m.State += ": " + progress.Detail
		}
		out.Moves = append(out.Moves, m)
	}
	out.sortAndTruncate()
	return out
}

func newPlan(p *ft.Plan) *plan {
	most := max(highest(p.Matrix.Before), highest(p.Matrix.After)) // Both matrices use the same color scale.
	worst := worstDomains(p.Matrix.Before)
	return &plan{
		ID: p.ID, All: len(p.Moves), Compliance: p.Compliance,
		Before: newMatrix("before", "fault domains before the plan", p.Matrix.Domains, p.Matrix.Before, worst, most),
		After:  newMatrix("after", "fault domains after the plan", p.Matrix.Domains, p.Matrix.After, worst, most),
	}
}

// sortAndTruncate sorts the moves and keeps the first movesShown. Running moves come first, then waiting ones, then failed or skipped ones,
// and completed ones last.
func (p *plan) sortAndTruncate() {
	order := map[ft.MovePhase]int{ft.MoveIntent: 0, ft.MoveWaiting: 1, ft.MoveFailed: 2, ft.MoveSkipped: 2, ft.MoveDone: 3}
	slices.SortStableFunc(p.Moves, func(a, b move) int { return cmp.Compare(order[a.Phase], order[b.Phase]) })
	p.More = len(p.Moves) - movesShown
	if p.More > 0 {
		p.Moves = p.Moves[:movesShown]
	}
}

func by(whom string) string {
	if whom == "" {
		return ""
	}
	return " by " + whom
}
