package scenarios

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// This file checks that no guest is down in silence: a protected guest that nobody has stopped either serves, or the status is
// critical and names it. Unlike the promises of survival.go, that holds after any number of faults.

// Terminate sends SIGTERM to the QEMU process of a guest, as earlyoom does.
const Terminate Action = "terminate"

// terminate ends the process of a running guest with a signal. QEMU exits as cleanly as after a shutdown.
func (p *player) terminate(g *guest) {
	runs := p.playable(string(Terminate), func() bool { return !p.isOff(g.primaryHost) && p.surelyRuns(g, p.guestStatus(g)) })
	if !runs || !p.act(g, g.primaryHost, Terminate, "") {
		p.skip(string(Terminate), "the guest does not run")
		return
	}
	p.disturb()
	g.runs.request(false, true, false)
}

// noteWanted records whether a guest is protected and was last meant to run. Faults do not change that.
func (g *guest) noteWanted(status overview.GuestStatus) {
	switch {
	case g.replicas.allows(0), g.restoring:
		g.isWanted = false
	case !g.runs.allows(false) && isMirrored(status):
		g.isWanted = true
	}
}

// checkServing checks that each guest that nobody has stopped serves, or is named in a critical condition. It does nothing unless the
// cluster is calm, because the status lags.
func (p *player) checkServing() {
	if !p.calm() {
		return
	}
	for _, g := range p.living() {
		p.fail(p.within(noticedWithin, func() error {
			if !g.isWanted || g.replicas.allows(0) || p.serves(g) {
				return nil
			}
			s := p.status()
			status := guestStatusIn(s, g)
			namesIt := func(c ft.Condition) bool { return c.Severity == ft.SeverityCritical && c.Pair == status.Pair }
			if status.Pair != "" && slices.ContainsFunc(summary.Conditions(&s, time.Now()), namesIt) {
				return nil
			}
			return found(Protected, "nobody has stopped %s, but it does not serve, and the status is not critical for it: %s", g.name, brief(status))
		}))
	}
}

// serves reports whether a guest has just accessed its disks, on a host where its clients reach it.
func (p *player) serves(g *guest) bool {
	p.observe()
	return time.Since(g.ranAt) < reportedWithin && p.isReachable(g)
}

// startAndLose runs virsh start for a guest that is shut off, and cuts its host's power as soon as the command has returned.
func (p *player) startAndLose(g *guest) {
	mayStart := p.playable("start-and-lose", func() bool {
		return p.calm() && p.hasMajority(1) && p.healthy(g.primaryHost) && p.operatorMay(g, Start)
	})
	if !mayStart {
		p.skip("start-and-lose", "the guest is not shut off in a calm cluster")
		return
	}
	hasReplica := len(p.guestStatus(g).Copies) > 1
	g.runs.request(false, true)
	g.isWanted = p.act(g, g.primaryHost, Start, "") && hasReplica
	p.fault(g.primaryHost, PowerOff)
}
