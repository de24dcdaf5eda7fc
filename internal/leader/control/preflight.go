package control

import (
	"cmp"
	"context"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/preflight"
	"ftagent/internal/leader/moves"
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
			return ft.Preflight{}, reasons.NothingToMove.With(p.Called(), phrase.Secondary(p.Mechanism)).Fault(ft.FaultInput)
		}
		if v.Host(r.To) == nil {
			return ft.Preflight{}, lookup.NoHost(&v, r.To)
		}
		from := cmp.Or(r.From, moves.Replaced(&v, &p, r.To))
		if !p.HasSecondaryOn(from) {
			return ft.Preflight{}, reasons.NoReplicaToMove.With(p.Called(), from).Fault(ft.FaultInput)
		}
		o := preflight.OrderOf(&v, p, ft.Move{Pair: p.Name, Domain: p.FirstSecondary().Domain, From: from, To: r.To, Kind: ft.KindMove, Unpaired: isGroupMember})
		list, err := b.peers.Preflight(ctx, o)
		if err != nil {
			return ft.Preflight{}, fmt.Errorf("preflight on %s: %w", o.Move.From, err)
		}
		return ft.Preflight{Version: 1, Pair: p.Name, Domain: o.Move.Domain, From: o.Move.From, To: r.To, Checks: list}, nil
	}
	return ft.Preflight{}, lookup.NoPair(&v, r.Pair)
}
