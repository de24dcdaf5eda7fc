package plans

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
)

// This file has what an operator learns about a plan before it starts.

// Announce shows a plan, its side effects, and how long it may take. It returns the guests whose addresses would stay behind.
func Announce(ctx context.Context, l Leader, s overview.Status, log operation.Log, plan ft.Plan) notes.Unreachable {
	if len(plan.Moves) == 0 {
		log.ShowPlan(plan, s.Hosts, nil) // A pause does not affect such a plan.
		return nil
	}
	log.ShowPlan(plan, s.Hosts, operation.PauseOf(s))
	unreachable := notes.Migrations(log, s.Hosts, plan.Moves)
	notes.Removals(log, s, plan)
	last, _ := l.Run(ctx, operation.CurrentRun) // An error means that no plan has run.
	log.ShowEstimate(plan, last.Run)
	return unreachable
}

// Question returns the question with which an operator confirms a plan.
func Question(s overview.Status, plan ft.Plan) string {
	question := "Execute " + phrase.Count(len(plan.Moves), "move")
	var deleted []string
	for _, m := range Deletions(s, plan) {
		deleted = append(deleted, fmt.Sprintf("%s on %s", m.Domain, m.From))
	}
	if len(deleted) > 0 {
		question += ", and delete the old replicas of " + phrase.List(deleted, 4) + ", with their disks"
	}
	return question + "?"
}

// Deletions returns the moves of a plan that delete a replica. A replica moves by creating a new one and deleting the old one.
func Deletions(s overview.Status, plan ft.Plan) []ft.Move {
	pairs := s.PairsByName()
	return slices.DeleteFunc(slices.Clone(plan.Moves), func(m ft.Move) bool {
		hasReplicas := pairs[m.Pair] != nil && pairs[m.Pair].Mechanism.IsMirroredOrCOLO()
		return !hasReplicas || m.From == "" || m.Unpaired
	})
}

// Preflights is the part of the leader that has the hosts check a move.
type Preflights interface {
	Preflight(ctx context.Context, r wire.PreflightRequest) (ft.Preflight, error)
}

// Preflight asks the hosts of each move to check it. If the request for a move fails, its result is a failed check.
func Preflight(ctx context.Context, l Preflights, s overview.Status, plan ft.Plan) []ft.Preflight {
	// A move without a source or a destination only creates or removes a secondary.
	moves := slices.DeleteFunc(slices.Clone(plan.Moves), func(m ft.Move) bool { return m.From == "" || m.Destination() == "" })
	results := make([]ft.Preflight, len(moves))
	pairs := s.PairsByName()
	operation.InParallel(len(moves), func(i int) {
		m := moves[i]
		request := wire.PreflightRequest{Pair: m.Pair, To: m.To}
		// From tells the leader which replica the move replaces.
		if p := pairs[m.Pair]; p != nil && slices.Contains(p.SecondaryHosts(), m.From) {
			request.From = m.From
		}
		result, err := l.Preflight(ctx, request)
		if err != nil {
			result = ft.Preflight{
				Version: 1, Pair: m.Pair, Domain: m.Domain, From: m.From, To: m.To,
				Checks: []ft.Check{{Code: ft.RefusedUnreachable, Result: ft.CheckFails, Host: m.From, Text: err.Error()}},
			}
		}
		if len(m.After) > 0 {
			result.Checks = afterOtherMoves(result.Checks)
		}
		result.Move = m.ID
		results[i] = result
	})
	return results
}

// afterOtherMoves returns the checks of a move that depends on other moves, with failures for missing capacity or huge pages
// reduced to warnings. The earlier moves will free those resources.
func afterOtherMoves(checks []ft.Check) []ft.Check {
	checks = append([]ft.Check{}, checks...)
	for i := range checks {
		if c := &checks[i]; c.Result == ft.CheckFails && (c.Code == ft.RefusedCapacity || c.Code == ft.RefusedPages) {
			c.Result = ft.CheckWarning
			c.Text = "before the moves on which it depends: " + c.Text
		}
	}
	return checks
}
