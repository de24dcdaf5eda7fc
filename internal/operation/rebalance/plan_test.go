package rebalance

import (
	"context"
	"errors"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/plans"
	"ftagent/internal/planner"
)

// history is a leader that has executed some runs, oldest first.
type history struct {
	Leader
	runs []ft.RunSummary
}

func (h history) Plans(context.Context) (wire.PlanList, error) {
	last := len(h.runs) - 1
	return wire.PlanList{History: h.runs[:last], Run: &h.runs[last]}, nil
}

func TestANewLeaderFindsTheRunOfThePlan(t *testing.T) {
	earlier, own := ft.RunSummary{Plan: "p-1", Name: "earlier"}, ft.RunSummary{Plan: "p-1", Name: "own"}
	followUp, other := ft.RunSummary{Plan: "p-2", Name: "follow-up", Follows: "own"}, ft.RunSummary{Plan: "p-3", Name: "other"}
	for _, tt := range []struct {
		runs       []ft.RunSummary
		want       string
		wantLatest bool
	}{
		{runs: []ft.RunSummary{earlier, other}},
		{runs: []ft.RunSummary{earlier, own}, want: "own", wantLatest: true},
		{runs: []ft.RunSummary{own, followUp}, want: "follow-up", wantLatest: true},
		{runs: []ft.RunSummary{own, followUp, other}, want: "follow-up"},
	} {
		goal := &Rebalance{PlanID: "p-1", LastRun: "earlier"}
		run, isLatest, err := goal.findRun(t.Context(), history{runs: tt.runs})
		got := ""
		if run != nil {
			got = run.Name
		}
		if got != tt.want || isLatest != tt.wantLatest || err != nil {
			t.Errorf("%v: got %q, %t and %v; want %q and %t", tt.runs, got, isLatest, err, tt.want, tt.wantLatest)
		}
	}
}

func TestFailedMovesPreventOnlyTheSwitchoversThatNeedThem(t *testing.T) {
	r := operation.Local(nil, operation.Running, ft.AuditInfo{}, operation.Discard)
	replica := []overview.InstanceStatus{{Instance: ft.Instance{Host: "host-b"}}}
	r.Status.Pairs = []overview.PairStatus{{Name: "web", Secondaries: replica}, {Name: "db", Secondaries: replica}}
	mover := &move.Mover{Moves: []*move.Move{{Route: planner.Route{Pair: "web", To: "host-c"}}, {Route: planner.Route{Pair: "db", To: "host-b"}}}}
	goal := &Rebalance{mover: mover}
	if goal.continueAfterFailedMoves(r, errors.New("the plan is stale")) == nil {
		t.Error("the goal continues after a refusal")
	}
	if err := goal.continueAfterFailedMoves(r, &plans.FailedMovesError{}); err != nil || len(mover.Moves) != 1 || mover.Moves[0].Pair != "db" {
		t.Errorf("got %d moves and %v, want only that of db", len(mover.Moves), err)
	}
}
