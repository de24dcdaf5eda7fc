package agent

import (
	"slices"

	"ftagent/internal/ft"
)

// upgraded reports whether this host, a peer and all voters mirror through the relay, as far as gossip knows. An empty peer is none.
func (a *Agent) upgraded(peer ft.HostID) bool {
	relays := map[ft.HostID]bool{"": true, a.Host: true}
	for _, h := range a.Gossip.Availabilities() {
		relays[h.Host] = relays[h.Host] || h.Relay
	}
	return relays[peer] && !slices.ContainsFunc(a.VoterHosts(), func(h ft.HostID) bool { return !relays[h] })
}
