package protect

import (
	"cmp"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/operation"
)

// reportTimeout limits the wait until the status shows that a protection has begun or ended. It is short, because a request may be
// waiting for its response.
const reportTimeout = 5 * time.Second

// finder finds a guest whose protection may only just have begun or ended in the ledger.
type finder struct {
	differsSince time.Time // differsSince is zero while the status agrees with the ledger.
}

// find is State.Find, but has the plan repeated until the status agrees with the ledger. Otherwise an unprotect that directly follows a
// protect would find nothing to do, and leave the guest protected.
func (f *finder) find(s *operation.State, g operation.Guest) (overview.GuestStatus, *overview.PairStatus, error) {
	found, p, err := s.Find(g)
	showsProtection := p != nil && p.Protection != nil
	if err != nil || s.WantsProtection == nil || showsProtection == s.WantsProtection(found.UUID) {
		f.differsSince = time.Time{}
		return found, p, err
	}
	f.differsSince = cmp.Or(f.differsSince, time.Now())
	unreported := &ft.Fault{Code: ft.FaultUnavailable, Text: "the host of " + g.Name + " has not reported its protection yet", Hint: "try again", NotApplied: true}
	switch {
	case time.Since(f.differsSince) < reportTimeout:
		return found, p, operation.Again(unreported, operation.NoLimit)
	case p == nil:
		return found, nil, unreported
	}
	return found, p, nil
}
