package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/lease"
	"ftagent/internal/protect"
	"ftagent/internal/sim/qemusim"
)

// Mirrored pairs: one guest runs, and its disks have a replica on another host. The guest writes all the time. Only the
// simulator knows which of these writes each half's disks have.

const (
	checkLacks Check = "12 no guest starts from disks that lack a write"
	checkLeft  Check = "12 no guest writes without a replica that may be started"
)

// settings returns the settings of every host.
func (s *Sim) settings() protect.Settings {
	c := hostSettings
	c.FenceAfter = s.shape.settings.Failover.FenceAfter
	if c.HoldWrites = lease.WritesWait(c.FenceAfter, s.shape.watchdogs && !s.o.Mutants.Brief); s.o.Mutants.Unheld {
		c.HoldWrites = 0
	}
	return c
}

// data describes the disks of a mirrored half.
type data struct {
	runs    bool          // the guest runs here
	writes  bool          // and so does its host
	joined  int           // the generation under which they were last copied in full, or brought up to date
	lacks   bool          // they lack a write that the guest was told is complete
	misses  bool          // they lack a write that the guest will be told is complete as soon as it continues
	unable  bool          // this is excused: the agent of the guest's host could not pause the guest in time
	wroteOn *host         // where the guest wrote without them; see host.forsaken
	parted  time.Duration // since when the connection to them is closed; 0: it is not
	waits   bool          // a write has been waiting for them since then
	expired bool          // QEMU waits no longer
	// generation is the one under which they last received writes. During a failover their metadata still have an older
	// one.
	generation int
	from       *qemusim.QEMU // the process that they received them from
}

// processes are those of a mirrored half about which the checks know something.
type processes struct {
	arrived   *qemusim.QEMU // its guest came in a switchover, and has continued
	left      *qemusim.QEMU // its guest has continued on another host
	byHand    *qemusim.QEMU // its owner has made it run, and no leader has agreed yet
	started   *qemusim.QEMU // its owner has started it
	booted    *qemusim.QEMU // it was started with its host
	last      *qemusim.QEMU // the last one in which the guest has run here
	suspended *qemusim.QEMU // its mirroring was suspended for a backup
}

func (x *half) mirrored() bool {
	m := x.metadata()
	return m != nil && m.Mechanism == ft.MechanismMirror
}

// isReplica reports whether a half is a complete replica. libvirt shows its process as paused.
func isReplica(m *ft.PairMark) bool {
	return m != nil && m.Mechanism == ft.MechanismMirror && m.Role == ft.RoleSecondary && m.Replication != nil && m.Replication.State == ft.ProtectionProtected
}

// writesTo reports whether the guest's writes go to another half or wait for it.
func (x *half) writesTo(o *half) (goes, copied bool) {
	if x.qemu() == nil || o.metadata() == nil || o.metadata().Replication == nil {
		return false, false
	}
	return x.qemu().WritesTo(o.at.kvm, o.metadata().Replication.Generation)
}

// replica returns the newest replica that a mirrored guest writes to, or nil.
func (x *half) replica() (newest *half) {
	for _, o := range x.s.halves(x.d.g) {
		if goes, _ := x.writesTo(o); o != x && goes && (newest == nil || o.metadata().Replication.Generation > newest.metadata().Replication.Generation) {
			newest = o
		}
	}
	return newest
}

// write updates what each half's disks have, from one event to the next.
func (x *half) write() {
	q := x.qemu()
	runs := q != nil && q.Run == "running"
	if runs && (!x.data.runs || x.procs.last != q) {
		x.begins()
	}
	if runs && !q.Unplugged {
		q.Wrote++
	}
	if !runs && x.data.runs && x.procs.byHand == q {
		x.procs.byHand = nil
	}
	// An old primary that is not paused yet writes, too, but no longer for the guest.
	is := runs && x.at.up && !q.Deaf() && x.life == x.d.g.protected.life
	x.data.runs, x.data.writes = runs, is
	for _, o := range x.s.halves(x.d.g) {
		if o == x || o.data.writes {
			continue
		}
		if len(x.dom.Definition().Disks) == 0 { // all its disks are on shared storage
			o.data.lacks = false
			continue
		}
		goes, copied := x.writesTo(o)
		if goes {
			o.data.generation, o.data.from = o.metadata().Replication.Generation, q
		} else if o.data.generation > 0 && q != nil {
			goes, copied = q.WritesTo(o.at.kvm, o.data.generation)
		}
		if o.data.waits = o.data.waits || o.data.parted != 0 && is && goes; goes && o.data.waits && o.data.expired && !o.data.misses {
			x.fails(o)
		}
		switch {
		case goes && copied && o.data.joined != o.data.generation:
			o.data = data{joined: o.data.generation, generation: o.data.generation, from: q}
		case is && !goes:
			if o.data.from == q {
				x.checkLeft(o, x.unheard())
			}
			// Until a leader has heard that the owner has started the guest anew, it takes the replica for current.
			anew := x.procs.started == q && o.data.from != q && !x.at.heardSince(x.startedAt, 2*knownAfter)
			o.data.lacks, o.data.unable, o.data.wroteOn = true, anew, x.at
		case is && o.data.misses && !o.data.lacks:
			unable := !x.at.couldPause() && !x.at.resetsBefore(o.data.parted) || x.procs.byHand == q // virsh resume of a paused guest
			x.checkLeft(o, unable)
			o.data.lacks, o.data.unable = true, unable
		}
		if goes {
			x.awaits(o)
		}
		if is && goes && o.data.lacks && x.at.couldPause() && x.procs.byHand != q { // this ends what excused it
			o.data.lacks = false
			x.checkLeft(o, false)
			o.data.lacks = true
		}
	}
}

// begins is called when the guest has been started or resumed here.
func (x *half) begins() {
	s, q := x.s, x.qemu()
	if x.procs.byHand != q {
		s.checkContinues(x)
		s.checkData(x)
		s.checkWish(x)
		if x.procs.last != q {
			s.checkRivals(x)
		}
	} else if q.Source() != nil && x.procs.arrived != q && x.metadata().Role == ft.RolePrimary {
		s.checkContinues(x)
	}
	x.data, x.procs.last = data{}, q // the disks are no replica any more
}

// checkLeft is called when a guest is told that a write is complete which this replica lacks. By then nobody may start the replica any
// more: its process has ended, it is outdated, or the ledger says that it is outdated.
func (x *half) checkLeft(o *half, excused bool) {
	m, w := o.metadata(), x.s.truth.ledger.ServeRecord(x.d.g.protected.pair)
	if !o.data.lacks && !excused && o.qemu() != nil && isReplica(m) && !m.Replication.Outdated && m.Replication.Generation > w.Generation {
		x.s.fail(checkLeft, "%s writes on %s without its replica on %s: %s", x.d.g.name, x.at.name, o.at.name, x.s.whereHalves(x.d.g))
	}
}

// unheard reports whether no leader knows yet that the guest has been started here.
func (x *half) unheard() bool {
	f := x.s.truth.ledger.ServeRecord(x.d.g.protected.pair).Failover
	return f != nil && f.To == x.at.name && f.Phase != ft.FailoverDone
}

// links is what an agent has stored about the connections of its guests.
type links map[string]string

func (l links) Recall(uuid string) string { return l[uuid] }

func (l links) Keep(uuid, text string) error {
	l[uuid] = text
	return nil
}

// awaits makes writes that wait for a replica fail after their time. The guest is told that they are complete, and the
// replica lacks them.
func (x *half) awaits(o *half) {
	s, q := x.s, x.qemu()
	closed := o.qemu() == nil || !s.net.Link(x.at, o.at)
	switch {
	case !closed && o.hangs(): // writes that have not waited for too long wait for as long as it hangs
		o.data.expired = false
		return
	case !closed:
		if o.data.parted != 0 {
			q.Reconnect(o.at.kvm, o.metadata().Replication.Generation)
		}
		o.data.parted, o.data.waits, o.data.expired = 0, false, false
		return
	case o.data.parted != 0:
		return
	}
	since := max(1, s.now)
	o.data.parted, o.data.waits = since, x.data.writes
	s.after(q.HoldsWrites(o.at.kvm, o.data.generation), "writes to a replica fail", func() {
		if x.at.half(x.d.g.uuid) != x || o.at.half(o.d.g.uuid) != o || x.qemu() != q || o.data.parted != since {
			return
		}
		if goes, _ := x.writesTo(o); !goes {
			return
		}
		o.data.expired = true
		x.write()
	})
}

// fails makes the writes to a replica fail that have waited for it.
func (x *half) fails(o *half) {
	s, q, g := x.s, x.qemu(), o.metadata().Replication.Generation
	s.trace.add("%s: writes to the replica of %s on %s fail", x.at.name, x.d.g.name, o.at.name)
	s.fig.count("(writes to a replica failed)")
	o.data.misses = true
	q.Reconnect(o.at.kvm, g) // the old connection has ended
	s.after(0, "QEMU says so", func() {
		q.Emit("QUORUM_REPORT_BAD", fmt.Sprintf(`{"node-name":"nbd%d","error":"Input/output error"}`, g))
	})
}

// unanswered reports whether a guest of this host has written to a replica that its host's kernel does not reach (sockdiag.Unanswered).
func (a *agent) unanswered(address string, port int) (bool, error) {
	for _, d := range a.domains {
		if d.half == nil || d.half.qemu() == nil {
			continue
		}
		for _, o := range a.s.halves(d.g) {
			cut := o.data.waits && a.s.now-o.data.parted > 2*time.Second && !a.s.net.Link(a.host, o.at)
			if cut && o.at.kvm.Address == address && o.metadata().Replication.Ports.NBD == port {
				return true, nil
			}
		}
	}
	return false, nil
}

// checkData is called when a guest starts or resumes.
func (s *Sim) checkData(x *half) {
	if !x.data.lacks {
		return
	}
	x.data.lacks = false
	if x.data.unable {
		s.fig.count("(excused: a replica lacks a write, see data.unable)")
		return
	}
	if x.data.wroteOn != nil && x.data.wroteOn.forsaken {
		s.fig.count("(an operator gave up the host with the last writes)")
		return
	}
	if f := s.truth.ledger.ServeRecord(x.d.g.protected.pair).Failover; f != nil && f.To == x.at.name && f.Detail != "" {
		s.fig.count("(an operator insisted on a replica that lacks a write)")
		return
	}
	s.fail(checkLacks, "%s runs on %s, whose disks lack what it has written: %s", x.d.g.name, x.at.name, s.whereHalves(x.d.g))
}

// Start starts a guest. If a leader requested it, a mirrored guest starts from its replica.
func (l libvirt) Start(ctx context.Context, uuid string) error {
	if x := l.a.half(uuid); x != nil && x.qemu() == nil && x.mirrored() && x.metadata().Role == ft.RolePrimary && x.metadata().Replication.Generation > 0 {
		if l.a.s.now < l.a.noStart {
			return errors.New("cannot allocate memory")
		}
		l.a.s.checkPromoted(x)
		x.life = l.a.s.lives(x)
	}
	return l.Host.Start(ctx, uuid)
}

// start makes the operator start a mirrored guest that is shut off: where the leader suggests it, or where the guest
// last served if it has no replica that could be started.
func (p *operator) start(l *lead, g *guest) bool {
	j := l.judge(g.protected.pair)
	is, record := j.Verdict, j.Status.Record
	at := is.Failover.From
	switch {
	case record.Failing():
		return false
	case is.Failover.To == "":
		at = cmp.Or(record.Host, at) // the ledger has no record of a guest that ended early
	case !suggestsStart(&j.View, is):
		return false
	}
	if at == "" {
		return false
	}
	h := p.s.host(at)
	if x := h.half(g.uuid); !running(h) || h.frozen || x == nil || !x.mirrored() || x.qemu() != nil || x.metadata().Role != ft.RolePrimary {
		return false
	}
	p.s.trace.add("%s: operator starts %s", h.name, g.name)
	p.s.fig.count("operator: virsh start")
	g.protected.wish = wish{}
	return h.kvm.Start(context.Background(), g.uuid) == nil
}

// suggestsStart reports whether the leader refuses a failover because the guest is shut off on a live host, or because the host of
// its replica is lost.
func suggestsStart(v *ft.View, is leader.Verdict) bool {
	from, to := v.Host(is.Failover.From), v.Host(is.Failover.To)
	switch {
	case is.Unsafe == "":
		return false
	case to == nil || to.State != ft.StateAlive || !to.Fresh:
		return true
	case from == nil || from.State != ft.StateAlive:
		return false
	}
	g := from.Guest(is.Failover.UUID)
	return g != nil && !g.State.Active()
}
