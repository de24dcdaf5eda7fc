package cluster

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/sim/vtime"
)

// instance is the primary, secondary or replica of a protected guest on one host. Its state is in the host's simulated libvirt
// and QEMU (qemusim), which keep running without the agent.
type instance struct {
	s           *Sim
	at          *host
	d           *domain
	dom         *qemusim.Domain
	incarnation int // the incarnation of the guest that this instance belongs to; used only by the checks

	with       *qemusim.QEMU // its COLO partner at the last poll
	lost       time.Duration // when it lost that partner; 0 if it has not
	late       bool          // its monitor answers late, although the guest runs
	waiting    []func()      // commands that its monitor has not read yet
	runs       bool          // its mirrored guest was running at the last poll
	pausedAt   time.Duration // when its agent last asked libvirt to pause it, ignoring pauses that a task ended itself; 0 if never
	held       int           // the generation of the failover for which it was started paused, until it runs
	agreed     int           // the generation that a leader has bound it to or allowed it to drop, as far as its agent knows
	linked     time.Duration // since when it has reached its secondary or all required replicas; 0 if it does not
	rivalSince time.Duration // since when it has served as an old copy beside another instance; 0 if it does not
	// These fields describe a mirrored instance: how its owner stopped it, when the owner last started and defined it, and the
	// role in its last metadata.
	stopped   ft.Stop
	startedAt time.Duration
	definedAt time.Duration
	role      ft.Role
	procs     processes
	changed   qemusim.Content // what a user last wrote to its images while it was shut off
}

// protectedGuest is what the checks and the faults know about a guest in a COLO or mirrored pair.
type protectedGuest struct {
	pair        string
	incarnation int // the current incarnation, which each promotion increments
	generation  int // the highest generation that has protected it

	written      history
	plain        string        // its definition from before it was protected
	damaged      time.Duration // when a byte of a replica has last changed; 0: never
	shared       bool          // it has disks on shared storage
	reuse        reuse         // when it rewrites the blocks that it last discarded
	desiredState desiredState
	asked        uint64        // one more than the count of the last failover for which a promotion was requested
	ambush       *ambush       // nil if no fault is armed for its operations
	named        []opFault     // the faults that a scenario has chosen for its next operation
	losesAnswer  bool          // the next answer of an agent to one of its operations is lost
	redefined    bool          // its owner has overwritten the definition of one of its instances
	backupEnds   time.Duration // when its last backup is certainly over
}

// hostSettings are the protection settings of every host.
var hostSettings = protect.Settings{CheckpointDelay: 5 * time.Second, CompareTimeout: time.Second, HangAfter: 3 * time.Second}

func (x *instance) qemu() *qemusim.QEMU { return x.dom.QEMU } // nil: it does not run

// mode returns the instance's COLO mode ("primary", "secondary" or "none"), or the equivalent for a mirrored instance.
func (x *instance) mode() string {
	switch {
	case x.qemu() == nil:
		return "none"
	case !x.mirrored():
		return x.qemu().Mode
	case x.metadata().Role == ft.RolePrimary && x.replica() != nil:
		return "primary"
	case x.metadata().Role == ft.RoleSecondary && x.metadata().Replication.State == ft.ProtectionProtected && !x.metadata().Replication.Outdated && x.qemu().Run != "running":
		return "secondary"
	}
	return "none"
}

// metadata returns the instance's pair metadata. If the owner has removed it, the result describes an unprotected instance with
// its last known role.
func (x *instance) metadata() *ft.PairMetadata {
	if m := x.dom.Metadata(); m != nil || x.role == ft.RoleUnset {
		return m
	}
	return &ft.PairMetadata{Name: x.d.g.protected.pair, Role: x.role, Mechanism: ft.MechanismMirror, Replication: &ft.Replication{State: ft.ProtectionUnprotected}}
}

func (x *instance) hangs() bool { return x.qemu() != nil && x.qemu().Deaf() }

// deaf reports whether its monitor does not answer now.
func (x *instance) deaf() bool { return x.late || x.hangs() }

// serves reports whether the guest really answers its clients here.
func (x *instance) serves() bool { return x.at.up && x.dom.Serves() }

// inSync reports whether COLO checkpoints are possible or, for a mirrored instance, whether writes go to a replica.
func (x *instance) inSync() bool {
	if x.mirrored() {
		return x.replica() != nil
	}
	return x.qemu() != nil && x.qemu().InLockStep()
}

// gone reports whether the instance has been removed or is no longer active.
func (x *instance) gone() bool { return x.at.domain(x.d.g.uuid) != x.d || !x.d.state.Active() }

// kill ends its QEMU.
func (x *instance) kill() { x.at.kvm.End(x.d.g.uuid) }

// instance returns a guest's instance on this host, or nil.
func (h *host) instance(uuid string) *instance {
	if d := h.domain(uuid); d != nil {
		return d.instance
	}
	return nil
}

// instances returns all instances of a guest, ordered by host.
func (s *Sim) instances(g *guest) (all []*instance) {
	for _, h := range s.hosts {
		if x := h.instance(g.uuid); x != nil {
			all = append(all, x)
		}
	}
	return all
}

// kvmChanged updates the simulation's guests from a host's simulated libvirt.
func (s *Sim) kvmChanged(k *qemusim.Host) {
	h := s.host(k.Name)
	for _, g := range s.guests {
		if g.protected == nil {
			continue
		}
		dom, d := k.Domain(g.uuid), h.domain(g.uuid)
		if d != nil && (dom == nil || d.instance == nil || d.instance.dom != dom) {
			h.undefine(g.uuid)
			d = nil
		}
		if dom == nil {
			continue
		}
		st := ft.GuestShutOff
		if q := dom.QEMU; q != nil {
			st = map[string]ft.GuestState{"inmigrate": ft.GuestIncoming, "paused": ft.GuestPaused, "postmigrate": ft.GuestPaused, "io-error": ft.GuestPaused}[q.Run]
			switch {
			case q.Run == "running":
				st = ft.GuestRunning
			case q.Run == "inmigrate" && isReplica(dom.Metadata()):
				st = ft.GuestPaused
			}
		}
		if d == nil {
			d = h.define(g, st)
			d.instance = &instance{s: s, at: h, d: d, dom: dom}
		}
		if m := dom.Metadata(); m != nil {
			d.instance.role = m.Role
		}
		if st == ft.GuestRunning {
			d.instance.stopped = ft.StopNone
		}
		if d.state != st {
			d.state, d.since = st, s.now
		}
	}
	s.truth.dirty(h)
	h.libvirtChanged()
	s.stepped = true
}

// lockSteps lets qemusim settle, and then detects which connections between instances have broken or recovered.
func (s *Sim) lockSteps() {
	s.stepped = false
	if !s.shape.protects {
		return
	}
	s.kvm.Settle()
	for _, h := range s.hosts {
		for _, d := range h.domains {
			if d.instance != nil {
				d.instance.poll()
			}
		}
	}
}

// keepPolling polls the instances every second, so that guests write even when no agent queries them.
func (s *Sim) keepPolling() {
	s.lockSteps()
	s.after(time.Second, "guests write", s.keepPolling)
}

// poll updates what the simulator knows about the instance from its QEMU, and runs the commands that waited for its monitor.
func (x *instance) poll() {
	s, q := x.s, x.qemu()
	if x.mirrored() {
		x.follow()
		x.watchOldCopy()
	}
	x.recordLinked()
	if q == nil {
		x.with = nil
		x.lost = 0
		x.late = false
		x.waiting = nil
		return
	}
	if len(x.waiting) > 0 && !x.deaf() {
		waiting := x.waiting
		x.waiting = nil
		s.after(0, "monitor answers", func() {
			for _, do := range waiting {
				do()
			}
		})
	}
	if q.With != x.with {
		x.with, x.lost = q.With, 0
		if q.Mode == "secondary" && q.With != nil {
			x.incarnation = s.instanceOf(q.With).incarnation
		}
	}
	switch inLockStep := q.InLockStep(); {
	case x.with == nil:
	case inLockStep && x.lost != 0:
		x.lost = 0
		s.truth.dirty(x.at)
	case !inLockStep && x.lost == 0:
		s.breaks(x)
		s.truth.dirty(x.at)
	}
}

func (s *Sim) instanceOf(q *qemusim.QEMU) *instance { return s.host(q.Host().Name).instance(q.UUID()) }

// breaks handles the loss of an instance's COLO partner. QEMU may notice the loss at once; otherwise it blocks at the next
// checkpoint.
func (s *Sim) breaks(x *instance) {
	x.lost = max(1, s.now)
	at, q := x.lost, x.qemu()
	if s.chance(0.6) {
		s.after(s.between(10*time.Millisecond, 1500*time.Millisecond), "COLO ends with an error", func() {
			if x.lost == at && x.qemu() == q && q.With == x.with && x.at.up && !q.Hangs {
				q.Break()
			}
		})
	}
}

// instant is a clock whose waits return immediately. It is used to build the initial pairs.
type instant struct{ now time.Time }

func (c *instant) Now() time.Time { return c.now }

func (c *instant) WithTimeout(ctx context.Context, _ time.Duration) (context.Context, context.CancelFunc) {
	return ctx, func() {}
}

func (c *instant) Wait(_ context.Context, d time.Duration, ready func() bool) error {
	if !ready() {
		c.now = c.now.Add(d)
	}
	return nil
}

func (c *instant) Go(context.Context, func(context.Context)) (stop func()) { return func() {} }

// maker stands in for the other hosts while a pair is built before the simulation starts.
type maker struct{ peers }

func (m maker) BuildSecondary(ctx context.Context, at ft.HostID, b wire.CreateSecondary) (wire.Endpoint, error) {
	return m.a.s.host(at).firstDriver().Replicas.Build(ctx, b)
}

func (m maker) DropSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return m.a.s.host(at).firstDriver().Replicas.Drop(ctx, r)
}

func (maker) BudgetShare(context.Context, ft.HostID, wire.ShareRequest) (wire.Share, error) {
	return wire.Share{}, nil
}

func (maker) Silent(context.Context, ft.HostID) bool { return false }

// unasked is a protect.Leases that approves every order without asking a leader.
type unasked struct{ protect.Leases }

func (unasked) ConfirmForOrder(context.Context, string, ft.PairMetadata, bool) error { return nil }

// firstDriver returns a mirror driver for a host that has no agent yet. The driver never asks a leader, and its engine also has
// the COLO driver.
func (h *host) firstDriver() (d *mirror.Driver) {
	a := &agent{host: h}
	a.terms = h.s.o.Mutants.termGate(h)
	o := a.hostOptions()
	o.Peers = maker{peers{a}}
	o.Files.Data = new(statefile.Memory)
	o.Files.Run = new(statefile.Memory)
	o.Files.Stat = nil
	o.Tap = func(v any) {
		switch o := v.(type) {
		case *protect.Engine:
			o.Leases = unasked{o.Leases}
		case *protect.Driver:
			if m, ok := (*o).(*mirror.Driver); ok {
				d = m
			}
		}
	}
	a.assemble(o)
	return d
}

// firstOrder is the ID of the orders that create the initial pairs before the simulation starts.
const firstOrder = "first"

// protect makes a running guest the primary of a pair.
func (s *Sim) protect(g *guest, at, peer *host, strict bool, kind ft.Mechanism) {
	ctx := clock.With(context.Background(), &instant{now: vtime.At(0)})
	err := at.firstDriver().Execute(ctx, protect.AlreadyServing(ctx), ft.Order{
		ID: firstOrder, Strict: strict, Move: ft.Move{Pair: g.protected.pair, Domain: g.name, To: peer.name},
		Pair: ft.Pair{Name: g.protected.pair, Mechanism: kind, Primary: &ft.Instance{Domain: g.name, Host: at.name, UUID: g.uuid}},
	}, false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
	if err != nil {
		panic("simulator: a pair cannot be made where nothing goes wrong: " + err.Error())
	}
}
