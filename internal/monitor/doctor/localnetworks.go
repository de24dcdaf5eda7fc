package doctor

import (
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/ft"
)

// checkLocalNetworks reports the protected guests that have no address hook although their network ends at their host. It omits
// those whose owner has stated that they have no clients.
func checkLocalNetworks(r *examination) (all []Finding) {
	if r.Status == nil {
		return nil
	}
	guestsOn := map[string][]string{}
	for i := range r.Status.Guests {
		g := &r.Status.Guests[i]
		for _, network := range g.LocalNetworks {
			guestsOn[network] = append(guestsOn[network], g.Name)
		}
	}
	for _, network := range slices.Sorted(maps.Keys(guestsOn)) {
		all = append(all, Finding{
			Code: "network", Severity: Warning, What: fmt.Sprintf("%s ends at the host, and these guests on it have no address hook: %s", network, listFew(guestsOn[network])),
			Why: "Clients cannot follow such a guest to another host. It is therefore degraded.",
			Do:  ft.SeeAddressHooks + "; if no client needs them, run ftctl protect GUEST --no-clients, or set protect.no_clients",
		})
	}
	return all
}

// checkOtherHooks names the libvirt hooks other than ftagent's own, because few of them expect replicas.
func checkOtherHooks(r *examination) (all []Finding) {
	hostsWith := map[string][]ft.HostID{}
	for _, c := range r.reports {
		for _, path := range c.OtherHooks {
			hostsWith[path] = append(hostsWith[path], c.Host)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(hostsWith)) {
		all = append(all, Finding{
			Code: "hook-other", Severity: Note, What: fmt.Sprintf("libvirt also runs the hook %s on %s", path, joinHosts(hostsWith[path])),
			Why: "libvirt calls it when a replica starts or stops, but not during a switchover. If it moves a guest's address, the wrong host gets the address.",
			Do:  `make the hook ignore replicas, or replace it with an address hook; see "Existing libvirt hooks" in man 7 ftagent`,
		})
	}
	return all
}
