package mirror

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
)

// A protected guest may get an interface for which ftctl protect would have refused it. No replica's process is started with that,
// because it would take the guest's address or port.

// checkFit refuses such a guest, unless it is still on its way from a version without the relay.
func (t *Job) checkFit() error {
	if why := t.Definition.Guest().Unfit.Mirror; why != "" && !t.Metadata.AwaitsRelay() {
		return protect.Refuse(ft.RefusedMechanism, "%s", why)
	}
	return nil
}

// checkFitFor is checkFit for a replica that exists. One that has the guest's devices already takes nothing more from it.
func (t *Job) checkFitFor(ctx context.Context, r ft.Replica) error {
	unfit := t.checkFit()
	if unfit == nil {
		return nil
	}
	g, err := t.Peers.Guest(ctx, r.Host, t.Order.GuestUUID())
	if err != nil || !inSync(g) || g.Pair.Replication.Machine == t.Definition.Machine() { // one that is not in sync refuses by itself
		return err
	}
	return unfit
}
