package scenarios

import (
	"cmp"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// restartsWithin is how long a protected guest may be down after the loss of its host.
const restartsWithin = 100 * time.Second

// checkProtected checks that the replicas which the status reports as current have all writes that their guests have flushed,
// and that protected guests have the memory to start. It retries for a while, because the status may lag.
func (p *player) checkProtected() {
	p.fail(p.within(noticedWithin, func() error {
		s := p.status()
		p.observe()
		for _, g := range p.living() {
			p.followMove(g, guestStatusIn(s, g))
			g.noteWanted(guestStatusIn(s, g))
			p.noteCompleteReplicas(g)
			g.noteLostEarlierStates(guestStatusIn(s, g))
			g.noteAnnouncedRemovals(s)
			if err := cmp.Or(p.checkReplicas(g, guestStatusIn(s, g)), p.checkOffReplicas(g, s), p.checkStatusLoses(g, guestStatusIn(s, g)), p.checkHosts(g, s)); err != nil {
				return err
			}
		}
		return p.checkCapacity(s)
	}))
}

// isMirrored reports whether the status shows a guest with a replica that could take over, even if only on request. It is false for
// a member of a group or a replicated pair, which its application protects.
func isMirrored(status overview.GuestStatus) bool {
	return status.IsReplicated() && status.Kind == ft.MechanismMirror.String()
}

// checkReplicas checks that the copies and in-sync replicas listed in status have all flushed writes of g.
func (p *player) checkReplicas(g *guest, status overview.GuestStatus) error {
	for _, h := range status.Copies {
		if data, has := p.copyOn(g, h); !has || !g.isIntactIn(data) {
			return found(Protected, "%s, but its copy on %s is not current", brief(status), h)
		}
	}
	if !isMirrored(status) {
		return nil
	}
	_, current := replicasOf(status)
	if len(current) == 0 {
		return found(Protected, "%s, but has no current replica", brief(status))
	}
	for _, h := range current {
		if replica, has := p.copyOn(g, h); !has || !g.isIntactIn(replica) {
			return found(Protected, "%s, but %s is missing some of its writes", brief(status), h)
		}
	}
	return nil
}

// prove cuts the power of the guest's host if the status shows the guest as protected. The guest must then restart as the
// status predicted, either automatically or after confirmation.
func (p *player) prove(g *guest) {
	calm := p.becomesCalm() && p.hasMajority(1) && p.writes(g, time.Second)
	var status overview.GuestStatus
	mirrored := p.playable("prove", func() bool {
		status = p.guestStatus(g)
		return isMirrored(status)
	})
	p.logf("  %s", brief(status))
	if !calm || !mirrored || !p.healthy(g.primaryHost) {
		p.skip("prove", "the guest is not protected in a calm cluster")
		return
	}
	p.fault(g.primaryHost, PowerOff)
	back := p.until(restartsWithin, func() bool {
		if status.IfLost.Confirm {
			p.followStatus(g)
		}
		return p.writes(g, reportedWithin)
	})
	if !back {
		p.fail(found(Protected, "%s was protected. After the loss of its host, %s", g.name, brief(p.guestStatus(g))))
	}
}
