package ft

import (
	"cmp"
	"slices"
	"time"
)

// ComplianceHistory records how well the pairs were protected over time. The leader updates it only while its information about
// all hosts is complete.
type ComplianceHistory struct {
	Samples []Sample       `json:"samples,omitempty"` // oldest first, one for each change
	Pairs   []PairExposure `json:"pairs,omitempty"`   // the exposure of each pair, sorted by name
	Groups  []PairExposure `json:"groups,omitempty"`  // the exposure of each group, sorted by name
}

// Sample is the compliance of the cluster from a given time until the next sample.
type Sample struct {
	At         time.Time  `json:"at"`         // when this state began, by the clock of the leader
	Compliance Compliance `json:"compliance"` // number of pairs by status, until the next sample
}

// PairChange tells the ledger that the status of a pair differs from the one in its compliance history.
type PairChange struct {
	Pair   string         `json:"pair"`
	Status PairCompliance `json:"status"`
	Reason string         `json:"reason,omitempty"`
	Gone   bool           `json:"gone,omitempty"` // the pair no longer exists
	// Primary is the host on which the primary of a replicated pair runs. It is empty if the primary has not been seen.
	Primary HostID `json:"primary,omitempty"`
	// Called is the name to use in the event about the new status. If it is empty, Pair is used.
	Called string `json:"called,omitempty"`
	// Mirrored is true if the event should use the terms for a mirrored guest: guest and replica.
	Mirrored bool `json:"mirrored,omitempty"`
	// Stopped is true if the status is unknown only because an administrator has shut the guest off.
	Stopped bool `json:"stopped,omitempty"`
}

// PairExposure is the time that a pair has spent in each status, counted up to Since. The pair has had its current status from
// Since on. Times are in whole seconds.
type PairExposure struct {
	Pair   string         `json:"pair"`   // the pair's name
	Status PairCompliance `json:"status"` // its current status
	Since  time.Time      `json:"since"`  // time up to which the seconds are counted
	// Seconds during which the primary and the secondary were in the same fault domain, or a rule was broken.
	NonCompliantS int64 `json:"non_compliant_s"`
	UnprotectedS  int64 `json:"unprotected_s"` // seconds without a secondary; in `ftctl history`, of running without protection or degraded
	UnknownS      int64 `json:"unknown_s"`     // seconds during which its status was unknown, or it was in conflict
	// The guest's current state in the record of outages: `protected`, `unprotected`, `stopped`, `down` or `unknown`. Omitted for
	// a group, and if the record does not have the guest.
	State    string `json:"state,omitempty"`
	DownS    int64  `json:"down_s,omitempty"`    // Seconds of outages. Omitted if zero.
	StoppedS int64  `json:"stopped_s,omitempty"` // Seconds of being shut off or paused on purpose. Omitted if zero.
	// Total time in milliseconds for which moves left a COLO pair unprotected. These periods are too short to be included in
	// the counts of seconds.
	MovesUnprotectedMS int64 `json:"moves_unprotected_ms,omitempty"`
	// Primary is the host on which the primary of a replicated pair was last seen. A new leader uses it until that host
	// reports.
	Primary HostID `json:"primary,omitempty"`
}

// At returns the exposure with the time from Since to now added to the counter of the current status.
func (x PairExposure) At(now time.Time) PairExposure {
	seconds := max(0, int64(now.Sub(x.Since)/time.Second)) // Never count backwards, although the clocks of two leaders may differ.
	switch x.Status {
	case PairNonCompliant:
		x.NonCompliantS += seconds
	case PairUnprotected:
		x.UnprotectedS += seconds
	case PairUnknown, PairConflict:
		x.UnknownS += seconds
	case PairCompliant:
	}
	x.Since = now
	return x
}

// Status returns a pair's recorded status, and whether the pair is in the record.
func (r ComplianceHistory) Status(pair string) (PairCompliance, bool) {
	x, ok := r.Of(pair)
	return x.Status, ok
}

// Of returns a pair's recorded exposure, and whether the pair is in the record.
func (r ComplianceHistory) Of(pair string) (PairExposure, bool) {
	i, ok := slices.BinarySearchFunc(r.Pairs, pair, func(x PairExposure, name string) int { return cmp.Compare(x.Pair, name) })
	if !ok {
		return PairExposure{Pair: pair, Status: PairUnknown}, false
	}
	return r.Pairs[i], true
}
