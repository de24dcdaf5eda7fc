package loop

import (
	"maps"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// settling tracks changes in the set of live hosts. Planning waits for leader.SettleFor after each change. In a series of
// changes, only those within leader.SettleWithin of the first one count. Otherwise one host with a flapping link, or many hosts
// that answer late, would keep every guest from getting a new replica indefinitely.
type settling struct {
	alive                       map[ft.HostID]bool // alive is the last set of live hosts, or nil before the first call of observe.
	firstChangeAt, lastChangeAt time.Time          // These are the times of the first and last change in the latest series.
	lastLossAt                  time.Time          // lastLossAt is when a host last stopped being alive.
}

// observe records the current members, and returns the time of the last change that planning must wait for.
func (s *settling) observe(members []ft.Member, at time.Time) time.Time {
	alive := map[ft.HostID]bool{}
	for _, m := range members {
		if m.State == ft.StateAlive && !m.Left {
			alive[m.Host] = true
		}
	}
	for h := range s.alive {
		if !alive[h] {
			s.lastLossAt = at
		}
	}
	if s.alive == nil || !maps.Equal(alive, s.alive) {
		// The set has been stable for long enough, so a new series begins.
		if at.Sub(s.lastChangeAt) >= leader.SettleFor {
			s.firstChangeAt = at
		}
		s.alive = alive
		s.lastChangeAt = at
	}
	if end := s.firstChangeAt.Add(leader.SettleWithin); s.lastChangeAt.After(end) {
		return end
	}
	return s.lastChangeAt
}
