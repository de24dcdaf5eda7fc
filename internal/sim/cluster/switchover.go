package cluster

import (
	"context"
	"errors"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
)

const checkMemory Check = "12 a guest never continues from memory that has continued elsewhere"

// switcher wraps the driver of mirrored guests so that the checks and the faults see its switchovers.
type switcher struct {
	*mirror.Driver
	a *agent
}

func (d switcher) Switch(ctx context.Context, granted protect.Lease, r wire.SecondaryRef) error {
	a := d.a
	worksOn(ctx, a.s.guest(r.UUID))
	a.s.fig.count(countSwitchRuns)
	err := d.Driver.Switch(ctx, granted, r)
	if err != nil && ctx.Err() == nil {
		err = a.s.o.Mutants.switchFailed(ctx, a, r, err)
	}
	a.s.trace.add("%s: switch of %s to %s: %v", a.name, r.Pair, r.To, err)
	if _, stays := errors.AsType[*ft.Refusal](err); stays {
		a.mustPause[r.UUID] = a.s.now + lease.CallTimeout
	}
	return err
}

// checkContinues is called when a mirrored guest's processors start to run in a QEMU.
func (s *Sim) checkContinues(x *instance) {
	q, g := x.qemu(), x.d.g.protected
	switch {
	case x.procs.left == q:
		s.fail(checkMemory, "%s continues on %s, which it has left: %s", x.d.g.name, x.at.name, s.whereInstances(x.d.g))
	case q.Source() != nil && x.procs.arrived != q:
		s.checkArrived(x)
		x.procs.arrived, x.incarnation = q, s.nextIncarnation(x)
		if from := s.instanceOf(q.Source()); from != nil {
			from.procs.left = q.Source()
		}
		s.trace.add("%s: %s continues after a switchover", x.at.name, g.pair)
	}
}

// checkArrived is called when a guest continues on its new host for the first time. The switchover may have ended by then, because
// the guest is the primary there before it runs.
func (s *Sim) checkArrived(x *instance) {
	m, w := x.metadata(), s.truth.ledger.FailoverRecord(x.d.g.protected.pair)
	s.script.reaches(momentPromotion)
	switch {
	case m.Role != ft.RolePrimary:
		s.fail(checkServe, "%s runs on %s as a replica, which nobody would pause", x.d.g.name, x.at.name)
	case w.Stale(x.at.name, m.Replication.Generation):
		s.fail(checkStale, "%s continues on %s: the ledger names %s", x.d.g.name, x.at.name, w.Host)
	}
	if from := s.instanceOf(x.qemu().Source()); from != nil && from.incarnation != x.d.g.protected.incarnation || x.qemu().Source().Run == "running" && !x.qemu().Source().Ended() {
		s.fail(checkMemory, "%s continues on %s from memory that is outdated: %s", x.d.g.name, x.at.name, s.whereInstances(x.d.g))
	}
}

// switchOver corresponds to ftctl switch, for a mirrored guest. Without a host, the leader chooses the replica.
func (p *operator) switchOver(l *lead, g *guest, to ft.HostID) bool {
	j, err := l.JudgeTo(g.protected.pair, to)
	if err != nil || !p.request(l, j, wire.FailoverRequest{Switch: true, To: to}) {
		return false
	}
	p.s.fig.count(countSwitch)
	p.s.ambush(g, opSwitch)
	return true
}
