package hostloss

import (
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/round"
)

// Tracker follows which hosts are lost, and applies the mass-failure brake.
type Tracker struct {
	*round.Round
}

// NewTracker returns a Tracker for one Step.
func NewTracker(r *round.Round) *Tracker {
	return &Tracker{Round: r}
}

// TrackLostHosts records when each host became unreachable, and applies the mass-failure brake if too many did so at once without
// leaving the cluster. A new leader does not know when hosts were lost, so all hosts that are unreachable in its first Step
// count as lost together.
func (t *Tracker) TrackLostHosts() {
	isFirstStep := t.State.LostSince == nil
	lost := map[ft.HostID]time.Time{}
	for _, h := range t.View.Hosts {
		if h.State == ft.StateAlive {
			continue
		}
		at, known := t.State.LostSince[h.Host]
		if !known && !(isFirstStep && t.wasFencedEarlier(h.Host)) {
			at = t.Now
		}
		lost[h.Host] = at
	}
	t.State.LostSince = lost
	t.liftBrake()
	if brake := t.detectMassLoss(isFirstStep); brake != nil {
		// Keep the earlier hosts that are still lost. Otherwise the return of only the newly lost hosts would release the
		// mass-failure brake.
		if previous := t.State.Brake; previous != nil {
			brake.Hosts = append(brake.Hosts, slices.DeleteFunc(slices.Clone(previous.Hosts), func(h ft.HostID) bool { return t.isNoLongerLost(h) || slices.Contains(brake.Hosts, h) })...)
		}
		t.State.Brake = brake
	}
}

// wasFencedEarlier reports whether an earlier leader has fenced a host or begun to. That host was not part of a mass failure then, so it
// is not counted with the hosts that a new leader finds lost.
func (t *Tracker) wasFencedEarlier(h ft.HostID) bool {
	s := t.State.Ledger.Controls
	return s.Fence(h) != nil || s.SwitchOff(h) != nil
}

// liftBrake releases the mass-failure brake when each of its hosts is online again, has left the cluster or was forgotten by an
// operator, or when an operator has applied a plan since. A host that membership has merely dropped still counts as lost.
func (t *Tracker) liftBrake() {
	brake := t.State.Brake
	if brake == nil {
		return
	}
	if t.State.Ledger.Runs > brake.Runs && appliedByOperator(t.State.Ledger.Run) {
		t.State = t.State.Confirmed()
		return
	}
	if !slices.ContainsFunc(brake.Hosts, func(h ft.HostID) bool { return !t.isNoLongerLost(h) }) {
		t.State.Brake = nil
	}
}

// isNoLongerLost reports whether a lost host is online again or is not expected to return.
func (t *Tracker) isNoLongerLost(h ft.HostID) bool {
	if t.IsForgotten(h) {
		return true
	}
	hv := t.View.Host(h)
	return hv != nil && (hv.State == ft.StateAlive || hv.Left)
}

// detectMassLoss returns the state of the mass-failure brake if too many hosts, or a whole fault domain, were lost within the
// configured time window. Otherwise it returns nil. A single host never counts as a mass failure, even if it is a fault domain
// of its own.
func (t *Tracker) detectMassLoss(isFirstStep bool) *leader.Braked {
	window, level := t.State.Settings.Brake.Window(), t.View.Snapshot.Policy.Separation
	var lost []ft.HostID
	var firstLostAt, lastLostAt time.Time
	hostCount := 0
	surviving := map[ft.Domain]int{} // hosts per domain that were not lost within the window
	gone := map[ft.Domain]int{}
	for i, h := range t.View.Hosts {
		if h.Left {
			continue
		}
		hostCount++
		domain := t.View.Snapshot.Hosts[i].Domain(level)
		at, isLost := t.State.LostSince[h.Host]
		if !isLost || at.IsZero() || t.Now.Sub(at) > window {
			surviving[domain]++
			continue
		}
		gone[domain]++
		lost = append(lost, h.Host)
		if firstLostAt.IsZero() || at.Before(firstLostAt) {
			firstLostAt = at
		}
		if at.After(lastLostAt) {
			lastLostAt = at
		}
	}
	if len(lost) < 2 {
		return nil
	}
	var lostDomains []string
	for _, domain := range slices.Sorted(maps.Keys(gone)) {
		if domain != "" && surviving[domain] == 0 && len(surviving)+len(gone) > 1 {
			lostDomains = append(lostDomains, string(domain))
		}
	}
	if float64(len(lost)) <= t.State.Settings.Brake.ShareOrDefault()*float64(hostCount) && len(lostDomains) == 0 {
		return nil
	}
	why := reasons.ManyHostsLost.With(len(lost), hostCount, max(time.Second, lastLostAt.Sub(firstLostAt).Round(time.Second)))
	if isFirstStep {
		why = reasons.ManyHostsAlreadyDown.With(len(lost), hostCount)
	}
	if len(lostDomains) > 0 {
		why = reasons.WholeDomainsLost.With(why, level, strings.Join(lostDomains, ", "))
	}
	return &leader.Braked{Text: why, Hosts: lost, Last: lastLostAt, Runs: t.State.Ledger.Runs}
}

// appliedByOperator reports whether an operator started a run, as opposed to the leader.
func appliedByOperator(run *ft.Run) bool {
	if run == nil {
		return false
	}
	return run.By != ft.AutoBy && !run.Replenishes() && run.Follows == ""
}

// RecordReturnedHosts records the return of each host that was fenced or declared gone for good.
func (t *Tracker) RecordReturnedHosts() {
	for _, f := range t.State.Ledger.Controls.Fenced {
		hv := t.View.Host(ft.HostID(f.Target))
		if hv == nil || !hv.ReportVersion.Newer(f.Seen) {
			continue
		}
		e := ledger.Entry{Kind: ledger.EntryHostBack, Target: f.Target}
		if hv.ReportVersion.Epoch == f.Seen.Epoch { // the epoch changes with each start of the agent
			e.Detail = reasons.WrongMachineFenced.With().String()
		}
		t.Propose(e)
	}
	for _, f := range t.State.Ledger.Controls.Forgotten {
		if hv := t.View.Host(ft.HostID(f.Target)); hv != nil && hv.State != ft.StateDead {
			t.Propose(ledger.Entry{Kind: ledger.EntryHostBack, Target: f.Target})
		}
	}
}
