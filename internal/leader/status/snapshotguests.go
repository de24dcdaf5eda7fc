package status

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
)

// PublishFromPairs gives a status that was derived from a snapshot its list of guests. That list has only the protected guests,
// and at most a count of the others.
func PublishFromPairs(s *overview.Status) {
	s.CountInstances()
	Publish(s, time.Time{}, leader.State{}, &ft.View{})
	count := s.GuestCount
	count.Partial = reasons.SnapshotIsPartial.With().String()
	others := 0
	for i := range s.Hosts {
		if h := &s.Hosts[i]; h.Others != nil {
			others += *h.Others
		}
	}
	for i := range s.Guests {
		if g := &s.Guests[i]; g.Group != "" && g.State == overview.ServiceRunning {
			others-- // Members of a group are in no pair, so Others has counted them too.
		}
	}
	count.Unprotected += max(0, others)
	count.Guests += max(0, others)
}
