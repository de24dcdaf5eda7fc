package scenarios

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// repairedWithin is how long the cluster may take to bring all guests to their desired state, once all hosts are online again.
const repairedWithin = 150 * time.Second

// finish plays the final phase of a scenario. It lets the cluster converge, unprotects every guest, and checks that no stale
// copy remains.
func (p *player) finish() {
	p.converge()
	p.endAutomaticFailbacks()
	for _, g := range p.living() {
		status := p.guestStatus(g)
		staysOrdinary := status.Protection == overview.ProtectionLevelNone && status.Rule == nil
		if p.failure != nil || staysOrdinary {
			continue
		}
		if status.Protection == overview.ProtectionLevelProtected {
			p.unprotectedAtEnd = append(p.unprotectedAtEnd, g)
		}
		p.forgetLostRename(g)
		if c := p.run(Step{"unprotect", g.name}); c.failed() {
			p.fail(found(Expectation, "%v", c))
		}
	}
	p.fail(p.within(repairedWithin, p.checkDesiredStates))
	p.fail(p.within(time.Minute, func() error { return p.checkStaleCopies(p.status()) }))
	p.sweep()
	p.dropDeleted()
	p.fail(p.within(time.Minute, func() error { return p.checkStaleCopies(overview.Status{}) }))
	p.fail(p.within(noticedWithin, p.checkDesiredStates))
	p.awaitOperations()
}

// converge repairs all hosts, ends the operator's pauses and drains, and starts the guests that are shut off. It then checks
// that every guest reaches its desired state.
func (p *player) converge() {
	for len(p.outages) > 0 {
		p.repair(p.outages[0].host)
	}
	p.regain()
	p.release()
	p.awaitLeader()
	p.join()
	p.becomesCalm()
	p.endPauses()
	p.awaitOperations()
	p.liftControls()
	p.liftRestrictions()
	p.dissolve()
	p.until(restartsWithin, func() bool { return !slices.ContainsFunc(p.guests, p.isReturning) })
	for _, g := range p.living() {
		p.revive(g)
	}
	for range 2 {
		if p.within(repairedWithin/2, p.checkDesiredStates) == nil || p.failure != nil {
			break
		}
		p.sweep() // a stale copy may block the replica of a new guest with the same name
		p.dropDeleted()
		for _, g := range p.living() {
			p.followStatus(g)
		}
	}
	p.fail(p.within(noticedWithin, p.checkDesiredStates))
	p.checkProtected()
}

// isReturning reports whether a failover may still start a guest that the operator has deleted.
func (p *player) isReturning(g *guest) bool { return g.mayReturn && p.guestStatus(g).Name != "" }

func (p *player) awaitLeader() {
	if !p.until(repairedWithin, func() bool { return p.status().Settled }) {
		p.fail(found(Converges, "all hosts are online, but no leader has settled"))
	}
}

// endPauses ends the pause and the round of maintenance, both of which wait for the operator.
func (p *player) endPauses() {
	controls := p.status().Controls
	if controls == nil || p.failure != nil {
		return
	}
	if controls.Pause != nil {
		p.run(Step{"resume"})
	}
	if controls.Maintenance != nil {
		p.run(Step{"maintain", "abort"})
	}
}

// liftControls ends the drains and cordons that are in effect.
func (p *player) liftControls() {
	controls := p.status().Controls
	if controls == nil || p.failure != nil {
		return
	}
	for _, drain := range controls.Drains {
		p.run(Step{"drain", drain.Target, "--abort"})
	}
	for _, cordon := range controls.Cordons {
		p.run(Step{"uncordon", cordon.Target})
	}
}

// dissolve removes all groups and replicated pairs, because the model does not track them.
func (p *player) dissolve() {
	s := p.status()
	for _, group := range s.Groups {
		p.run(Step{"group", "unset", group.Name})
	}
	for _, pair := range s.Pairs {
		if pair.Mechanism == ft.MechanismReplicated {
			p.run(Step{"pair", "unset", pair.Name})
		}
	}
}

// revive gets g running, which reveals whether it has all of its data. A guest that nothing has stopped must run without help.
func (p *player) revive(g *guest) {
	if !g.runs.allows(false) && !p.writes(g, restartsWithin) {
		p.fail(found(DesiredState, "nothing has stopped %s, but %s", g.name, brief(p.guestStatus(g))))
	}
	for tries := 0; !p.writes(g, time.Duration(1+10*tries)*time.Second) && p.failure == nil; tries++ {
		status := p.guestStatus(g)
		p.logf("  %s", brief(status))
		switch {
		case tries > detoursMax:
			p.fail(found(Converges, "%s cannot be started: %s", g.name, brief(status)))
		case status.State == overview.ServicePaused:
			p.virsh(g, Resume)
		case status.Pair == "":
			p.virsh(g, Start)
		case status.Help.Line != "":
			p.followStatus(g)
		default:
			p.followRefusal(p.run(Step{"start", g.name}))
		}
	}
}

// checkDesiredStates checks that every guest runs with the requested number of replicas, and that no alarm is critical.
func (p *player) checkDesiredStates() error {
	s := p.status()
	for _, g := range p.living() {
		status := guestStatusIn(s, g)
		all, current := replicasOf(status)
		want := overview.ProtectionLevelProtected
		if len(all) == 0 {
			want = overview.ProtectionLevelNone
		}
		own, _ := p.copyOn(g, g.primaryHost)
		switch {
		case status.State != overview.ServiceRunning, status.Protection != want, len(current) < max(len(all), status.Wanted):
			return found(Converges, "%s", brief(status))
		case status.Failback.Open():
			return found(Converges, "%s, and its failback does not end; %s", brief(status), status.FailbackDetail)
		case time.Since(g.ranAt) > reportedWithin:
			return found(Converges, "%s, but does not write", brief(status))
		case !g.replicas.allows(len(all)):
			return found(DesiredState, "%s, but should have %v replicas", brief(status), g.replicas)
		case len(all) == 0 && own.Marked:
			return found(DesiredState, "%s, but still has the metadata of its protection", brief(status))
		}
		if err := p.checkRule(g, status); err != nil {
			return err
		}
		if err := p.checkAddress(g, status.Host, len(all) > 0 || slices.Contains(p.unprotectedAtEnd, g)); err != nil {
			return err
		}
	}
	for _, alarm := range s.Alarms {
		if alarm.Severity() == ft.SeverityCritical {
			return found(Converges, "a critical alarm remains: %s", alarm.Text)
		}
	}
	return nil
}
