package leader

import (
	"maps"
	"math"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// Braked is the state of the mass-failure brake, which holds back automatic moves and fencing after many hosts were lost at
// once. It is more likely that the network is partitioned, and that this leader sees only one side, than that so many hosts
// have failed. Each Step updates this state in TrackLostHosts. The actions resume when the hosts return or an operator confirms
// their loss.
type Braked struct {
	Text  ft.Reason // "3 of 12 hosts lost in 20s (rack fd3)"
	Hosts []ft.HostID
	Last  time.Time // when the last of these hosts was lost
	Runs  uint64    // the number of plans started until then; an operator who applies a later plan thereby confirms the loss
}

// Confirmed returns the state after an operator has confirmed that the unreachable hosts are really lost. The mass-failure
// brake is released until more hosts are lost.
func (s State) Confirmed() State {
	s.Brake, s.LostSince = nil, maps.Clone(s.LostSince)
	for h := range s.LostSince {
		s.LostSince[h] = time.Time{} // a zero time keeps the host from counting towards another mass failure
	}
	return s
}

// HostHealth says since when a host has been healthy without interruption.
type HostHealth struct {
	Since time.Time
	// Report is the version of a report from that period. Its epoch changes with each start of the host's agent.
	Report ft.ReportVersion
}

// SilenceOf returns how long this leader has had no report from a host. It counts only the time in which the leader has had a
// majority, because the host may have reported to another leader before. For a fenced host it returns the maximum duration.
func (s State) SilenceOf(now time.Time, v *ft.View, h ft.HostID) time.Duration {
	if s.MajoritySince.IsZero() {
		return 0
	}
	since := s.MajoritySince
	if hv := v.Host(h); hv != nil && hv.Off {
		return math.MaxInt64 // a fenced host runs no guests, so no wait is needed
	}
	// A zero ReportVersion means that the host has never reported to this leader.
	if hv := v.Host(h); hv != nil && hv.ReportVersion != (ft.ReportVersion{}) {
		if heard := now.Add(-hv.Age); heard.After(since) {
			since = heard
		}
	}
	return now.Sub(since)
}

// WhyBraked returns why the mass-failure brake keeps a running plan from starting moves, or no reason. A running plan waits
// only until no further host has been lost for brake_within, because an operator has requested it and each move is checked
// again before it starts.
func (s State) WhyBraked(now time.Time) ft.Reason {
	brake, within := s.Brake, s.Settings.Brake.Window()
	if brake == nil || now.Sub(brake.Last) >= within {
		return ft.Reason{}
	}
	return reasons.BrakeHoldsMoves.With(brake.Text, within)
}

// Braking returns why the mass-failure brake keeps guests from getting new secondaries, and what ends the wait. It returns no
// reason if they need not wait. If the leader always restores protection, the guests wait only as long as a running plan
// does.
func (s State) Braking(now time.Time) ft.Reason {
	if s.Brake == nil || s.Settings.Reprotect.Always {
		return s.WhyBraked(now)
	}
	return reasons.BrakeAwaitsOperator.With(s.Brake.Text)
}
