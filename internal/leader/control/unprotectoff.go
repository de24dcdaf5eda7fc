package control

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
)

// The host of a running guest removes its replicas when its protection ends. For one that is off, the leader does.

// dropReplica removes one. Without its metadata it would be a second guest.
func (l *Controller) dropReplica(ctx context.Context, v *ft.View, at ft.HostID, g ft.Guest) error {
	r := wire.SecondaryRef{Term: v.Leadership.Term, By: v.Leadership.Leader, Pair: g.Pair.Name, UUID: g.UUID, Generation: g.Pair.Replication.Generation}
	if err := l.peers.Drop(ctx, at, r); err != nil {
		return fmt.Errorf("the replica on %s was not removed: %w", at, err)
	}
	return nil
}

// isOffAtHome reports whether a mirrored guest was shut off on a host that answers, and has its newest data there.
func (l *Controller) isOffAtHome(v *ft.View, pair string) bool {
	if ft.PairByName(v.Snapshot.Pairs, pair) == nil {
		return false
	}
	_, g, err := leader.Home(time.Now(), l.stateWith(l.Voter.Ledger()), v, pair, wire.PowerStart)
	return err == nil && !g.State.Active() && g.Stop().Wanted()
}
