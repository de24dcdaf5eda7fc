package cluster

import (
	"cmp"
	"context"
	"errors"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/leader/assess"
	"ftagent/internal/sim/qemusim"
)

// A mirrored guest runs on one host, and its disks have a replica on another host. checkwrites.go tracks its data.

// settings returns the settings of every host.
func (s *Sim) settings() protect.Settings {
	c := hostSettings
	c.FenceAfter = s.shape.settings.Failover.FenceAfter
	return c
}

// processes records which QEMU processes of a mirrored instance have a special meaning for the checks.
type processes struct {
	arrived   *qemusim.QEMU // its guest came in a switchover, and has continued
	left      *qemusim.QEMU // its guest has continued on another host
	byHand    *qemusim.QEMU // its owner has made it run, and no leader has agreed yet
	started   *qemusim.QEMU // its owner has started it
	early     *qemusim.QEMU // its owner has started it on the target of an open failover
	stale     *qemusim.QEMU // its owner has started it from the images of a failed disk, so it is never needed
	booted    *qemusim.QEMU // it was started with its host
	last      *qemusim.QEMU // the last one in which the guest has run here
	suspended *qemusim.QEMU // its mirroring was suspended for a backup
}

func (x *instance) mirrored() bool {
	m := x.metadata()
	return m != nil && m.Mechanism == ft.MechanismMirror
}

// isReplica reports whether the metadata describes a complete replica. libvirt shows a replica's process as paused.
func isReplica(m *ft.PairMetadata) bool {
	return m != nil && m.Mechanism == ft.MechanismMirror && m.Role == ft.RoleSecondary && m.Replication != nil && m.Replication.State == ft.ProtectionProtected
}

// stale reports whether the instance has stopped after its own disk failed. The guest must not be started from its images.
func (x *instance) stale() bool {
	w := x.s.truth.ledger.FailoverRecord(x.d.g.protected.pair)
	return x.qemu() == nil && (x.metadata().State() == ft.Diskless || w.Diskless && w.Host == x.at.name)
}

// writesTo reports whether the guest's writes go to the instance o or wait for it.
func (x *instance) writesTo(o *instance) (goes, copied bool) {
	if x.qemu() == nil || o.metadata() == nil || o.metadata().Replication == nil {
		return false, false
	}
	return x.qemu().WritesTo(o.at.kvm, o.metadata().Replication.Generation)
}

// replica returns the newest replica that a mirrored guest writes to, or nil.
func (x *instance) replica() (newest *instance) {
	for _, o := range x.replicas() {
		if newest == nil || o.metadata().Replication.Generation > newest.metadata().Replication.Generation {
			newest = o
		}
	}
	return newest
}

// follow notices that the guest has been started or resumed here.
func (x *instance) follow() {
	q := x.qemu()
	runs := q != nil && q.Run == "running"
	if runs && (!x.runs || x.procs.last != q) {
		x.begins()
	}
	if runs && !q.Unplugged && !q.Idle {
		q.Wrote++
	}
	if !runs && x.runs && x.procs.byHand == q {
		x.procs.byHand = nil
	}
	x.runs = runs
}

// begins is called when the guest has been started or resumed here.
func (x *instance) begins() {
	s, q := x.s, x.qemu()
	if x.procs.byHand != q {
		s.checkDropped(x)
		s.checkContinues(x)
		if x.procs.last != q && x.lacks() && x.d.g.protected.written.by != nil {
			s.continues(x, x.dom.Content())
		}
		s.checkDesiredState(x)
		if x.procs.last != q {
			s.checkRivals(x)
		}
	} else if q.Source() != nil && x.procs.arrived != q && x.metadata().Role == ft.RolePrimary {
		s.checkContinues(x)
	}
	x.procs.last = q
}

// Start starts a guest. If a leader requested it, a mirrored guest starts from its replica.
func (l libvirt) Start(ctx context.Context, uuid string) error {
	return l.start(ctx, uuid, l.Host.Start)
}

// StartPaused is like Start, but leaves the guest paused.
func (l libvirt) StartPaused(ctx context.Context, uuid string) error {
	if promotionOf(ctx) == nil {
		return l.Host.StartPaused(ctx, uuid)
	}
	return l.start(ctx, uuid, l.Host.StartPaused)
}

// start starts a guest with launch. The next incarnation of a guest with a replica set begins only when it runs.
func (l libvirt) start(ctx context.Context, uuid string, launch func(context.Context, string) error) error {
	if x := l.a.instance(uuid); x != nil && x.qemu() == nil && x.mirrored() && x.metadata().Role == ft.RolePrimary && x.metadata().Replication.Generation > 0 {
		switch held := l.a.s.now < l.a.noStart; {
		case held && l.a.slow:
			return l.startLate(ctx, uuid, launch)
		case held:
			return errors.New("cannot allocate memory")
		case promotionOf(ctx) != nil && promotionOf(ctx).Replica > 0:
			l.a.s.script.reaches(momentPromotion)
			x.held = x.metadata().Replication.Generation
		default:
			l.a.s.checkPromoted(x)
			x.incarnation = l.a.s.nextIncarnation(x)
		}
	}
	return launch(ctx, uuid)
}

// startLate leaves a start request unanswered and executes it later, regardless of what has happened to the agent and the
// failover. The request waits inside libvirtd, so it is lost if libvirtd restarts. It is also over once the owner has started the
// guest: libvirt runs the jobs of a domain one at a time, so the request would have found the guest running.
func (l libvirt) startLate(ctx context.Context, uuid string, launch func(context.Context, string) error) error {
	h, s := l.a.host, l.a.s
	boots, daemons := h.boots, h.daemons
	askedAt := s.now
	s.after(h.noStart-s.now, "libvirt starts a guest late", func() {
		if h.daemons != daemons {
			return
		}
		x := h.instance(uuid)
		if x == nil || x.qemu() != nil || !x.metadata().WasPrimary() || !h.up || h.boots != boots || s.calm {
			return
		}
		if x.startedAt > askedAt {
			return
		}
		if l.start(context.WithValue(context.Background(), promotionKey{}, promotionOf(ctx)), uuid, launch) == nil {
			s.fig.count(countStartedLate)
			h.libvirtChanged()
		}
	})
	return cmp.Or(clock.Sleep(ctx, libvirtWithin), error(errLibvirt))
}

// start makes the operator start a mirrored guest that is shut off: where the leader suggests it, or where the guest
// last served if it has no replica that could be started.
func (p *operator) start(l *lead, g *guest) bool {
	j := l.judge(g.protected.pair)
	verdict, record := j.Verdict, j.Status.Record
	at := verdict.Failover.From
	switch {
	case record.FailoverInProgress():
		return false
	case verdict.Failover.To == "":
		at = cmp.Or(record.Host, at, p.s.hostOfOrdinary(g)) // the ledger has no record of a guest that ended early
	case !suggestsStart(&j.View, verdict):
		return false
	}
	if at == "" {
		return false
	}
	h := p.s.host(at)
	if x := h.instance(g.uuid); !running(h) || h.frozen || x == nil || x.qemu() != nil || x.metadata().Role != ft.RolePrimary || x.stale() {
		return false
	}
	p.s.trace.add("%s: operator starts %s", h.name, g.name)
	p.s.fig.count("operator: virsh start")
	g.protected.desiredState = desiredState{}
	if h.kvm.Start(context.Background(), g.uuid) != nil {
		return false
	}
	h.instance(g.uuid).recordStartByHand()
	return true
}

// hostOfOrdinary returns the host of a guest whose owner removed its metadata before it had a replica, and then stopped it.
// Only the owner knows where to start such a guest. For any other guest the result is empty.
func (s *Sim) hostOfOrdinary(g *guest) ft.HostID {
	all := s.instances(g)
	if len(all) != 1 || all[0].dom.Metadata() != nil || g.protected.desiredState.stop == ft.StopNone {
		return ""
	}
	return all[0].at.name
}

// suggestsStart reports whether the leader refuses a failover because the guest is shut off on a live host, or because the host of
// its replica is lost.
func suggestsStart(v *ft.View, verdict assess.Verdict) bool {
	from, to := v.Host(verdict.Failover.From), v.Host(verdict.Failover.To)
	switch {
	case verdict.Safe():
		return false
	case to == nil || to.State != ft.StateAlive || !to.Fresh:
		return true
	case from == nil || from.State != ft.StateAlive:
		return false
	}
	g := from.Guest(verdict.Failover.UUID)
	return g != nil && !g.State.Active()
}
