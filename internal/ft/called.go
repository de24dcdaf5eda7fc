package ft

import "cmp"

// A protected guest has two names. Its pair name is the key in the cluster state, and its libvirt name is the one that
// operators know. They differ if the guest was renamed, or if its name has characters that a pair name cannot have. The methods
// named Called return the name to display.

// DisplayName returns the name that all messages use for a pair. oneGuest is true for a mirrored or COLO guest, which is shown
// under the first non-empty entry of libvirtNames. A replicated pair consists of two guests, and is shown under the pair name
// that an operator chose. JSON keys, logs and requests always use the pair name.
func DisplayName(pair string, oneGuest bool, libvirtNames ...string) string {
	if oneGuest {
		return cmp.Or(cmp.Or(libvirtNames...), pair)
	}
	return pair
}

// Called returns the name that messages use for the pair: the libvirt name of a mirrored or COLO guest, and otherwise the pair
// name.
func (p *Pair) Called() string {
	return DisplayName(p.Name, p.Mechanism.IsMirroredOrCOLO(), cmp.Or(p.Primary, &Instance{}).Domain, p.Defined, cmp.Or(p.FirstSecondary(), &Instance{}).Domain)
}

// Called returns the name that messages use for the pair that is failed over. See Pair.Called.
func (f Failover) Called() string { return DisplayName(f.Pair, !f.Replicated, f.Domain) }

// Called returns the name that messages use for the guest's pair. The guest must be in a pair.
func (g *Guest) Called() string {
	return DisplayName(g.Pair.Name, g.Pair.Mechanism.IsMirroredOrCOLO(), g.Name)
}

// Called returns the name that messages use for the named pair. It returns its argument if the snapshot has no such pair.
func (s *Snapshot) Called(pair string) string {
	return cmp.Or(PairByName(s.Pairs, pair), &Pair{Name: pair}).Called()
}
