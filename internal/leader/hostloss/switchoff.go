package hostloss

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/retry"
	"ftagent/internal/leader/round"
)

// This file fences lost hosts automatically, which means powering them off through a fence device such as IPMI. Once a host is
// off, its guests have certainly stopped and can be failed over. "Switch off" and "fence" mean the same here. Each attempt is
// committed to the ledger (the replicated cluster state) before it starts, so that the next leader continues it. Several limits
// keep a network partition from making the leader power off healthy hosts.

// FenceLostHosts fences lost hosts whose guests could be failed over once they have certainly stopped. One Step commits an attempt,
// so that the next leader knows of it, and each later Step requests the attempt while it is open. The agent starts new
// attempts, and aborts those that Step has stopped requesting.
func (fe *Fencer) FenceLostHosts() {
	running, failed := fe.State.SwitchingOff, fe.State.TriedOff
	fe.State.SwitchingOff, fe.State.TriedOff = map[ft.HostID]leader.FenceAttempt{}, map[ft.HostID]leader.FenceAttempt{}
	for _, switchOff := range fe.State.Ledger.Controls.SwitchOffs {
		h := ft.HostID(switchOff.Target)
		fe.continueSwitchOff(switchOff, running[h].OrNew(switchOff.Attempt, fe.Now), failed[h].OrNew(switchOff.Attempt, fe.Now))
	}
	if !fe.maySwitchOff() {
		return
	}
	for _, h := range fe.HostsWorthFencing(fe.State.Settings.Failover.HasFence) {
		if fe.State.Ledger.Controls.SwitchOff(h.Host) == nil && fe.silentForLong(h.Host) && !fe.TooManyOff() {
			why := reasons.FencingFreesGuests.With(JoinFirst(slices.Concat(h.Guests, h.Standbys), leader.NamesInMessageMax))
			fe.beginSwitchOff(h.Host, 1, why.String())
		}
	}
}

// continueSwitchOff advances a committed attempt to fence a host. It aborts the attempt if the host is not lost any more, keeps
// requesting a running attempt, and retries a failed one after a backoff.
func (fe *Fencer) continueSwitchOff(switchOff ft.SwitchOff, running, failed leader.FenceAttempt) {
	h := ft.HostID(switchOff.Target)
	if !switchOff.Running {
		fe.State.TriedOff[h] = failed // a new leader waits for the full delay
	}
	why := fe.whyAbortFencing(h)
	switch {
	case !why.IsZero():
		fe.Propose(ledger.Entry{Kind: ledger.EntryFenceResult, Target: switchOff.Target, Attempt: switchOff.Attempt, Abort: true, Detail: why.String()})
	case !fe.maySwitchOff() || !fe.silentForLong(h): // a later Step tries again
	case switchOff.Running:
		fe.State.SwitchingOff[h] = running
		fe.Request(leader.Action{SwitchOff: &leader.SwitchOff{Host: h, Attempt: switchOff.Attempt}})
	case fe.Now.Sub(failed.Since) >= retry.Backoff(switchOff.Attempt):
		fe.beginSwitchOff(h, switchOff.Attempt+1, switchOff.Reason)
	}
}

func (fe *Fencer) beginSwitchOff(h ft.HostID, attempt int, why string) {
	fe.State.SwitchingOff[h] = leader.FenceAttempt{Attempt: attempt, Since: fe.Now}
	fe.Propose(ledger.Entry{Kind: ledger.EntryFence, Target: string(h), Attempt: attempt, AuditInfo: ft.AuditInfo{Reason: why}})
}

// maySwitchOff reports whether the leader may fence hosts automatically now. It may not while the mass-failure brake is on: the
// network is then probably partitioned, and fencing would power off healthy hosts.
func (fe *Fencer) maySwitchOff() bool {
	settings := fe.State.Settings.Failover
	if settings.Mode != leader.FailoverAuto || settings.HasFence == nil {
		return false
	}
	return fe.PauseText().IsZero() && fe.State.Brake == nil
}

// silentForLong reports whether a host has been unreachable for fence_after, so that its agent, if alive, has paused its
// guests. Fencing it earlier could kill guests that are still serving.
func (fe *Fencer) silentForLong(h ft.HostID) bool {
	return fe.State.SilenceOf(fe.Now, fe.View, h) >= fe.State.Settings.Failover.FenceAfterOrDefault()
}

// whyAbortFencing returns why an attempt to fence a host should be aborted, or no reason if the host is still lost.
func (fe *Fencer) whyAbortFencing(h ft.HostID) ft.Reason {
	hv, settings := fe.View.Host(h), fe.State.Settings.Failover
	switch {
	case settings.Mode != leader.FailoverAuto || settings.HasFence == nil || !settings.HasFence(h):
		return reasons.FencingNotConfigured.With()
	case hv == nil:
		return reasons.NoLongerMember.With()
	case fe.mayBeUpWithoutAgent(hv):
		return reasons.FencedAgentStopped.With()
	case hv.State != ft.StateDead:
		return reasons.RespondingAgain.With()
	}
	return ft.Reason{}
}

// TooManyOff reports whether fencing another host would exceed brake_share, counting the hosts that any leader has fenced
// automatically or is fencing. This keeps the leader from fencing the whole cluster when hosts are lost one by one, too slowly
// to count as a mass failure. Fencing the first host is always allowed.
func (fe *Fencer) TooManyOff() bool {
	n := 0
	for _, f := range fe.State.Ledger.Controls.Fenced {
		if f.By == "" && !fe.IsForgotten(ft.HostID(f.Target)) { // no operator is named, so a leader has fenced it
			n++
		}
	}
	// Attempts that this Step has begun are not in the ledger yet.
	for h := range fe.State.SwitchingOff {
		if fe.State.Ledger.Controls.SwitchOff(h) == nil {
			n++
		}
	}
	n += len(fe.State.Ledger.Controls.SwitchOffs)
	return n > 0 && float64(n+1) > fe.State.Settings.Brake.ShareOrDefault()*float64(len(fe.View.Hosts))
}

// LostHost is a dead host, with the pairs that could be failed over if it were fenced.
type LostHost struct {
	Host     ft.HostID
	Guests   []string // COLO and mirrored pairs whose guest ran there
	Standbys []string // replicated pairs whose primary ran there
}

// HostsWorthFencing returns the dead hosts that match the filter, and whose fencing would allow a pair to fail over. A COLO
// primary that is bound to its secondary does not count, because it cannot serve without that secondary anyway. Neither does a
// pair whose secondary cannot take over, or can only with --force, because the host's other guests must not be killed for it.
func (fe *Fencer) HostsWorthFencing(filter func(ft.HostID) bool) []LostHost {
	var all []LostHost
	for _, hv := range fe.View.Hosts {
		if hv.State != ft.StateDead || hv.Off || fe.mayBeUpWithoutAgent(&hv) {
			continue
		}
		if filter(hv.Host) {
			all = append(all, LostHost{Host: hv.Host})
		}
	}
	if len(all) == 0 {
		return nil // the usual case: no need to look at any pair
	}
	entryOf := func(h ft.HostID) *LostHost {
		if i := slices.IndexFunc(all, func(l LostHost) bool { return l.Host == h }); i >= 0 {
			return &all[i]
		}
		return nil
	}
	for _, pairView := range fe.View.Protected {
		a := fe.Assess(pairView.Pair)
		if h := entryOf(a.PrimaryHost()); h != nil && a.FenceAllowsFailover() {
			h.Guests = append(h.Guests, pairView.Pair)
		}
	}
	for i := range fe.View.Snapshot.Pairs {
		p := &fe.View.Snapshot.Pairs[i]
		if p.Mechanism.IsMirroredOrCOLO() || len(p.Secondaries) == 0 {
			continue
		}
		record, h := fe.State.Ledger.FailoverRecord(p.Name), entryOf(assess.LastPrimary(fe.State, p))
		if h != nil && assess.CheckStandby(fe.State, fe.View, p, record) == nil && assess.EarlierPromotionFailure(record).IsZero() {
			h.Standbys = append(h.Standbys, p.Name)
		}
	}
	return slices.DeleteFunc(all, func(h LostHost) bool { return len(h.Guests)+len(h.Standbys) == 0 })
}

// JoinFirst joins the first names, and adds how many more there are.
func JoinFirst(names []string, most int) string {
	if more := len(names) - most; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), more)
	}
	return strings.Join(names, ", ")
}

// Fencer powers lost hosts off, so that their guests can be failed over.
type Fencer struct {
	*round.Round
}

// NewFencer returns a Fencer for one Step.
func NewFencer(r *round.Round) *Fencer {
	return &Fencer{Round: r}
}

// mayBeUpWithoutAgent reports whether a host's agent was stopped on purpose, so that the host must not be fenced. The exception is a
// host that has shut down and stayed off for so long that its guests are due for a failover.
func (fe *Fencer) mayBeUpWithoutAgent(hv *ft.HostView) bool {
	isDue := func(p ft.PairView) bool {
		a := fe.Assess(p.Pair)
		isOverdue := a.PrimaryHost() == hv.Host && a.IsDownWithHost() && a.HostReturnWait() == 0
		return isOverdue && a.KernelSilent()
	}
	return hv.Left && !slices.ContainsFunc(fe.View.Protected, isDue)
}
