package activitylog

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/base/extent"
	"ftagent/internal/ft"
	"ftagent/internal/relay"
	"ftagent/internal/relay/activity"
)

// A guest's activity log lists the extents that must be resynced after a crash. A filter in QEMU, the guard, holds the first
// write to each block until the log covers it. Such a held write is called a miss. This file tunes the log in three ways:
//
//   - Renewing empties the log after a flush, which keeps a resync short.
//   - Disarming logs an extent in advance, so that writes to it are not held.
//   - Bypassing runs the guest without a log while the misses slow it down too much.

// SampleInterval is how often Policy.Next should be called with a new Sample.
const SampleInterval = time.Second

const (
	// A log is renewed when it covers fullBytes, but at most once per minRenewInterval. It is also renewed when it covers
	// staleBytes and is older than staleAfter. Renewals should be rare, because each one stalls the guest's writes for the
	// duration of a flush.
	fullBytes        = 4 << 30
	staleBytes       = 256 << 20
	staleAfter       = 5 * time.Minute
	minRenewInterval = 10 * time.Second

	// Ahead of a sequential writer, aheadFactor times the length of its last run of writes is disarmed, up to aheadBytesMax.
	aheadFactor   = 3
	aheadBytesMax = 2 << 30
	// disarmsMax limits the extents that are disarmed per disk and sample, because each one takes a libvirt call.
	disarmsMax = 32

	// allowedCost is the fraction of its speed that a guest may lose to its log. Time lost beyond that fraction accumulates as debt.
	// When the debt reaches debtMax, the log is bypassed.
	allowedCost = 0.1
	debtMax     = 3 * time.Second
	// A bypass ends when the guest's write rate has stayed below half of the rate that caused it for calmFor. It also ends after
	// retryAfter. If the load is unchanged, that retry costs the guest another debtMax.
	calmFor    = 30 * time.Second
	retryAfter = 10 * time.Minute
)

// Sample is the state of a guest's log and its write counters, as the relay reported them at one time.
type Sample struct {
	At       time.Time
	Status   activity.Status
	Usage    activity.Usage
	Counters relay.Counters
}

// Step is the action that a Policy chooses for a log.
type Step int

// The steps.
const (
	Keep   Step = iota + 1 // leave the log as it is
	Renew                  // start a log, or renew the existing one
	Bypass                 // run the guest without a log, because a log would slow it down too much
)

// Policy decides when to renew, disarm or bypass one guest's log, so that the log stays short and costs little. It does no I/O.
// Its decisions affect only performance: none of them can make a log incorrect.
type Policy struct {
	last      Sample           // the most recent sample
	renewedAt time.Time        // when the log was last renewed
	disarmed  activity.Extents // what has been disarmed since the last renewal
	debt      time.Duration    // the time that the guest has lost to the log beyond allowedCost
	// stalled is how long disarming has taken since the last sample. overspent is the accumulated time that disarming has taken
	// beyond its share of allowedCost.
	stalled, overspent time.Duration

	bypassedSince time.Time // when the bypass began, or zero if the log is not bypassed
	busyRate      float64   // the guest's writes per second when the bypass began
	busyAt        time.Time // when the write rate was last at least half of busyRate
}

// Next records a sample and returns the step that is due. With ft.LogAlways it never returns Bypass.
func (p *Policy) Next(mode ft.LogMode, s Sample) Step {
	p.account(s)
	if mode == ft.LogAlways || s.At.Sub(p.busyAt) >= calmFor || s.At.Sub(p.bypassedSince) >= retryAfter {
		p.bypassedSince = time.Time{}
	}
	age := s.At.Sub(p.renewedAt)
	switch {
	case !p.bypassedSince.IsZero():
		return Bypass
	case s.Status.State != activity.Complete:
		return Renew
	case s.Status.Bytes >= fullBytes && age >= minRenewInterval:
		return Renew
	case s.Status.Bytes >= staleBytes && age >= staleAfter:
		return Renew
	}
	return Keep
}

// account adds the cost of the log since the last sample to the debt, and starts a bypass if the debt reaches debtMax.
//
// A miss (a write that the guard has held) waits for the log's disk, and for a read that is assumed to take as long as an
// average write. The cost is that waiting time as a fraction of the total time of all writes, or of the elapsed time if the
// guest rarely writes. Time spent on disarming counts in full, because it may stall all of the guest's disks.
func (p *Policy) account(s Sample) {
	last := p.last
	stalled := p.stalled
	p.last = s
	p.stalled = 0
	elapsed := s.At.Sub(last.At)
	relayRestarted := s.Counters.Writes < last.Counters.Writes
	if last.At.IsZero() || elapsed <= 0 || relayRestarted {
		return
	}
	writes := s.Counters.Writes - last.Counters.Writes
	writing := s.Counters.Latency - last.Counters.Latency
	lost := s.Usage.Waited + writing/time.Duration(max(writes, 1))*time.Duration(s.Usage.Misses)
	cost := float64(lost) / float64(max(elapsed, lost+writing))
	p.debt = max(0, p.debt+stalled+time.Duration((cost-allowedCost)*float64(elapsed)))
	p.overspent = max(0, p.overspent+min(stalled, debtMax)-time.Duration(allowedCost*float64(elapsed)))
	rate := float64(writes) / elapsed.Seconds()
	if p.debt >= debtMax {
		p.debt = 0
		p.bypassedSince = s.At
		p.busyRate = rate
	}
	if rate >= p.busyRate/2 {
		p.busyAt = s.At
	}
}

// Renewed records that all disks have new guards, which are fully armed. The extents that the guest wrote in the last sample
// become candidates for disarming again.
func (p *Policy) Renewed() {
	p.renewedAt = p.last.At
	p.disarmed = nil
	p.last.Usage.Warm = p.last.Usage.Written
}

// PutOff records that a renewal was not possible. The next one is due as if this one had taken place.
func (p *Policy) PutOff() { p.renewedAt = p.last.At }

// ToDisarm returns the extents that are worth disarming: those that have had a second miss, and those ahead of a sequential
// writer. It returns nil while disarming has used more than its share of the time.
func (p *Policy) ToDisarm() activity.Extents {
	if p.overspent >= disarmBudget {
		return nil
	}
	all := activity.Extents{}
	for disk, image := range p.last.Status.Images {
		var ahead extent.Set
		for _, run := range p.last.Usage.Written[disk] {
			if run.Length > activity.ExtentBytes {
				ahead = ahead.Append(run.End(), min(run.End()+min(aheadFactor*run.Length, aheadBytesMax), image.Bytes))
			}
		}
		parts := ahead.Without(p.disarmed[disk]).Union(p.last.Usage.Warm[disk])
		slices.SortStableFunc(parts, func(a, b extent.Extent) int { return cmp.Compare(b.Length, a.Length) })
		all.Add(disk, parts[:min(len(parts), disarmsMax)]...)
	}
	return all
}

// Disarmed records the result of Tracker.Disarm, so that the same extents are not disarmed again and the time counts as a cost
// of the log.
func (p *Policy) Disarmed(done Disarming) {
	p.stalled += done.Took
	if p.disarmed == nil {
		p.disarmed = activity.Extents{}
	}
	for disk, set := range done.Parts {
		p.disarmed.Add(disk, set...)
	}
}
