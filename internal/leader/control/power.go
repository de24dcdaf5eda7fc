package control

import (
	"context"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
)

// Power starts or stops a mirrored guest at an operator's request. Its host is asked even if nothing seems to change: its report may be old.
func (b API) Power(ctx context.Context, r wire.PowerRequest) (wire.Powered, error) {
	l, err := b.leading()
	if err != nil {
		return wire.Powered{}, err
	}
	v, start := l.View(), r.Do == wire.PowerStart
	if !start && r.Do != wire.PowerShutdown && r.Do != wire.PowerDestroy {
		return wire.Powered{}, input("do %q: want start, shutdown or destroy", r.Do)
	}
	if ft.PairByName(v.Snapshot.Pairs, r.Pair) == nil {
		return wire.Powered{}, noPair(&v, r.Pair)
	}
	at, g, err := leader.Home(time.Now(), l.stateWith(l.Voter.Ledger()), &v, r.Pair, start)
	if err == nil {
		err = api.StopDryRun(ctx)
	}
	if err != nil {
		return wire.Powered{}, err
	}
	l.log.Info().Str("pair", r.Pair).Str("host", string(at)).Str("by", r.By).Str("do", string(r.Do)).Msg("an operator starts or stops the guest")
	o := wire.PowerOrder{Do: r.Do, SecondaryRef: wire.SecondaryRef{Term: v.Leadership.Term, By: v.Leadership.Leader, Pair: r.Pair, UUID: g.UUID}}
	return wire.Powered{Pair: r.Pair, Host: at, Changed: g.State.Active() != start}, l.peers.Power(ctx, at, o)
}
