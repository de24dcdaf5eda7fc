package mirror

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// An operator may give a protected guest a network interface for which ftctl protect would have refused the guest. No replica
// process is started with such an interface, because it would take the guest's address or port.

// checkFit refuses a guest that has a device with which no replica may be started.
func (j *Job) checkFit() error {
	if why := j.Definition.Guest().Unfit.Mirror; why != "" {
		return reasons.DeviceUnsupported.With(why).Refusal(ft.RefusedMechanism)
	}
	return nil
}

// checkFitFor applies checkFit to the update of an existing replica. It accepts a replica that already has the guest's devices,
// because the update then takes nothing more from the guest.
func (j *Job) checkFitFor(ctx context.Context, r ft.Replica) error {
	unfitErr := j.checkFit()
	if unfitErr == nil {
		return nil
	}
	g, err := j.Peers.Guest(ctx, r.Host, j.Order.GuestUUID())
	if err != nil || !inSync(g) || g.Pair.Replication.Machine == j.Definition.Machine() { // A replica that is not in sync refuses the update anyway.
		return err
	}
	return unfitErr
}
