package control

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
)

// Preflight asks the source and destination hosts whether they would refuse to move a pair's secondary, or a member of a group.
// Nothing is moved or reserved.
func (b API) Preflight(ctx context.Context, r wire.PreflightRequest) (ft.Preflight, error) {
	l, err := b.leading()
	if err != nil {
		return ft.Preflight{}, err
	}
	v := l.View()
	for i, p := range v.Snapshot.Movable() {
		if p.Name != r.Pair {
			continue
		}
		isGroupMember := i >= len(v.Snapshot.Pairs) // Movable lists the members of groups after the pairs.
		if p.Primary == nil && !isGroupMember || len(p.Secondaries) == 0 {
			return ft.Preflight{}, badInput("%s or its %s was not found: there is nothing to move", p.Name, phrase.Secondary(p.Mechanism))
		}
		if v.Host(r.To) == nil {
			return ft.Preflight{}, noHost(&v, r.To)
		}
		from := cmp.Or(r.From, leader.Replaced(&v, &p, r.To))
		if !p.HasSecondaryOn(from) {
			return ft.Preflight{}, badInput("%s has no replica on %s", p.Called(), from)
		}
		o := preflightOrder(&v, p, ft.Move{Pair: p.Name, Domain: p.FirstSecondary().Domain, From: from, To: r.To, Kind: ft.KindMove, Unpaired: isGroupMember})
		list, err := b.peers.Preflight(ctx, o)
		if err != nil {
			return ft.Preflight{}, fmt.Errorf("preflight on %s: %w", o.Move.From, err)
		}
		return ft.Preflight{Version: 1, Pair: p.Name, Domain: o.Move.Domain, From: o.Move.From, To: r.To, Checks: list}, nil
	}
	return ft.Preflight{}, noPair(&v, r.Pair)
}

// preflightOrder returns an order for a move that hosts should only check, and not execute.
func preflightOrder(v *ft.View, p ft.Pair, m ft.Move) ft.Order {
	o := ft.Order{ID: "preflight", Term: v.Leadership.Term, Leader: v.Leadership.Leader, Pair: p, Move: m, Reserve: v.Snapshot.Policy.ReservePolicy()}
	o.Level, o.Keys = leader.Separation(v, &p, m)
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
