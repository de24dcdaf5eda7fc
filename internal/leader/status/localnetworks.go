package status

import "ftagent/internal/leader/reported"

// recordLocalNetworks sets overview.HostStatus.LocalNetworks.
func (b *publisher) recordLocalNetworks() {
	for domain := range reported.AllDomains(b.cluster.View) {
		host := b.hosts[domain.Host.Host]
		if host == nil || reported.IsMirroredOrCOLO(domain.Guest) || len(domain.Guest.LocalNetworks) == 0 {
			continue
		}
		if host.LocalNetworks == nil {
			host.LocalNetworks = map[string][]string{}
		}
		host.LocalNetworks[domain.Guest.Name] = domain.Guest.LocalNetworks
	}
}
