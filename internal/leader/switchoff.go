package leader

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

// This file fences lost hosts automatically, which means powering them off through a fence device such as IPMI. Once a host is
// off, its guests have certainly stopped and can be failed over. "Switch off" and "fence" mean the same here. Each attempt is
// committed to the ledger (the replicated cluster state) before it starts, so that the next leader continues it. Several limits
// keep a network partition from making the leader power off healthy hosts.

const (
	// switchOffTimeout is how long a failover waits for the first attempt to fence the primary's host, in addition to the usual
	// wait. The failover then proceeds as if there were no fence device, and relies on a live agent having paused its guests.
	switchOffTimeout = 40 * time.Second
	// namesInMessageMax is the maximum number of pairs to name in the reason.
	namesInMessageMax = 3
)

// SwitchOff is the action that powers a host off through its fence devices. The attempt is already committed to the ledger.
type SwitchOff struct {
	Host    ft.HostID
	Attempt int
}

// fenceAttempt is an attempt to fence a host, with the time at which this leader learned that the attempt had started or failed.
type fenceAttempt struct {
	attempt int
	since   time.Time
}

// orNew returns a if it describes the given attempt. Otherwise it returns a new record that starts now.
func (a fenceAttempt) orNew(attempt int, now time.Time) fenceAttempt {
	if a.attempt == attempt {
		return a
	}
	return fenceAttempt{attempt, now}
}

// fenceLostHosts fences lost hosts whose guests could be failed over once they have certainly stopped. One Step commits an attempt,
// so that the next leader knows of it, and each later Step requests the attempt while it is open. The agent starts new
// attempts, and aborts those that Step has stopped requesting.
func (d *decision) fenceLostHosts() {
	running, failed := d.state.SwitchingOff, d.state.TriedOff
	d.state.SwitchingOff, d.state.TriedOff = map[ft.HostID]fenceAttempt{}, map[ft.HostID]fenceAttempt{}
	for _, switchOff := range d.state.Ledger.Controls.SwitchOffs {
		h := ft.HostID(switchOff.Target)
		d.continueSwitchOff(switchOff, running[h].orNew(switchOff.Attempt, d.now), failed[h].orNew(switchOff.Attempt, d.now))
	}
	if !d.maySwitchOff() {
		return
	}
	for _, h := range d.hostsWorthFencing(d.state.Settings.Failover.HasFence) {
		if d.state.Ledger.Controls.SwitchOff(h.host) == nil && d.silentForLong(h.host) && !d.tooManyOff() {
			d.beginSwitchOff(h.host, 1, fmt.Sprintf("it is lost, and %s could continue elsewhere", joinFirst(slices.Concat(h.guests, h.standbys), namesInMessageMax)))
		}
	}
}

// continueSwitchOff advances a committed attempt to fence a host. It aborts the attempt if the host is not lost any more, keeps
// requesting a running attempt, and retries a failed one after a backoff.
func (d *decision) continueSwitchOff(switchOff ft.SwitchOff, running, failed fenceAttempt) {
	h := ft.HostID(switchOff.Target)
	if !switchOff.Running {
		d.state.TriedOff[h] = failed // a new leader waits for the full delay
	}
	why := d.whyAbortFencing(h)
	switch {
	case why != "":
		d.propose(ledger.Entry{Kind: ledger.EntryFenceResult, Target: switchOff.Target, Attempt: switchOff.Attempt, Abort: true, Detail: why})
	case !d.maySwitchOff() || !d.silentForLong(h): // a later Step tries again
	case switchOff.Running:
		d.state.SwitchingOff[h] = running
		d.actions = append(d.actions, Action{SwitchOff: &SwitchOff{h, switchOff.Attempt}})
	case d.now.Sub(failed.since) >= backoff(switchOff.Attempt):
		d.beginSwitchOff(h, switchOff.Attempt+1, switchOff.Reason)
	}
}

func (d *decision) beginSwitchOff(h ft.HostID, attempt int, why string) {
	d.state.SwitchingOff[h] = fenceAttempt{attempt, d.now}
	d.propose(ledger.Entry{Kind: ledger.EntryFence, Target: string(h), Attempt: attempt, AuditInfo: ft.AuditInfo{Reason: why}})
}

// maySwitchOff reports whether the leader may fence hosts automatically now. It may not while the mass-failure brake is on: the
// network is then probably partitioned, and fencing would power off healthy hosts.
func (d *decision) maySwitchOff() bool {
	settings := d.state.Settings.Failover
	if settings.Mode != FailoverAuto || settings.HasFence == nil {
		return false
	}
	return d.pauseText() == "" && d.state.Brake == nil
}

// silentForLong reports whether a host has been unreachable for fence_after, so that its agent, if alive, has paused its
// guests. Fencing it earlier could kill guests that are still serving.
func (d *decision) silentForLong(h ft.HostID) bool {
	return d.state.SilenceOf(d.now, d.view, h) >= d.state.Settings.Failover.fenceAfter()
}

// whyAbortFencing returns why an attempt to fence a host should be aborted, or an empty string if the host is still lost.
func (d *decision) whyAbortFencing(h ft.HostID) string {
	hv, settings := d.view.Host(h), d.state.Settings.Failover
	switch {
	case settings.Mode != FailoverAuto || settings.HasFence == nil || !settings.HasFence(h):
		return "the leader's configuration does not allow it"
	case hv == nil:
		return "it is no longer a member of the cluster"
	case d.mayBeUpWithoutAgent(hv):
		return "its agent was stopped"
	case hv.State != ft.StateDead:
		return "it is responding again"
	}
	return ""
}

// tooManyOff reports whether fencing another host would exceed brake_share, counting the hosts that any leader has fenced
// automatically or is fencing. This keeps the leader from fencing the whole cluster when hosts are lost one by one, too slowly
// to count as a mass failure. Fencing the first host is always allowed.
func (d *decision) tooManyOff() bool {
	n := 0
	for _, f := range d.state.Ledger.Controls.Fenced {
		if f.By == "" && !d.isForgotten(ft.HostID(f.Target)) { // no operator is named, so a leader has fenced it
			n++
		}
	}
	// Attempts that this Step has begun are not in the ledger yet.
	for h := range d.state.SwitchingOff {
		if d.state.Ledger.Controls.SwitchOff(h) == nil {
			n++
		}
	}
	n += len(d.state.Ledger.Controls.SwitchOffs)
	return n > 0 && float64(n+1) > d.state.Settings.Brake.share()*float64(len(d.view.Hosts))
}

// lostHost is a dead host, with the pairs that could be failed over if it were fenced.
type lostHost struct {
	host     ft.HostID
	guests   []string // COLO and mirrored pairs whose guest ran there
	standbys []string // replicated pairs whose primary ran there
}

// hostsWorthFencing returns the dead hosts that match the filter, and whose fencing would allow a pair to fail over. A COLO
// primary that is bound to its secondary does not count, because it cannot serve without that secondary anyway. Neither does a
// pair whose secondary cannot take over, or can only with --force, because the host's other guests must not be killed for it.
func (d *decision) hostsWorthFencing(filter func(ft.HostID) bool) []lostHost {
	var all []lostHost
	for _, hv := range d.view.Hosts {
		if hv.State != ft.StateDead || hv.Off || d.mayBeUpWithoutAgent(&hv) {
			continue
		}
		if filter(hv.Host) {
			all = append(all, lostHost{host: hv.Host})
		}
	}
	if len(all) == 0 {
		return nil // the usual case: no need to look at any pair
	}
	entryOf := func(h ft.HostID) *lostHost {
		if i := slices.IndexFunc(all, func(l lostHost) bool { return l.host == h }); i >= 0 {
			return &all[i]
		}
		return nil
	}
	for _, pairView := range d.view.Protected {
		a := d.assess(pairView.Pair)
		if h := entryOf(a.primaryHost); h != nil && a.fenceAllowsFailover() {
			h.guests = append(h.guests, pairView.Pair)
		}
	}
	for i := range d.view.Snapshot.Pairs {
		p := &d.view.Snapshot.Pairs[i]
		if p.Mechanism.IsMirroredOrCOLO() || len(p.Secondaries) == 0 {
			continue
		}
		record, h := d.state.Ledger.FailoverRecord(p.Name), entryOf(lastPrimary(d.state, p))
		if h != nil && checkStandby(d.state, d.view, p, record) == nil && earlierPromotionFailure(record) == "" {
			h.standbys = append(h.standbys, p.Name)
		}
	}
	return slices.DeleteFunc(all, func(h lostHost) bool { return len(h.guests)+len(h.standbys) == 0 })
}

// fencingWait returns how much longer a failover should wait for the primary's host to be fenced. It waits only for the first
// attempt, and at most switchOffTimeout. The wait is worthwhile because fencing proves that the guest has stopped, while a
// timeout only makes it likely.
func (s State) fencingWait(now time.Time, h ft.HostID) (wait time.Duration) {
	if current := s.SwitchingOff[h]; current.attempt == 1 {
		return max(0, switchOffTimeout-now.Sub(current.since))
	}
	return 0
}

// joinFirst joins the first names, and adds how many more there are.
func joinFirst(names []string, most int) string {
	if more := len(names) - most; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), more)
	}
	return strings.Join(names, ", ")
}

// fenceAllowsFailover reports whether fencing the primary's host would allow an automatic failover. A bound primary needs no
// fencing.
func (a *Assessment) fenceAllowsFailover() bool {
	if a.target == nil || a.primaryIsBound() || a.hostReturnWait() > 0 {
		return false
	}
	return a.checkTarget() == nil && a.riskOfLostWrites() == "" && a.intendedStopText() == ""
}
