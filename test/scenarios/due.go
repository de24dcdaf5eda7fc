package scenarios

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// mustWork reports whether nothing could justify a refusal of the command. It returns true only for commands without flags, in
// a calm cluster.
func (p *player) mustWork(args Step) bool {
	if len(args) != 2 || !p.calm() || len(p.missingResource) > 0 || p.isSwitchPending() {
		return false
	}
	g := p.guest(args[1])
	if g == nil || g.deleted || !p.healthy(g.primaryHost) {
		return false
	}
	s := p.status()
	status := guestStatusIn(s, g)
	if !s.Settled || status.Host != g.primaryHost || status.Kind != "" && status.Kind != ft.MechanismMirror.String() {
		return false
	}
	if status.Name != g.name && time.Since(p.actedAt) < reportedWithin { // The host may not have reported a rename yet.
		return false
	}
	if mayFailBack(s, status) || slices.ContainsFunc(s.Restores, ft.RestoreProgress.AwaitsMembers) {
		return false
	}
	runs := p.surelyRuns(g, status)
	switch args[0] {
	case "unprotect":
		return runs || status.State.Rests()
	case "start":
		return status.Pair != "" && status.State == overview.ServiceOff
	case "protect":
		return runs && unhindered(s) && status.Protection == overview.ProtectionLevelNone && p.hasSpace(g)
	case "switch":
		return runs && unhindered(s) && isMirrored(status)
	}
	return false
}

// isSwitchPending reports whether the switchover of an interrupted ftctl switch may still be in progress.
func (p *player) isSwitchPending() bool { return time.Since(p.switchInterruptedAt) < noticedWithin }

// surelyRuns reports whether the status shows g as running, and g really has a process that has just accessed its disks.
func (p *player) surelyRuns(g *guest, status overview.GuestStatus) bool {
	own, _ := p.copyOn(g, g.primaryHost)
	return status.State == overview.ServiceRunning && own.Active && time.Since(g.ranAt) < time.Second
}

// unhindered reports whether no plan is running, the cluster is not paused, and no host is cordoned or drained.
func unhindered(s overview.Status) bool {
	if s.Run != nil && s.Run.Outcome == ft.RunRunning {
		return false
	}
	c := s.Controls
	return c == nil || c.Pause == nil && len(c.Cordons)+len(c.Drains) == 0
}

// hasSpace reports whether a free host could take a replica of g without overwriting a copy of an earlier guest with the same
// name.
func (p *player) hasSpace(g *guest) bool {
	free := p.freeHost(g)
	for _, other := range p.guests {
		if _, has := p.copyOn(other, free); has && other.key == g.key {
			return false
		}
	}
	return free != ""
}
