package ft

import "slices"

// This file has the methods of Pair, the planner's description of a protected guest, that concern its secondaries. The replicas
// of a mirrored guest that has several are called its set.

// Wanted returns the desired number of secondaries of the pair.
func (p *Pair) Wanted() int { return max(1, p.Replicas) }

// HasSet reports whether the guest has, or should have, more than one replica.
func (p *Pair) HasSet() bool { return p.Replicas > 1 || len(p.Secondaries) > 1 }

// HasSecondaryOn reports whether any secondary of the pair is on host h.
func (p *Pair) HasSecondaryOn(h HostID) bool {
	return slices.ContainsFunc(p.Secondaries, func(o Instance) bool { return o.Host == h })
}

// SecondariesNotOn returns a new list of the pair's secondaries that are on none of the given hosts.
func (p *Pair) SecondariesNotOn(hosts ...HostID) []Instance {
	return slices.DeleteFunc(slices.Clone(p.Secondaries), func(o Instance) bool { return slices.Contains(hosts, o.Host) })
}

// FirstSecondary returns the first of the pair's secondaries, which is the one that the planner's searches move. It returns nil
// if the pair has none, or if the planner is adding one.
func (p *Pair) FirstSecondary() *Instance {
	if p.Adding {
		return nil
	}
	return firstOf(p.Secondaries)
}

// FixedSecondaries returns the secondaries that the planner's searches leave where they are: all except FirstSecondary.
func (p *Pair) FixedSecondaries() []Instance {
	if p.FirstSecondary() == nil {
		return p.Secondaries
	}
	return p.Secondaries[1:]
}

// SetFirstSecondary replaces the pair's FirstSecondary, or adds one if there is none.
func (p *Pair) SetFirstSecondary(instance Instance) {
	p.Secondaries = append([]Instance{instance}, p.FixedSecondaries()...)
	p.Adding = false
}

// firstOf returns a pointer to the first element of a list, or nil if the list is empty.
func firstOf[T any](list []T) *T {
	if len(list) == 0 {
		return nil
	}
	return &list[0]
}

// Formers returns a new slice of the hosts that may have old images of a guest that is missing a replica. The first is Former.
func (p *Pair) Formers() []HostID {
	if p.Former == "" {
		return slices.Clone(p.OtherFormers)
	}
	return append([]HostID{p.Former}, p.OtherFormers...)
}

// Allows reports whether a move may put a secondary on its destination. No host may get two copies of the guest, and at least
// one secondary must be in a different fault domain than the guest, unless more replicas will follow. The function isApart
// reports whether a host is alive and in a different fault domain than the guest.
func (p *Pair) Allows(m Move, isApart func(HostID) bool) bool {
	if !p.HasSet() {
		return isApart(m.To)
	}
	if p.Primary == nil || p.Primary.Host == m.To || p.HasSecondaryOn(m.To) {
		return false
	}
	moreWillFollow := m.From == "" && len(p.Secondaries)+1 < p.Wanted()
	if isApart(m.To) || moreWillFollow {
		return true
	}
	return slices.ContainsFunc(p.Secondaries, func(o Instance) bool { return o.Host != m.From && isApart(o.Host) })
}

// validateSet checks the number of replicas, and that no additional replica shares a host with another copy of the guest.
func (p *Pair) validateSet() error {
	switch {
	case p.Replicas < 0 || p.Replicas > MaxReplicas:
		return SnapshotErrorf("replicas", "%d: want 1 to %d", p.Replicas, MaxReplicas)
	case p.HasSet() && !p.Mechanism.Has(DiskReplica):
		return SnapshotErrorf("mechanism", "%v, but only a mirrored guest can have several replicas", p.Mechanism)
	}
	for i := 1; i < len(p.Secondaries); i++ {
		host := p.Secondaries[i].Host
		sameHost := func(other Instance) bool { return other.Host == host }
		onPrimaryHost := p.Primary != nil && sameHost(*p.Primary)
		if onPrimaryHost || slices.ContainsFunc(p.Secondaries[:i], sameHost) {
			return SnapshotErrorf(secondaryPath(i)+".host", "%q already has a copy of the guest", host)
		}
	}
	return nil
}

// Namesake is a libvirt domain that has the name of a protected guest but must not become its replica. It is either a different
// guest, or a stale copy that may hold unique writes.
type Namesake struct {
	Host HostID `json:"host"` // the host that has the domain
	// Why describes the domain, as text that can follow the host's name. It is omitted for a different guest.
	Why    string `json:"why,omitempty"`
	Remedy string `json:"remedy"` // how to free the name on that host
}

// NamesakeOn returns the pair's namesake on a host, or nil.
func (p *Pair) NamesakeOn(host HostID) *Namesake {
	for i := range p.Namesakes {
		if p.Namesakes[i].Host == host {
			return &p.Namesakes[i]
		}
	}
	return nil
}
