package scenarios

import (
	"slices"

	"ftagent/internal/ft"
)

// AddressWorld is a World in which every host has an address hook.
type AddressWorld interface {
	// Address returns the hosts that have a route to a guest, and the host whose call of up has finished last.
	Address(uuid string) (routed []ft.HostID, public ft.HostID)
}

// checkAddress checks that no host other than its own has the address of a running guest. If required is true, its own host must
// have the address. A guest that has never been protected on its host gets none.
func (p *player) checkAddress(g *guest, host ft.HostID, required bool) error {
	world, hasHooks := p.world.(AddressWorld)
	if !hasHooks {
		return nil
	}
	routed, public := world.Address(g.uuid)
	if len(routed) == 0 && !required {
		return nil
	}
	if !slices.Equal(routed, []ft.HostID{host}) || public != host {
		return found(Addresses, "%s runs on %s, but %v have a route to it, and %q has its public address", g.name, host, routed, public)
	}
	return nil
}
