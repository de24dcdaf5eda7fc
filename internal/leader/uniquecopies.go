package leader

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// A stale copy may be the only one with some of its guest's writes, for example after ftctl failover --outdated. Such a "unique"
// copy is removed only by an ftctl discard that names it. libvirt allows one domain of a guest on each host, so the guest gets its
// replicas on other hosts until then.

// mayBeUnique reports whether a stale copy may hold flushed writes that its guest is missing. A copy from which the guest has run
// counts unless the ledger knows that the guest left it without a loss.
func (s reportedInstance) mayBeUnique(l *ledger.Ledger) bool {
	uuid, generation := s.guest.UUID, s.generation()
	switch metadata := s.metadata(); {
	case s.holdsNoData():
		return false
	case l.WasRetired(uuid, generation):
		return true
	case len(metadata.Shared) > 0 && metadata.Copied() == 0: // It has no images of its own.
		return false
	case l.WasPassedOver(uuid, s.guest.Pair.Name, generation):
		return true
	case !s.guest.Pair.WasPrimary(), metadata.LocalDiskFailure != "": // The guest has written nothing to this copy alone.
		return false
	}
	return s.wasChangedAlone() || !l.WasLeftLossless(uuid, s.host.Host, generation)
}

// wasChangedAlone reports whether the host of a copy has seen it run, or its images change, without a replica.
func (s reportedInstance) wasChangedAlone() bool {
	wasModified := s.guest.ImageCheck != nil && s.guest.ImageCheck.Finding == ft.ImageModified
	return s.guest.RanAlone || wasModified
}

// hasChangesLeftBehind reports whether a failover has left changes on an old primary that no operator has agreed to give up, such
// as a repair after a crash.
func (s reportedInstance) hasChangesLeftBehind(l *ledger.Ledger) bool {
	if s.storedState() != ft.FormerPrimary || s.guest.State.Active() {
		return false
	}
	return s.wasChangedAlone() && s.mayBeUnique(l) && l.WasLeftLossless(s.guest.UUID, s.host.Host, s.generation())
}

// uniqueCopies returns the value for ft.View.UniqueCopies. Each copy is described as a namesake, because plans avoid the hosts of those.
func (c *ownerships) uniqueCopies() (all map[string][]ft.Namesake) {
	for _, s := range c.staleCopies() {
		if !s.mayBeUnique(c.ledger) {
			continue
		}
		if all == nil {
			all = map[string][]ft.Namesake{}
		}
		all[s.guest.UUID] = append(all[s.guest.UUID], ft.Namesake{
			Host:   s.host.Host,
			Why:    "has an old copy that may hold unique writes and must be discarded first",
			Remedy: "copy what you need from it, and then run " + discardCommand(s),
		})
	}
	return all
}

// CheckNoUniqueCopy returns an error if a replica of a guest on a host would overwrite a unique copy.
func CheckNoUniqueCopy(v *ft.View, uuid string, host ft.HostID) error {
	for _, unique := range v.UniqueCopies[uuid] {
		if unique.Host == host {
			return fmt.Errorf("the old copy on %s may hold unique writes; %s", host, unique.Remedy)
		}
	}
	return nil
}

// spareUniqueCopies keeps a pair from getting a replica on the hosts of its unique copies, and from waiting for these hosts.
func spareUniqueCopies(p *ft.Pair, unique []ft.Namesake) {
	for _, n := range unique {
		p.Namesakes = append(p.Namesakes, n)
		removeFormers(p, func(host ft.HostID) bool { return host == n.Host })
	}
}

// removeFormers removes the hosts whose old images cannot be reused from a pair's former hosts.
func removeFormers(p *ft.Pair, isUseless func(ft.HostID) bool) {
	formers := slices.DeleteFunc(p.Formers(), isUseless)
	p.Former, p.OtherFormers = "", nil
	if len(formers) > 0 {
		p.Former, p.OtherFormers = formers[0], append(p.OtherFormers, formers[1:]...)
	}
}
