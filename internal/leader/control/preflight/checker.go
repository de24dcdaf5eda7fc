package preflight

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/membership"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/moves"
)

// StorePlan writes a plan to the ledger, together with the pairs that it moves. It does nothing in a dry run, or if the plan has
// no moves or is already stored. A plan's ID is derived from its content.
func (c *Checker) StorePlan(ctx context.Context, plan ft.Plan, pairs []ft.Pair, r wire.PlanRequest) error {
	committed := c.Voter.Ledger()
	if api.IsDryRun(ctx) || len(plan.Moves) == 0 || committed.Stored(plan.ID) != nil {
		return nil
	}
	moved := map[string]bool{}
	for _, m := range plan.Moves {
		moved[m.Pair] = true
	}
	pairs = slices.DeleteFunc(slices.Clone(pairs), func(q ft.Pair) bool { return !moved[q.Name] })
	err := c.core.Write(ctx, ledger.Entry{Kind: ledger.EntryPlan, AuditInfo: ft.AuditInfo{By: r.By}, Plan: &ft.StoredPlan{Plan: plan, Pairs: pairs, Drain: r.Drain}})
	if err != nil {
		return loop.WriteFault(err, "the plan can be applied")
	}
	return nil
}

// OrderOf returns an order for a move that hosts should only check, and not execute.
func OrderOf(v *ft.View, p ft.Pair, m ft.Move) ft.Order {
	o := ft.Order{ID: "preflight", Term: v.Leadership.Term, Leader: v.Leadership.Leader, Pair: p, Move: m, Reserve: v.Snapshot.Policy.ReservePolicy()}
	o.Level, o.Keys = moves.Separation(v, &p, m)
	return o
}

// firstRefusal returns the first failed check that has one of the given codes, with the host's name in its text. Without codes,
// any failed check counts. It returns nil if there is none.
func firstRefusal(list []ft.Check, codes ...string) *ft.Refusal {
	i := slices.IndexFunc(list, func(c ft.Check) bool {
		return c.Result == ft.CheckFails && (len(codes) == 0 || slices.Contains(codes, c.Code))
	})
	if i < 0 {
		return nil
	}
	return &ft.Refusal{Code: list[i].Code, Detail: fmt.Sprintf("on %s, %s", list[i].Host, list[i].Text)}
}

// Checker plans the moves of single guests, and asks the hosts whether they would accept them.
type Checker struct {
	*membership.Cluster
	core  *loop.Core
	peers Hosts
}

// Hosts asks the hosts of an order whether they could execute it.
type Hosts interface {
	Preflight(ctx context.Context, o ft.Order) ([]ft.Check, error)
}

// NewChecker returns a checker.
func NewChecker(cluster *membership.Cluster, core *loop.Core, hosts Hosts) *Checker {
	return &Checker{Cluster: cluster, core: core, peers: hosts}
}
