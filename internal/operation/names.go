package operation

import (
	"cmp"
	"context"
	"time"

	"ftagent/internal/ft"
)

// The status shows a guest's new name only after its host's next report. A request that names a guest is therefore checked with the
// host, so that it does not change another guest just after two have swapped their names.

// nameQueryTimeout limits the wait for the hosts. A host that counts as alive, but does not answer, delays no request for longer.
const nameQueryTimeout = 500 * time.Millisecond

// checkNames returns an error if one of the guests has been renamed.
func (j *job) checkNames(ctx context.Context, guests ...Guest) error {
	ctx, cancel := context.WithTimeout(ctx, nameQueryTimeout)
	defer cancel()
	errs := make([]error, len(guests))
	inParallel(len(guests), func(i int) {
		reported := GuestWithUUID(j.status, guests[i].UUID)
		if reported.Kind != ft.MechanismReplicated.String() { // A replicated pair has its own name.
			errs[i] = j.checkNameOn(ctx, reported.Host, guests[i])
		}
	})
	return cmp.Or(errs...)
}

// checkNameOn returns an error if a host has another name for a guest. It does not ask a host that is dead, suspected or reports a
// problem, because the guest's failover would wait for the answer.
func (j *job) checkNameOn(ctx context.Context, host ft.HostID, named Guest) error {
	h := j.status.HostsByName()[host]
	canAnswer := h != nil && whyUnhealthy(h) == ""
	if named.UUID == "" || !canAnswer {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, nameQueryTimeout)
	defer cancel()
	if g, err := j.service.ReadGuest(ctx, host, named.UUID); err == nil && g.Name != named.Name {
		return changedSince("%s has been renamed to %s", named.Name, g.Name)
	}
	return nil
}
