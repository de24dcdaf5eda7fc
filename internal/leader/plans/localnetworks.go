package plans

import (
	"slices"

	"ftagent/internal/ft"
)

// Plans live-migrate the guests that have no replica: members of groups and of replicated pairs, and unprotected guests. No address
// hook is called for these, so clients lose such a guest if its network ends at its host. Commands warn of that, and the automatic
// mode moves the guest only off a host that an operator drains.

// withAddressesPinned returns a snapshot in which no plan migrates a guest whose address would stay behind, except off a draining host.
func (pl *Planner) withAddressesPinned(s ft.Snapshot) ft.Snapshot {
	draining := hostsWhere(s, isDraining)
	s.Pairs = slices.Clone(s.Pairs)
	for i := range s.Pairs {
		if p := &s.Pairs[i]; pl.secondaryMustKeepAddress(p, draining) {
			p.Pinned = true
		}
	}
	s.Groups = slices.Clone(s.Groups)
	for i := range s.Groups {
		members := slices.Clone(s.Groups[i].Members)
		for j, m := range members {
			if m.Pair == "" && pl.mustKeepAddress(m.Instance, draining) {
				members[j].Pinned = true
			}
		}
		s.Groups[i].Members = members
	}
	return s
}

// secondaryMustKeepAddress is mustKeepAddress for the secondary of a replicated pair, which is a running guest with its own address.
func (pl *Planner) secondaryMustKeepAddress(p *ft.Pair, draining map[ft.HostID]bool) bool {
	return !p.Mechanism.IsMirroredOrCOLO() && len(p.Secondaries) > 0 && pl.mustKeepAddress(p.Secondaries[0], draining)
}

// mustKeepAddress reports whether the automatic mode must not migrate a guest, because its address would stay behind.
func (pl *Planner) mustKeepAddress(instance ft.Instance, draining map[ft.HostID]bool) bool {
	host := pl.View.Host(instance.Host)
	if host == nil || draining[instance.Host] {
		return false
	}
	guest := host.Guest(instance.UUID)
	return guest != nil && len(guest.LocalNetworks) > 0
}
