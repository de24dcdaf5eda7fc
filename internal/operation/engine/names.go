package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
)

// The status shows a guest's new name only after its host's next report. A request that names a guest is therefore checked with the
// host, so that it does not change another guest just after two have swapped their names.

// nameQueryTimeout limits the wait for the hosts. A host that counts as alive, but does not answer, delays no request for longer.
const nameQueryTimeout = 500 * time.Millisecond

// copyNamer is a goal for which the operator may have typed the name of a stale copy. The host is empty otherwise.
type copyNamer interface {
	NamedCopy() (operation.Guest, ft.HostID)
}

// checkNames returns an error if a guest or a stale copy whose name the operator has typed has been renamed.
func (s *Service) checkNames(ctx context.Context, status overview.Status, goal operation.Goal) error {
	asking, cancel := context.WithTimeout(ctx, nameQueryTimeout)
	defer cancel()
	if namer, namesCopies := goal.(copyNamer); namesCopies {
		named, host := namer.NamedCopy()
		return s.checkNameOn(asking, status, host, named)
	}
	guests := namedGuests(goal)
	isMissing := func(g operation.Guest) bool {
		return g.UUID != "" && operation.GuestWithUUID(status, g.UUID).UUID == ""
	}
	if slices.ContainsFunc(guests, isMissing) { // The status has only the claimed guests.
		if wider, err := s.leader.StatusOf(ctx, (&operation.Scope{Guests: guests}).Claims()); err == nil {
			status = wider
		}
	}
	errs := make([]error, len(guests))
	operation.InParallel(len(guests), func(i int) {
		reported := operation.GuestWithUUID(status, guests[i].UUID)
		if reported.Kind != ft.MechanismReplicated.String() { // A replicated pair has its own name.
			errs[i] = s.checkNameOn(asking, status, reported.Host, guests[i])
		}
	})
	return cmp.Or(errs...)
}

// checkNameOn returns an error if a host has another name for a guest. It does not ask a host that is dead, suspected or reports a
// problem, because the guest's failover would wait for the answer.
func (s *Service) checkNameOn(ctx context.Context, status overview.Status, host ft.HostID, named operation.Guest) error {
	h := status.HostsByName()[host]
	canAnswer := h != nil && operation.WhyUnhealthy(h) == ""
	if named.UUID == "" || !canAnswer {
		return nil
	}
	if g, err := s.ReadGuest(ctx, host, named.UUID); err == nil && g.Name != named.Name {
		return operation.ChangedSince("%s has been renamed to %s", named.Name, g.Name)
	}
	return nil
}

// namedGuests returns the guests whose names the operator has typed.
func namedGuests(goal operation.Goal) []operation.Guest {
	if g, namesOne := goal.(interface{ NamedGuest() operation.Guest }); namesOne && g.NamedGuest().UUID != "" { // It need not be claimed.
		return []operation.Guest{g.NamedGuest()}
	}
	if scope := goal.Claimed(); scope.Named {
		return scope.Guests
	}
	return nil
}
