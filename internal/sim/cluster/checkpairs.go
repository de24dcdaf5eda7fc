package cluster

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/lease"
	"ftagent/internal/sim/netsim"
	"ftagent/internal/sim/vtime"
)

// The checks of COLO and mirrored pairs.
const (
	checkServe   Check = "11 no split brain"
	checkStale   Check = "11 no outdated or stale secondary is promoted"
	checkPaused  Check = "11 nobody pauses while a leader with a majority hears it"
	checkWritten Check = "11 the failover is in the ledger before the promotion"
	checkOne     Check = "11 one half serves in the end"
	checkKept    Check = "11 nothing that may be needed is ended"
	checkData    Check = "11 a guest keeps its disk"

	checkVoid     Check = "11 a secondary that was asked to serve never protects again"
	checkPromised Check = "11 what counts as protected can be taken over"
)

// ableFor is how long an agent that could not act (dead, frozen or without its libvirt) may take to pause a primary that
// must be paused.
const ableFor = 7 * time.Second

// recordAble records whether the agent is able to act and whether it is in contact with a leader.
func (a *agent) recordAble() {
	h, s := a.host, a.s
	if h.frozen || slices.ContainsFunc(h.domains, func(d *domain) bool { return d.instance != nil && d.instance.late }) {
		h.ableSince, h.unheard = s.now, s.now
		return
	}
	if s.now-h.ableAt > 3*lease.CheckEvery/2 {
		h.ableSince, h.unheard = s.now, s.now
	}
	h.ableAt = s.now
	l := a.leadership().Leader
	heard := l != "" && s.net.Loss == 0 && s.net.Late == 0 && s.net.Link(h, s.host(l))
	if heard {
		b := s.host(l).agent
		heard = b != nil && !b.proc.Frozen() && b.lead != nil && b.lead.Leading() && b.voter.Leads
	}
	if !heard {
		h.unheard = s.now
	}
}

// couldBePaused reports whether the agent has been able to act for long enough to pause the instance. A restarted agent may count
// the lease of a COLO guest from its own start. That of a mirrored guest comes from the heartbeats, which the relay remembers.
func (x *instance) couldBePaused() bool {
	h, now := x.at, x.s.now
	if h.agent == nil || now-h.ableAt > 3*lease.CheckEvery/2 {
		return false
	}
	leaseEnds := h.agent.began
	if !x.mirrored() {
		leaseEnds += x.s.shape.settings.Failover.FenceAfter
	}
	return now-max(h.ableSince, leaseEnds) > ableFor
}

// mustBeStopped reports whether this instance must have stopped by the time its guest starts elsewhere: its agent could pause
// it, a watchdog must have reset the host, or the ledger records the host as fenced.
func (x *instance) mustBeStopped() bool {
	h := x.at
	return x.couldBePaused() || h.dog.promised && (!x.mirrored() || x.mustAwaitReset()) || h.s.truth.ledger.Controls.Fence(h.name) != nil
}

// mustAwaitReset reports whether no leader may start this mirrored guest elsewhere before a watchdog or a fence device has stopped it.
func (x *instance) mustAwaitReset() bool {
	return x.mirrored() && (x.s.shape.settings.Failover.RequireWatchdog || x.d.g.protected.shared)
}

// checkPause checks that a pause is justified. It is called when an agent is about to pause a primary because its lease has
// expired.
func (s *Sim) checkPause(a *agent, x *instance) {
	a.recordAble()
	s.checkNeeded(x)
	if x.mirrored() { // its lease comes from its replica, not from the leader
		return
	}
	h, least := a.host, s.shape.settings.Failover.FenceAfter+3*time.Second
	if f := s.truth.ledger.FailoverRecord(x.d.g.protected.pair).Failover; f != nil && f.Switch &&
		(f.Phase == ft.FailoverIntent || f.Phase == ft.FailoverFailed && vtime.At(s.now).Sub(f.Ended) < 3*lease.CheckEvery) {
		// The guest's writes wait for its replica, which the ledger lets it drop only after the switchover has ended. The host
		// learns of that end from the leader's next answer.
		s.excuse(limitSilentTarget)
		return
	}
	if s.now-h.unheard > least && s.now-h.ableSince > least {
		s.fail(checkPaused, "%s pauses %s: a leader with a majority has heard it for %v", a.name, x.d.g.name, s.now-h.unheard)
	}
}

// checkServing checks that two instances of a guest never serve at once. If they do, the instance that the ledger does not name
// is at fault.
func (s *Sim) checkServing(g *guest) {
	all := s.servers(g)
	if len(all) < 2 {
		return
	}
	if slices.ContainsFunc(all, (*instance).mayServeByHand) {
		s.excuse(limitByHand)
		all = slices.DeleteFunc(all, (*instance).mayServeByHand)
		if len(all) < 2 {
			return
		}
	}
	if slices.ContainsFunc(all, (*instance).mayServeEarly) {
		s.excuse(limitEarly)
		all = slices.DeleteFunc(all, (*instance).mayServeEarly)
		if len(all) < 2 {
			return
		}
	}
	record := s.truth.ledger.FailoverRecord(g.protected.pair)
	may, f := record.Host, record.Failover
	if record.FailoverInProgress() && !slices.ContainsFunc(all, func(x *instance) bool { return x.at.name == f.To }) {
		f = nil // its source may serve until the target does
	}
	if f != nil && f.Phase != ft.FailoverFailed {
		may = f.To
	}
	for _, x := range all {
		if x.at.name != may && x.mustBeStopped() {
			s.fail(checkServe, "%s serves on %s and on %s: the ledger names %s", g.name, all[0].at.name, all[1].at.name, may)
			return
		}
		if f != nil && x.at.name == f.From && f.By == "" && x.mustAwaitReset() && !x.at.fled {
			s.fail(checkServe, "%s still serves on %s, and nobody has told the leader to start it on %s", g.name, f.From, f.To)
			return
		}
		if x.at.name != may {
			s.excuse(x.whyNotPaused())
		}
	}
}

// mayServeEarly reports whether the owner has started the target of an open failover, and so has skipped the wait for the old host.
// That is excused only for as long as the wait could have lasted.
func (x *instance) mayServeEarly() bool {
	set := x.s.shape.settings.Failover
	return x.procs.early != nil && x.procs.early == x.qemu() && x.s.now-x.startedAt < max(set.ResetAfter, set.PromoteAfter)
}

// whyNotPaused returns the documented limit that applies to an instance whose agent could not pause it.
func (x *instance) whyNotPaused() *limit {
	switch {
	case !x.mirrored():
		return limitCOLOMove
	case x.late:
		return limitDeafQEMU
	}
	return limitDeadAgent
}

// checkAsked checks that a promotion that a leader is about to request belongs to a committed failover. It searches all
// failovers, because a later one may have begun while the leader was stalled.
func (s *Sim) checkAsked(l *lead, r wire.SecondaryRef, at ft.HostID) {
	if !slices.ContainsFunc(s.truth.begun, func(f ft.Failover) bool { return f.ID() == r.Order && f.To == at && f.Generation == r.Generation }) {
		s.fail(checkWritten, "%s asks %s to promote generation %d of %s: the ledger has no such failover", l.a.name, at, r.Generation, r.Pair)
	}
}

// checkPromoted checks that a secondary that is about to serve is current and that its failover is in the ledger.
func (s *Sim) checkPromoted(x *instance) {
	pair, g := x.metadata().Name, x.metadata().Replication.Generation
	w := s.truth.ledger.FailoverRecord(pair)
	f := w.Failover
	switch {
	case x.metadata().Replication.Outdated:
		s.fail(checkStale, "%s promotes generation %d of %s, which is outdated", x.at.name, g, pair)
	case x.incarnation != x.d.g.protected.incarnation && !x.mirrored(): // for a mirrored one, checkData checks the disks instead
		s.fail(checkStale, "%s promotes generation %d of %s, left behind %d failovers ago", x.at.name, g, pair, x.d.g.protected.incarnation-x.incarnation)
	case f == nil || f.To != x.at.name:
		s.fail(checkWritten, "%s promotes generation %d of %s: the ledger has no such failover", x.at.name, g, pair)
	case (g == f.Generation || g > f.Generation && w.Outdated(g)) && f.Phase == ft.FailoverDone && w.Host == x.at.name && vtime.At(x.definedAt).After(f.At):
		s.excuse(limitRedefined) // leader.promotedWithoutMetadata; its new metadata have a later generation, and no replica yet
	// the primary shares its generation with a replica
	case f.Generation != g || f.Phase != ft.FailoverIntent || g <= w.OutdatedUpTo && x.at.name != w.Host:
		s.fail(checkStale, "%s promotes generation %d of %s, whose failover is %v; the ledger has generation %d as outdated", x.at.name, g, pair, f.Phase, w.OutdatedUpTo)
	}
	x.d.g.protected.generation = g // the next secondary may reuse the generation of an abandoned one
	s.script.reaches(momentPromotion)
	s.fig.count("(secondaries promoted)")
	s.trace.add("%s: %s is promoted, generation %d", x.at.name, x.d.g.name, g)
}

// checkEnd checks that an instance that is about to be terminated is not needed any more.
func (s *Sim) checkEnd(x *instance) {
	q := x.qemu()
	switch {
	case q == nil, x.isHeld() && s.truth.ledger.FailoverRecord(x.d.g.protected.pair).Stale(x.at.name, x.held):
	case x.procs.stale == q:
	case x.metadata().Role == ft.RoleSecondary:
		if p := q.With; q.InLockStep() && s.instanceOf(p).metadata().Replication.Generation == x.metadata().Replication.Generation {
			s.fail(checkKept, "the secondary of %s on %s is removed, which protects it", x.metadata().Name, x.at.name)
		}
	default:
		for _, o := range s.instances(x.d.g) {
			if o != x && (o.d.state.Active() || x.mirrored() && !o.lacks()) && o.mode() != "secondary" && o.metadata().Role == ft.RolePrimary {
				return
			}
		}
		if x.d.g.others < s.now-netsim.DeadAfter-2*time.Second { // the leader uses a returning host's old state until that host reports
			s.fail(checkKept, "%s is ended on %s: no other half has the guest", x.d.g.name, x.at.name)
		}
	}
}

// checkProtects is called when a new secondary may have started to protect.
func (s *Sim) checkProtects(t *replacement) {
	x, o := t.a.instance(t.c.o.GuestUUID()), t.c.o
	if x == nil || o.Move.Destination() == "" || x.mode() != "primary" || !x.mirrored() && x.qemu().With == nil {
		return
	}
	next, g := x.replica(), x.d.g.protected
	if !x.mirrored() {
		next = s.instanceOf(x.qemu().With)
	}
	// Only a mirrored guest's replica may be rebuilt with a generation that was used before.
	if next == nil || next.metadata().Replication.Generation <= g.generation && !x.mirrored() {
		return
	}
	g.generation = next.metadata().Replication.Generation
	s.fig.count("(secondaries seeded)")
	begun := t.c.begun
	if ot := s.truth.orders[o.ID]; ot != nil {
		begun = ot.begun
		if next.at.name == o.Move.To {
			ot.switched++
			ot.at = s.now
		}
	}
	at, to := x.at.labelsNow().Domain(t.a.name, o.Level), next.at.labelsNow().Domain(next.at.name, o.Level)
	if since := begun - labelLag - netsim.DeadAfter; at == to && next.at.name == o.Move.To && !o.Relay && !s.mayShare(o, at) && !s.relabelled(x.at, since) && !s.relabelled(next.at, since) {
		s.fail(checkApart, "order %s takes the secondary of %s to %s in %s, where its primary is on %s", o.ID, o.Move.Pair, next.at.name, to, t.a.name)
	}
}

// recordFoundDone is called when an order has succeeded, and counts it as executed if its result was already in place. This
// happens because a leader repeats an order if it learns that the previous one has ended before the replica's host has
// reported.
func (s *Sim) recordFoundDone(t *replacement) {
	x, ot := t.a.instance(t.c.o.GuestUUID()), s.truth.orders[t.c.o.ID]
	if x == nil || ot == nil || ot.switched > 0 || !x.mirrored() {
		return
	}
	m := t.c.o.Move
	has := func(h ft.HostID) bool {
		return slices.ContainsFunc(x.replicas(), func(o *instance) bool { return o.at.name == h && isReplica(o.metadata()) })
	}
	if m.Destination() == "" && !has(m.From) || has(m.Destination()) {
		ot.switched, ot.at = 1, s.now
	}
}

// served reports whether any instance of the guest serves.
func (s *Sim) served(g *guest) bool {
	for _, x := range s.instances(g) {
		if x.serves() {
			return true
		}
	}
	return false
}

// hopeless reports whether no instance can run the guest, either until the hardware is repaired or added, or because of a
// documented limit.
func (s *Sim) hopeless(g *guest) bool {
	if g.protected.plain == "" { // no host had room for the guest, so it was never created
		return true
	}
	return s.waitsForMemory(g) || !s.couldServe(g) && (s.awaitsRepair(g) || s.whyLost(g) != nil)
}

// whyLost returns the documented limit that explains why no instance can run the guest, or nil. A guest is
// lost only if its owner overwrites the definition of its only copy.
func (s *Sim) whyLost(g *guest) *limit {
	if s.truth.ledger.FailoverRecord(g.protected.pair).Diskless && g.protected.redefined {
		return limitDiskless
	}
	return nil
}

// couldServe reports whether any instance is in a state from which the guest could run.
func (s *Sim) couldServe(g *guest) bool {
	w := s.truth.ledger.FailoverRecord(g.protected.pair)
	for _, x := range s.instances(g) {
		c := x.metadata().Replication
		switch {
		case x.stale(), x.pausedByDisk(), w.Diskless && x.metadata().Role == ft.RolePrimary:
		case x.at.up && x.at.agent != nil && x.metadata().Role == ft.RolePrimary && !w.Stale(x.at.name, c.Generation):
			return true // it can be started
		case !x.at.up || x.at.agent == nil:
		case x.mirrored():
			if isReplica(x.metadata()) && !c.Outdated && !w.Outdated(c.Generation) && !x.selfOutdated() && !x.lacks() {
				return true // a takeover needs no process
			}
		case !x.d.state.Active() || x.hangs():
		case x.mode() == "secondary" && !c.Outdated && c.Generation > w.OutdatedUpTo && x.incarnation == g.protected.incarnation:
			return true
		}
	}
	return false
}

// checkServed is called when faults have ended and everything has settled.
func (s *Sim) checkServed() {
	for _, g := range s.guests {
		switch {
		case g.protected == nil:
		case s.served(g):
			s.fig.count("(guests that serve in the end)")
		case s.hopeless(g):
			s.fig.count("(guests lost with all their halves)")
			if why := s.whyLost(g); why != nil { // otherwise it waits for a repair
				s.excuse(why)
			}
		default:
			s.fail(checkOne, "%s does not serve, and could: %s", g.name, s.whereInstances(g))
		}
	}
}

// checkPromise checks, once the cluster has settled, that each pair that the leader reports as protected has a secondary that
// could take over.
func (s *Sim) checkPromise(l *lead) {
	v := l.View()
	for _, g := range s.guests {
		if g.protected == nil {
			continue
		}
		c, w := v.ProtectedPair(g.protected.pair), s.truth.ledger.FailoverRecord(g.protected.pair)
		if c == nil || c.Protection.State != ft.ProtectionProtected {
			continue
		}
		s.checkSet(g, c.Protection)
		if !slices.ContainsFunc(s.instances(g), func(x *instance) bool {
			m := x.metadata()
			return m.Role == ft.RoleSecondary && x.mode() == "secondary" && !m.Replication.Outdated && !w.Outdated(m.Replication.Generation) && !(x.mirrored() && x.lacks())
		}) {
			s.fail(checkPromised, "%s counts as protected, and nothing could take over after generation %d: %s", g.name, w.OutdatedUpTo, s.whereInstances(g))
		}
	}
}

// whereInstances describes all instances of a guest, for failure messages.
func (s *Sim) whereInstances(g *guest) (text string) {
	for _, x := range s.instances(g) {
		c := x.metadata().Replication
		text += fmt.Sprintf("%s: %v %v %s, generation %d, %v; ", x.at.name, x.metadata().Role, x.d.state, x.mode(), c.Generation, c.State)
	}
	return text
}

// nextIncarnation starts a new incarnation of the guest, as after a promotion, and returns its number.
func (s *Sim) nextIncarnation(x *instance) int {
	x.d.g.protected.incarnation++
	return x.d.g.protected.incarnation
}

// checkCarries is called when an order of a COLO or mirrored pair begins.
func (s *Sim) checkCarries(c *carried) {
	o := c.o
	t := s.truth.orders[o.ID]
	switch {
	case t == nil:
		s.fail(checkIntent, "%s begins order %s: the ledger has no such intent", c.a.name, o.ID)
	case o.Term < c.a.seen:
		s.fail(checkTerm, "%s begins order %s of term %d after it had seen term %d", c.a.name, o.ID, o.Term, c.a.seen)
	case t.closed != ft.MoveIntent && s.truth.ledger.FailoverRecord(o.Move.Pair).Host == c.a.name:
		// If the ledger names another host, the guest here is paused and outdated.
		s.fail(checkResult, "%s begins order %s, which the ledger has closed as %v", c.a.name, o.ID, t.closed)
	}
	if t != nil {
		t.starts++
	}
}
