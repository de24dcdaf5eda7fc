package summary

import (
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// hostChoices describes where a guest should run, and where it may run. p is nil for a guest that is in no pair.
func hostChoices(s *overview.Status, g *overview.GuestStatus, p *overview.PairStatus) []Detail {
	preferred := placeOf(s, g.PreferredHost)
	h := s.HostsByName()[g.PreferredHost]
	isExcluded := h != nil && !g.AllowedHosts.Permits(&h.Host)
	if isExcluded {
		preferred += ", which is not allowed"
	}
	allowed := strings.Join(g.AllowedHosts, ", ")
	if allowed != "" && p != nil && len(p.DisallowedHosts) > 0 {
		allowed += "; it must still move off " + text.List(p.DisallowedHosts)
	}
	if selector := g.AllowedHosts.Unmatched(knownHosts(s)); selector != "" {
		allowed += "; " + selector + " matches no host"
	}
	return []Detail{{"preferred host", preferred}, {"failback", failbackText(g, h)}, {"allowed hosts", allowed}}
}

// knownHosts returns the hosts of a status that are not forgotten.
func knownHosts(s *overview.Status) (hosts []ft.Host) {
	for i := range s.Hosts {
		h := &s.Hosts[i].Host
		if s.Controls == nil || !s.Controls.Forgot(h.Name) {
			hosts = append(hosts, *h)
		}
	}
	return hosts
}
