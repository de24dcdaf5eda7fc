package cluster

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/protect"
	"ftagent/internal/sim/raftsim"
)

// leaderLink implements host.Leader.
type leaderLink struct{ *agent }

func (a leaderLink) ReportSoon()      { a.kick() }
func (a leaderLink) Highest() ft.Term { return a.terms.Highest() }

func (a leaderLink) Admit(t ft.Term) error {
	a.sees(t)
	return a.terms.Admit(t)
}

func (a leaderLink) RequireLeader(peer ft.HostID, does string) error {
	if a.leadership().Leader != peer {
		return &ft.Fault{Code: ft.FaultForbidden, Text: "only the leader " + does}
	}
	return nil
}

func (a leaderLink) AskThroughOthers(ctx context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
	return a.askThroughOthers(ctx, q)
}

// Ask also lets a fault strike just when the leader has allowed a promotion.
func (a leaderLink) Ask(ctx context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
	r, err := a.ask(ctx, q)
	p := promotionOf(ctx)
	if p == nil || err != nil {
		return r, err
	}
	if a.s.o.Mutants.Promotion {
		r.Decision = ft.LeaseGranted
	}
	if r.Decision == ft.LeaseGranted && !p.allowed {
		p.allowed = true
		a.s.script.reaches(momentPermission)
		a.s.strikePromotion(a.agent)
	}
	return r, nil
}

// ask sends a request for a lease to the leader, which answers from the ledger.
func (a *agent) ask(ctx context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
	l := a.leadership()
	if l.Leader == "" {
		return wire.LeaseAnswer{}, raftsim.ErrNotLeader
	}
	r, err := request(ctx, a, l.Leader, "lease", lease.CallTimeout, func(b *agent, reply func(wire.LeaseAnswer, error)) { b.grantLease(q, reply) })
	if err == nil {
		a.answered(q, r)
	}
	return r, err
}

// answered records the leader's answer to a lease request for the checks.
func (a *agent) answered(q wire.LeaseRequest, r wire.LeaseAnswer) {
	if r.Decision == ft.LeaseWait {
		a.mustPause[q.Instance.UUID] = a.s.now
	}
	if x := a.instance(q.Instance.UUID); x != nil && r.Decision == ft.LeaseGranted && (q.Standalone && x.mirrored() || q.Instance.Bound && r.Record.Bound == q.Instance.Generation) {
		x.agreed = q.Instance.Generation
	}
}

// confirm asks whether a primary may serve without its secondary, and counts the secondaries that are permanently dropped. The
// Unconfirmed mutant skips the request.
func (a *agent) confirm(drop bool, ask func() error) error {
	if a.s.o.Mutants.Unconfirmed {
		return nil
	}
	err := ask()
	if err == nil && drop {
		a.s.fig.count("(secondaries released)")
	}
	return err
}

// leases wraps protect.Leases so that the checks see what the tasks on a primary request from the lease enforcer.
type leases struct {
	protect.Leases
	a *agent
}

func (l leases) Confirm(ctx context.Context, uuid string, m ft.PairMetadata, drop bool) error {
	return l.a.confirm(drop, func() error { return l.Leases.Confirm(ctx, uuid, m, drop) })
}

func (l leases) ConfirmForOrder(ctx context.Context, uuid string, m ft.PairMetadata, drop bool) error {
	return l.a.confirm(drop, func() error { return l.Leases.ConfirmForOrder(ctx, uuid, m, drop) })
}

func (l leases) Claim(ctx context.Context, uuid string) func(bool) {
	return l.a.claimed(uuid, l.Leases.Claim(ctx, uuid))
}

// leaseHost wraps lease.Host so that the checks see what the lease enforcer does.
type leaseHost struct {
	lease.Host
	a *agent
}

func (h leaseHost) Pause(ctx context.Context, uuid string) error {
	a, x := h.a, h.a.instance(uuid)
	if !a.pausing[uuid] {
		a.pausing[uuid] = true
		a.s.fig.count("(primaries paused)")
		if x != nil && x.qemu() != nil && x.qemu().Run == "running" && a.s.now > a.mustPause[uuid]+interruptFor && a.drills[uuid] == 0 {
			a.s.checkPause(a, x)
		}
	}
	if x != nil {
		x.pausedAt = a.s.now
	}
	if a.s.o.Mutants.Without.spares(x) {
		return nil
	}
	return h.Host.Pause(asGuard(ctx), uuid)
}

func (h leaseHost) Destroy(ctx context.Context, uuid string) error {
	if h.a.s.o.Mutants.Without.spares(h.a.instance(uuid)) {
		return nil
	}
	return h.Host.Destroy(ctx, uuid)
}

// interruptFor is how long a pause may lag behind its cause, because a running order has to end first.
const interruptFor = 100 * time.Millisecond

func (h leaseHost) Resume(ctx context.Context, uuid string) error {
	err := h.Host.Resume(asGuard(ctx), uuid)
	if x := h.a.instance(uuid); err == nil && x != nil {
		h.a.s.fig.count("(paused primaries that were resumed)")
		x.revive()
	}
	return err
}

func (h leaseHost) Restore(ctx context.Context, uuid string) error {
	return h.Host.Restore(asGuard(ctx), uuid)
}

func (h leaseHost) Start(ctx context.Context, uuid string) error {
	err := h.a.kvm.Start(ctx, uuid)
	if x := h.a.instance(uuid); err == nil && x != nil {
		h.a.s.fig.count("(primaries started with their host)")
		x.procs.booted = x.qemu()
		x.revive()
	}
	return err
}

func (h leaseHost) StartPaused(ctx context.Context, uuid string) error {
	product := h.a.product
	withHost := product.WithHealth(product.Workers().Guest(uuid)).StartDue
	if !withHost {
		h.a.s.fig.count(countRestarted)
	}
	err := h.a.kvm.StartPaused(ctx, uuid)
	if x := h.a.instance(uuid); err == nil && x != nil && withHost {
		h.a.s.fig.count("(primaries started with their host)")
		x.procs.booted = x.qemu()
	}
	return err
}

// Outdated is called with each lease that is granted. A guest that its owner has started is legitimate from then on.
func (h leaseHost) Outdated(uuid string, generation int) {
	a := h.a
	h.Host.Outdated(uuid, generation)
	x := a.instance(uuid)
	if x == nil || x.qemu() == nil || x.procs.byHand != x.qemu() {
		return
	}
	if g := x.d.g.protected; a.s.truth.ledger.FailoverRecord(g.pair).Host == a.name {
		x.procs.byHand = nil
		if x.revive() {
			g.desiredState = desiredState{}
		}
	}
}

// revive makes x the guest's current incarnation, as after a failed failover. It reports whether anything changed.
func (x *instance) revive() bool {
	if x.incarnation == x.d.g.protected.incarnation {
		return false
	}
	x.incarnation = x.s.nextIncarnation(x)
	return true
}

// claimed records that a task pauses the guest, for checkDesiredState. It returns a wrapper of end, the function that ends the
// claim.
func (a *agent) claimed(uuid string, end func(resumed bool)) func(resumed bool) {
	x := a.instance(uuid)
	if x == nil {
		return end
	}
	before := x.pausedAt
	x.pausedAt = a.s.now
	return func(resumed bool) {
		x.pausedAt = a.s.now
		if resumed {
			x.pausedAt = before
		}
		end(resumed)
	}
}
