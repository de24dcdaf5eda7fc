package notes

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

// An operator may move a guest whose network address stays behind, but is told beforehand.

const addressStays = "the address of %s will stay behind, because %s"

// Unreachable names the guests that their clients would lose in the moves of a command.
type Unreachable []string

// Ask returns a command's question, preceded by a sentence about the guests if there are any.
func (u Unreachable) Ask(question string) string {
	if len(u) == 0 {
		return question
	}
	return "Clients will lose " + phrase.SomeOf(u) + ". " + question
}

// AddressesThatStay warns of each guest whose address would stay behind at the end of its route, and returns these guests. It uses
// only Pair and To of a route. If To is empty, the destination is not chosen yet, and may be the host of any replica.
func AddressesThatStay(log operation.Log, s overview.Status, routes ...planner.Route) (guests Unreachable) {
	for _, route := range routes {
		g := operation.GuestOf(s, route.Pair)
		if route.To == g.Host {
			continue
		}
		address, destinations := g.Address(), []ft.HostID{route.To}
		if replicaHosts := address.Hosts[1:]; route.To == "" && len(replicaHosts) > 0 {
			destinations = replicaHosts
		}
		i := slices.IndexFunc(destinations, func(to ft.HostID) bool { return address.WhyItStaysBehind(to) != "" })
		switch {
		case i >= 0:
			log.Warn(addressStays, g.Name, address.WhyItStaysBehind(destinations[i]))
			guests = append(guests, g.Name)
		case route.To != "" && address.IsUnchecked(route.To):
			log.Note(g.Name, "its address hook has not been checked on "+string(route.To)+"; clients will lose the guest if the hook does not work there")
		}
	}
	return guests
}

// LostByMigrations returns the guests that some moves live-migrate away from their networks.
func LostByMigrations(hosts []overview.HostStatus, moves []ft.Move) (guests Unreachable) {
	for _, m := range moves {
		if len(networksLeft(hosts, m)) > 0 {
			guests = append(guests, m.Domain)
		}
	}
	return guests
}

// Migrations warns of the guests that LostByMigrations returns, and returns them too.
func Migrations(log operation.Log, hosts []overview.HostStatus, moves []ft.Move) Unreachable {
	for _, m := range moves {
		if networks := networksLeft(hosts, m); len(networks) > 0 {
			log.Warn(addressStays, m.Domain, ft.LocalNetworksText(networks))
		}
	}
	return LostByMigrations(hosts, moves)
}

// networksLeft returns the networks that a guest leaves behind in a move. It returns none for the move of a replica, and for a guest
// that is moved in order to be protected, because ftctl protect asks about its address.
func networksLeft(hosts []overview.HostStatus, m ft.Move) []string {
	i := slices.IndexFunc(hosts, func(h overview.HostStatus) bool { return h.Name == m.From })
	if i < 0 || m.Destination() == "" || m.ForProtection() {
		return nil
	}
	return hosts[i].LocalNetworks[m.Domain]
}

// RoutesOff returns a route without a destination for each protected guest that runs on one of the hosts.
func RoutesOff(s overview.Status, hosts []ft.HostID) (routes []planner.Route) {
	for _, p := range s.Pairs {
		if p.Mechanism.IsMirroredOrCOLO() && operation.IsOn(p.Primary, hosts) {
			routes = append(routes, planner.Route{Pair: p.Name})
		}
	}
	return routes
}

// AddressFollowsToReplicas reports whether a guest's address is known to follow it to the host of each of its replicas.
func AddressFollowsToReplicas(g *overview.GuestStatus) bool {
	address := g.Address()
	return !slices.ContainsFunc(address.Hosts[1:], func(to ft.HostID) bool {
		return address.WhyItStaysBehind(to) != "" || address.IsUnchecked(to)
	})
}
