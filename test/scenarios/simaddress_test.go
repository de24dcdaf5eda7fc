package scenarios

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/host/address"
	"ftagent/internal/sim/addresssim"
	"ftagent/internal/sim/virtsim"
)

// watchAddresses gives every host an address hook, and reports a call of up that would take the address from the serving guest.
func (w *simWorld) watchAddresses(machines *virtsim.Cluster) {
	wrong := func(problem string) {
		w.qemus.Lock()
		defer w.qemus.Unlock()
		w.damage = errors.New(problem)
	}
	w.addresses = &addresssim.Network{Wrong: wrong, Begins: func(c address.Call) {
		serving := machines.Serving(c.UUID)
		if c.Action == ft.AddressUp && len(serving) > 0 && !slices.Contains(serving, c.Host) {
			wrong(fmt.Sprintf("%s calls up for %s, which serves on %v", c.Host, c.Guest, serving))
		}
	}}
}

func (w *simWorld) Address(uuid string) ([]ft.HostID, ft.HostID) { return w.addresses.Address(uuid) }

// simHooks are the address hooks of a host. An agent that was killed cannot call them.
type simHooks struct {
	*addresssim.Host
	host *simHost
}

func (h simHooks) Run(ctx context.Context, c address.Call) error {
	if h.host.dying.Load() {
		return net.ErrClosed
	}
	return h.Host.Run(ctx, c)
}
