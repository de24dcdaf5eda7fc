package leader

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
)

// Braked is the state of the mass-failure brake, which holds back automatic moves and fencing after many hosts were lost at
// once. It is more likely that the network is partitioned, and that this leader sees only one side, than that so many hosts
// have failed. Each Step updates this state in trackLostHosts. The actions resume when the hosts return or an operator confirms
// their loss.
type Braked struct {
	Text  string // "3 of 12 hosts lost in 20s (rack fd3)"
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

// trackLostHosts records when each host became unreachable, and applies the mass-failure brake if too many did so at once without
// leaving the cluster. A new leader does not know when hosts were lost, so all hosts that are unreachable in its first Step
// count as lost together.
func (d *decision) trackLostHosts() {
	isFirstStep := d.state.LostSince == nil
	lost := map[ft.HostID]time.Time{}
	for _, h := range d.view.Hosts {
		if h.State == ft.StateAlive {
			continue
		}
		at, known := d.state.LostSince[h.Host]
		if !known && !(isFirstStep && d.wasFencedEarlier(h.Host)) {
			at = d.now
		}
		lost[h.Host] = at
	}
	d.state.LostSince = lost
	d.liftBrake()
	if brake := d.detectMassLoss(isFirstStep); brake != nil {
		// Keep the earlier hosts that are still lost. Otherwise the return of only the newly lost hosts would release the
		// mass-failure brake.
		if previous := d.state.Brake; previous != nil {
			brake.Hosts = append(brake.Hosts, slices.DeleteFunc(slices.Clone(previous.Hosts), func(h ft.HostID) bool { return d.isNoLongerLost(h) || slices.Contains(brake.Hosts, h) })...)
		}
		d.state.Brake = brake
	}
}

// wasFencedEarlier reports whether an earlier leader has fenced a host or begun to. That host was not part of a mass failure then, so it
// is not counted with the hosts that a new leader finds lost.
func (d *decision) wasFencedEarlier(h ft.HostID) bool {
	s := d.state.Ledger.Controls
	return s.Fence(h) != nil || s.SwitchOff(h) != nil
}

// liftBrake releases the mass-failure brake when each of its hosts is online again, has left the cluster or was forgotten by an
// operator, or when an operator has applied a plan since. A host that membership has merely dropped still counts as lost.
func (d *decision) liftBrake() {
	brake := d.state.Brake
	if brake == nil {
		return
	}
	if d.state.Ledger.Runs > brake.Runs && appliedByOperator(d.state.Ledger.Run) {
		d.state = d.state.Confirmed()
		return
	}
	if !slices.ContainsFunc(brake.Hosts, func(h ft.HostID) bool { return !d.isNoLongerLost(h) }) {
		d.state.Brake = nil
	}
}

// isNoLongerLost reports whether a lost host is online again or is not expected to return.
func (d *decision) isNoLongerLost(h ft.HostID) bool {
	if d.isForgotten(h) {
		return true
	}
	hv := d.view.Host(h)
	return hv != nil && (hv.State == ft.StateAlive || hv.Left)
}

// detectMassLoss returns the state of the mass-failure brake if too many hosts, or a whole fault domain, were lost within the
// configured time window. Otherwise it returns nil. A single host never counts as a mass failure, even if it is a fault domain
// of its own.
func (d *decision) detectMassLoss(isFirstStep bool) *Braked {
	window, level := d.state.Settings.Brake.window(), d.view.Snapshot.Policy.Separation
	var lost []ft.HostID
	var firstLostAt, lastLostAt time.Time
	hostCount := 0
	surviving := map[ft.Domain]int{} // hosts per domain that were not lost within the window
	gone := map[ft.Domain]int{}
	for i, h := range d.view.Hosts {
		if h.Left {
			continue
		}
		hostCount++
		domain := d.view.Snapshot.Hosts[i].Domain(level)
		at, isLost := d.state.LostSince[h.Host]
		if !isLost || at.IsZero() || d.now.Sub(at) > window {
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
	if float64(len(lost)) <= d.state.Settings.Brake.share()*float64(hostCount) && len(lostDomains) == 0 {
		return nil
	}
	when := fmt.Sprintf("lost in %v", max(time.Second, lastLostAt.Sub(firstLostAt).Round(time.Second)))
	if isFirstStep {
		when = "already down when this leader was elected"
	}
	text := fmt.Sprintf("%d of %d hosts %s", len(lost), hostCount, when)
	if len(lostDomains) > 0 {
		text += fmt.Sprintf(" (%v %s)", level, strings.Join(lostDomains, ", "))
	}
	return &Braked{Text: text, Hosts: lost, Last: lastLostAt, Runs: d.state.Ledger.Runs}
}

// whyBraked returns why the mass-failure brake keeps a running plan from starting moves, or an empty string. A running plan waits
// only until no further host has been lost for brake_within, because an operator has requested it and each move is checked
// again before it starts.
func (s State) whyBraked(now time.Time) string {
	brake, within := s.Brake, s.Settings.Brake.window()
	if brake == nil || now.Sub(brake.Last) >= within {
		return ""
	}
	return fmt.Sprintf("%s: moves resume after %v without another loss", brake.Text, within)
}

// Braking returns why the mass-failure brake keeps guests from getting new secondaries, and what ends the wait. It returns an
// empty string if they need not wait. If the leader always restores protection, the guests wait only as long as a running plan
// does.
func (s State) Braking(now time.Time) string {
	if s.Brake == nil || s.Settings.Reprotect.Always {
		return s.whyBraked(now)
	}
	return s.Brake.Text + "; run ftctl resume to confirm the loss"
}

// appliedByOperator reports whether an operator started a run, as opposed to the leader.
func appliedByOperator(run *ft.Run) bool {
	if run == nil {
		return false
	}
	return run.By != ft.AutoBy && !run.Replenishes() && run.Follows == ""
}
