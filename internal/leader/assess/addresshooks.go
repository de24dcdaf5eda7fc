package assess

import (
	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// AddressOf returns the facts about the address of a pair's guest.
func (c *Cluster) AddressOf(pair string) ft.GuestAddress {
	a := c.Assess(pair)
	return a.Address(a.Primary())
}

// Address returns what is known about the address of a mirrored guest or a COLO pair. domain is as in CurrentInstances.
func (a *Assessment) Address(domain reported.Instance) ft.GuestAddress {
	address := ft.GuestAddress{NoClients: HasNoClients(a.record.Hosts, *domain.Guest), LocalNetworks: domain.Guest.LocalNetworks}
	for _, instance := range a.CurrentInstances(domain) {
		address.Hosts = append(address.Hosts, instance.Host.Host)
		if hook := instance.Guest.AddressHook; hook != nil {
			address.Hooks = append(address.Hooks, *hook)
		}
	}
	return address
}

// CurrentInstances returns domain, which is the instance that runs the guest or should run it, and the guest's replicas that are not
// outdated, as far as hosts have reported them.
func (a *Assessment) CurrentInstances(domain reported.Instance) (all []reported.Instance) {
	if domain.IsReported() && reported.IsMirroredOrCOLO(domain.Guest) {
		all = append(all, domain)
	}
	for _, r := range a.replicas {
		if reported.IsMirroredOrCOLO(r.Guest) && !r.State.Outdated() {
			all = append(all, r.Instance)
		}
	}
	return all
}

// HasNoClients reports whether the owner has stated that no client needs the address of a guest, either for the guest or for all
// of its networks. primary is the guest as its host reports it.
func HasNoClients(hosts ft.GuestHosts, primary ft.Guest) bool {
	return hosts.NoClients || primary.NoClients
}
