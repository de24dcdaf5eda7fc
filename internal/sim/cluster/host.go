package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/livemigrate"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/sim/raftsim"
	"ftagent/internal/sim/vtime"
)

// host is a machine: its libvirt, and everything that remains when its agent dies.
type host struct {
	s     *Sim
	name  ft.HostID
	index int

	up         bool // if false it has crashed or hangs
	left       bool // its agent has left the cluster properly
	gone       bool // it is permanently gone
	forsaken   bool // an operator has declared it permanently gone
	absent     bool // it has not joined yet
	capacity   ft.Resources
	eaten      ft.Resources // used by something other than guests
	labels     []labelling  // oldest first
	cordoned   bool
	cordonedAt time.Duration
	skew       time.Duration // offset of its clock
	tolerance  ft.Tolerance  // its failover.tolerate_silence
	rate       vtime.Rate    // rate of its clock

	avail    []publishing    // newest last
	domains  []*domain       // by UUID
	frozen   bool            // libvirt does not answer
	starting bool            // libvirt is being restarted
	boots    int             // how often it has been booted again
	daemons  int             // how often its libvirtd has been restarted
	tmpfs    statefile.Store // emptied by a boot
	noStart  time.Duration   // until this time, starting a guest from its replica fails here
	slow     bool            // instead of refusing such a start, libvirt does not answer and executes it later
	kvm      *qemusim.Host   // libvirt and QEMU of its COLO and mirrored guests
	monitors []*monitor      // connections to their QEMUs

	// The following state survives a restart of the agent.
	highest ft.Term
	kept    []livemigrate.StoredOrder
	epoch   uint64
	voter   *raftsim.Server // nil: it has never voted
	old     bool            // its agent is of the previous release
	disk    statefile.Store

	dog   watchdog
	fled  bool          // its agent disarmed the watchdog and exited without reaching a leader
	off   time.Duration // when its fence device last switched it off
	agent *agent        // nil: it does not run
	// These times are for the checks: when the agent was last able to act, since when it has been continuously able to act, and
	// when it was last out of contact with a leader.
	ableAt, ableSince, unheard time.Duration
	renewed                    time.Duration // when the last report was sent that a leader has accepted
	connectedSince             time.Duration // since when it has been up with no link cut; 0 if it is not
	lostLedger                 time.Duration // when its copy of the ledger was damaged
	seen                       ft.Term       // the highest term in any message to its agent, counted by the checks themselves
}

// labelling holds the labels from a point in time on.
type labelling struct {
	at     time.Duration
	labels ft.Labels
}

// domain is a guest on a host, as its libvirt knows it.
type domain struct {
	g        *guest
	state    ft.GuestState
	job      *job      // migration away from this host
	instance *instance // nil unless the guest is in a COLO pair or mirrored
	since    time.Duration
}

// guest is what all domains of a guest have in common.
type guest struct {
	uuid, name string
	pair       *ft.PairMetadata
	demand     ft.Resources
	copyGiB    int64
	// others is when something other than ftagent last moved, started or stopped the guest, or changed its metadata.
	others    time.Duration
	doubled   bool            // an external action has started it on two hosts
	protected *protectedGuest // nil: it is in no COLO or mirrored pair
}

func (h *host) labelsNow() ft.Labels { return h.labels[len(h.labels)-1].labels }

// labelsSeenBy returns the labels that another host's membership has. Labels spread as fast as other news, and do not
// cross a cut.
func (h *host) labelsSeenBy(a *host) ft.Labels {
	if a == h {
		return h.labelsNow()
	}
	until := h.s.net.NewsUntil(a, h, labelLag)
	for k := len(h.labels) - 1; k > 0; k-- {
		if h.labels[k].at <= until {
			return h.labels[k].labels
		}
	}
	return h.labels[0].labels
}

// labelLag is the longest time until other hosts see new labels.
const labelLag = 1500 * time.Millisecond

func (h *host) domain(uuid string) *domain {
	if i, found := h.find(uuid); found {
		return h.domains[i]
	}
	return nil
}

func (h *host) find(uuid string) (i int, found bool) {
	return slices.BinarySearchFunc(h.domains, uuid, func(d *domain, id string) int { return strings.Compare(d.g.uuid, id) })
}

func (h *host) define(g *guest, st ft.GuestState) *domain {
	d := &domain{g: g, state: st, since: h.s.now}
	i, _ := h.find(g.uuid)
	h.domains = slices.Insert(h.domains, i, d)
	h.s.truth.dirty(h)
	h.libvirtChanged()
	return d
}

func (h *host) undefine(uuid string) {
	h.domains = slices.DeleteFunc(h.domains, func(d *domain) bool { return d.g.uuid == uuid })
	h.s.truth.dirty(h)
	h.libvirtChanged()
}

func (d *domain) become(h *host, st ft.GuestState) {
	d.state, d.since = st, h.s.now
	h.s.truth.dirty(h)
	h.libvirtChanged()
}

func (h *host) libvirtChanged() {
	if h.agent != nil && !h.frozen {
		h.agent.kick()
		if h.s.o.Mutants.Without != PauseAtStart {
			h.agent.product.Workers().Changed("")
		}
	}
}

// used returns the resources used by active guests and by others.
func (h *host) used() ft.Resources {
	u := h.eaten
	for _, d := range h.domains {
		if d.state.Active() {
			u = u.Add(d.guest().ResourcesUsed())
		}
	}
	return u
}

func (d *domain) guest() ft.Guest {
	g := ft.Guest{UUID: d.g.uuid, Name: d.g.name, State: d.state, Demand: d.g.demand, CopyGiB: d.g.copyGiB}
	if d.g.pair != nil {
		g.Pair = new(*d.g.pair)
	}
	if d.instance != nil {
		g.Pair = d.instance.dom.Metadata() // it is replaced, never changed
		is := d.instance.dom.Guest()
		g.State = is.State
		g.Disks = is.Disks
		g.Sources = is.Sources
		if g.Pair != nil && g.Pair.Role == ft.RolePrimary && (g.State == ft.GuestPaused) == (d.instance.stopped == ft.StopPaused) {
			g.Stopped = d.instance.stopped
		}
		if d.instance.qemu() == nil && d.instance.dom.Killed && g.Pair != nil && g.Pair.Role == ft.RolePrimary {
			g.Stopped = ft.StopCrashed
		}
		if q := d.instance.qemu(); q != nil && q.ByOwner && g.Pair != nil && g.Pair.Role == ft.RolePrimary { // or by its agent, through libvirt
			g.Stopped = ft.StopPaused
		}
	}
	return g
}

func (h *host) guests() []ft.Guest {
	out := make([]ft.Guest, 0, len(h.domains))
	for _, d := range h.domains {
		out = append(out, d.guest())
	}
	return out
}

// Index, Up, Talks and Process implement netsim.Node; Old and RoleChanged add raftsim.Node.
func (h *host) Index() int   { return h.index }
func (h *host) Up() bool     { return h.up }
func (h *host) Talks() bool  { return h.up && !h.absent && h.agent != nil && !h.agent.proc.Frozen() }
func (h *host) Old() bool    { return h.old }
func (h *host) RoleChanged() { h.agent.roleChanged() }

func (h *host) Process() *vtime.Process {
	if h.agent == nil {
		return nil
	}
	return h.agent.proc
}

// clock returns the host's own time.
func (h *host) clock() time.Time { return vtime.At(h.rate.Own(h.s.now) + h.skew) }

// drawRate returns a random rate for a wrong clock, between a twentieth of and five times the true rate. It applies until the
// faults end.
func (s *Sim) drawRate() vtime.Rate {
	return vtime.Rate{Percent: []int64{5, 10, 20, 35, 60, 100, 200, 500}[s.rng.IntN(8)], Until: s.shape.storm}
}

// agent is the process on a host. Its state is lost when it stops.
type agent struct {
	*host
	proc *vtime.Process

	terms        termGate
	orders       livemigrate.Orders
	reservations livemigrate.Reservations
	known        ft.Leadership

	started  time.Duration
	seq      uint64
	reported time.Duration // time of the last report
	planned  time.Duration // time of the next report; 0: none
	told     ft.Leadership
	last     *ft.Report // from libvirt's last answer

	shutsDown bool // its host is shutting down

	lead *lead // nil unless the host is a voter
	protection
}

// isCordoned reports whether the host refuses new guests and replicas. Like the real agent, it also does so during a shutdown.
func (a *agent) isCordoned() bool { return a.cordoned || a.shutsDown }

// termGate is the part of livemigrate.TermGate that a host uses.
type termGate interface {
	Admit(ft.Term) error
	Highest() ft.Term
}

// after makes the agent do something later. It does not happen if the agent is dead by then. If the agent is frozen, it
// happens when the agent thaws.
func (a *agent) after(d time.Duration, what string, do func()) {
	a.proc.After(d, what, do)
}

// run runs code of the product in a thread of the agent, until it first waits.
func (a *agent) run(ctx context.Context, what string, work func(context.Context)) {
	a.proc.Run(ctx, what, work)
}

// startAgent starts the host's agent with what is on its disk.
func (h *host) startAgent() {
	h.s.boots++
	h.epoch++
	a := &agent{host: h, proc: h.s.loop.Start(), started: h.s.now}
	h.agent = a
	h.left = false
	a.proc.Rate = h.rate
	a.terms = h.s.o.Mutants.termGate(h)
	h.s.net.Forget(h)
	a.orders = livemigrate.Reopen(h.kept)
	h.s.trace.add("%s: agent starts", h.name)
	a.startProtection()
	a.resumeAll()
	if h.votes() {
		a.startVoting()
	}
	a.after(h.s.between(0, 200*time.Millisecond), "report", a.kick)
	a.after(time.Second, "gossip", a.gossip)
	h.s.net.Changed()
}

// stopAgent ends the agent. Guests and migrations continue (guarantee 8).
func (h *host) stopAgent(goodbye bool) {
	if h.agent == nil {
		return
	}
	h.s.trace.add("%s: agent ends", h.name)
	before := h.s.truth.digest(h)
	h.agent.proc.Kill()
	h.releaseWatchdog()
	if v := h.voter; v != nil {
		if v.Leads {
			h.s.leaderDied()
		}
		v.Stop()
	}
	h.agent, h.left = nil, goodbye
	if h.s.truth.digest(h) != before {
		h.s.fail(checkDeath, "the end of the agent of %s has changed its guests", h.name)
	}
	h.s.net.Changed()
}

func (a *agent) freeze(d time.Duration) {
	a.proc.FrozenUntil = max(a.proc.FrozenUntil, a.s.now+d)
	a.s.net.Changed()
	a.s.after(d, "thaw", a.thaw)
}

// thaw lets a frozen agent continue with everything that has waited for it.
func (a *agent) thaw() {
	if a.proc.Thaw() {
		a.s.net.Changed()
	}
}

// gossip brings news of the leadership to a host that has missed it.
func (a *agent) gossip() {
	b := a.s.hosts[a.s.rng.IntN(len(a.s.hosts))]
	if b.agent != nil && a.s.net.Connected(a, b) {
		a.follow(b.agent.known)
		b.agent.follow(a.known)
	}
	a.after(time.Second, "gossip", a.gossip)
}

// follow adopts a newer leadership, and admits no lower term from then on.
func (a *agent) follow(l ft.Leadership) {
	if a.proc.Frozen() || l.Term <= a.known.Term {
		return
	}
	a.known = l
	a.sees(l.Term)
	_ = a.terms.Admit(l.Term) // storing the term never fails in the simulator
	a.kick()
}

// sees records, for the checks, a term that a message has told the agent.
func (a *agent) sees(t ft.Term) { a.seen = max(a.seen, t) }

// leadership returns the leader according to raft on a voter, and according to membership elsewhere.
func (a *agent) leadership() ft.Leadership {
	if v := a.voter; v != nil && v.Leader != "" {
		return ft.Leadership{Leader: v.Leader, Term: v.Term}
	}
	return a.known
}

// roleChanged is called when raft reports a change.
func (a *agent) roleChanged() {
	if a == nil || a.proc.Dead() {
		return
	}
	if l := a.leadership(); l.Term > a.known.Term && l.Leader != "" {
		a.follow(l)
	}
	if a.lead != nil {
		a.lead.wake()
	}
}
