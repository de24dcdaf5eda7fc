package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/relay"
	"ftagent/internal/sim/vtime"
)

// The owner of a mirrored guest runs virsh on any host that has a domain of the guest, without telling ftagent. Guests with
// disks on shared storage are excluded, because QEMU's locks are not simulated.

const (
	checkOwner Check = "13 what its owner has stopped stays stopped"
	checkRival Check = "13 no guest is started while a living host runs it"

	// knownAfter is how long a leader must have been in contact with a host before it must know what has happened there.
	knownAfter = 8 * time.Second
	// mistakenFor is how long after its own pause an agent may undo the owner's pause. See docs/limits.md.
	mistakenFor = 40 * time.Second
)

// desiredState is the state in which the owner last put the guest.
type desiredState struct {
	stop  ft.Stop // ft.StopNone if the guest should run
	at    *host
	since time.Duration
	// knownAt is when a leader had had the time to record it. It is 0 if none has.
	knownAt time.Duration
	// mistakable says that the owner has paused the guest so soon after its agent did that libvirt cannot tell the pauses apart.
	mistakable bool
}

var virshVerbs = []string{"start", "shutdown", "suspend", "resume", "destroy", "define", "revert"}

// own makes owners run a virsh command at random intervals, until the faults end.
func (s *Sim) own() {
	if s.calm {
		return
	}
	s.after(s.between(time.Second, 20*time.Second), "owner", s.own)
	if g, _ := pick(s, slices.DeleteFunc(slices.Clone(s.guests), func(g *guest) bool { return g.protected == nil })); g != nil {
		s.virshAny(g)
	}
}

// virshAny runs a random virsh command that libvirt accepts for a guest, on any of the guest's hosts.
func (s *Sim) virshAny(g *guest) {
	for range 2 * len(virshVerbs) {
		x, _ := pick(s, s.instances(g))
		if verb, _ := pick(s, virshVerbs); x == nil || s.virsh(x, verb) {
			return
		}
	}
}

// virsh carries out a command, and reports whether libvirt has accepted it. define stands for a definition without ftagent's
// metadata, and revert for a snapshot with such a definition.
func (s *Sim) virsh(x *instance, verb string) bool {
	h, g, q := x.at, x.d.g, x.qemu()
	if !h.up || h.frozen || !x.mirrored() || x.deaf() || g.protected.shared || x.dom.Config == nil {
		return false
	}
	isGuest := x.isGuest()
	ctx := context.Background()
	stop := ft.StopNone
	switch {
	case verb == "start" && q == nil:
		x.startByHand()
	case verb == "resume" && q != nil && q.Run == "paused":
		byHand, startedAt := x.procs.byHand, x.startedAt
		x.procs.byHand, x.startedAt = q, s.now
		if q.Resume() != "" {
			x.procs.byHand, x.startedAt = byHand, startedAt
			return false
		}
	case verb == "suspend" && q != nil && q.Run == "running":
		q.Pause()
		stop = ft.StopPaused
	case verb == "shutdown" && q != nil && q.Run == "running":
		stop, _ = ft.StopShutOff, h.kvm.Quit(ctx, g.uuid) // it runs
	case verb == "destroy" && q != nil:
		stop, _ = ft.StopDestroyed, h.kvm.Destroy(ctx, g.uuid) // no call fails here
	case verb == "define":
		x.defineByHand()
		isGuest, stop = false, x.stopped
	case verb == "revert" && isGuest:
		x.defineByHand()
		_ = h.kvm.Destroy(ctx, g.uuid) // no call fails here
		s.lockSteps()
		x.startByHand()
	default:
		return false
	}
	s.trace.add("%s: owner types virsh %s %s", h.name, verb, g.name)
	s.fig.count(countVirsh + verb)
	s.others(g, h)
	x.stopped = stop
	if isGuest {
		afterAgent := x.pausedAt > 0 && s.now-x.pausedAt < mistakenFor
		g.protected.desiredState = desiredState{stop: stop, at: h, since: s.now, mistakable: stop == ft.StopPaused && afterAgent}
	}
	return true
}

// isGuest reports whether the instance is the guest's current primary, and not a replica or a stale copy from a failover.
func (x *instance) isGuest() bool {
	return x.incarnation == x.d.g.protected.incarnation && x.metadata().Role == ft.RolePrimary
}

func (x *instance) startByHand() {
	isGuest, isStale := x.isGuest(), x.stale()
	if x.at.kvm.Start(context.Background(), x.d.g.uuid) != nil || x.dom.Config.Waits {
		return
	}
	x.recordStartByHand()
	x.procs.byHand = x.qemu()
	if x.isStartedTarget() {
		x.procs.early = x.qemu()
	}
	if isStale {
		x.procs.stale = x.qemu()
	}
	if !isGuest {
		x.incarnation = -1
	}
}

func (x *instance) recordStartByHand() {
	x.procs.started, x.startedAt = x.qemu(), x.s.now
}

// defineByHand gives a domain the definition that the guest had before it was protected.
func (x *instance) defineByHand() {
	x.definedAt, x.d.g.protected.redefined = x.s.now, true
	_ = x.at.kvm.Define(context.Background(), x.d.g.protected.plain) // no call fails here
}

// recordRequests marks the owners' desired states that a leader must know by now, because it has been in contact with their
// host.
func (h *host) recordRequests() {
	for _, d := range h.domains {
		c := d.g.protected
		if c == nil || c.desiredState.at != h {
			continue
		}
		if w := &c.desiredState; w.knownAt == 0 && h.heardSince(w.since, knownAfter) {
			w.knownAt = max(w.since, h.unheard) + knownAfter
		}
	}
}

// heardSince reports whether the host is in contact with a leader, and has been continuously for longer than d since the time
// at.
func (h *host) heardSince(at, d time.Duration) bool {
	return h.up && h.agent != nil && h.s.now-h.ableAt < 2*time.Second && h.s.now-max(at, h.unheard) > d
}

// checkDesiredState is called when a mirrored guest begins to run, and its owner has not asked for that.
func (s *Sim) checkDesiredState(x *instance) {
	c, q := x.d.g.protected, x.qemu()
	w, f := c.desiredState, s.truth.ledger.FailoverRecord(c.pair).Failover
	switch {
	case w.stop == ft.StopNone:
		return
	case x.procs.booted == q: // libvirt's autostart would do the same
	case x.at == w.at && w.stop == ft.StopPaused && x.procs.last == q:
		// QEMU takes its disks back after a switchover only if it runs for a moment.
		s.after(time.Second, "is it paused again", func() {
			switch {
			case c.desiredState.since != w.since || x.qemu() != q || q.Run != "running":
			case w.mistakable:
				s.excuse(limitSuspendUndone)
				c.desiredState = desiredState{}
			default:
				s.fail(checkOwner, "%s runs on %s, where its owner had paused it", x.d.g.name, x.at.name)
			}
		})
		return
	case w.mistakable:
		s.excuse(limitSuspendUndone)
	case f != nil && f.To == x.at.name && f.By != "" && !f.Switch:
		s.fig.count("(an operator started a guest that its owner had stopped)")
	case w.knownAt == 0 || f != nil && f.At.Before(vtime.At(w.knownAt)):
		s.excuse(limitStopUnheard)
	default:
		s.fail(checkOwner, "%s is started on %s: it was %s on %s %v ago", x.d.g.name, x.at.name, w.stop, w.at.name, s.now-w.since)
	}
	c.desiredState = desiredState{}
}

// checkRivals checks that a guest that ftagent has started is not already running, with or without metadata, on a host that was
// in contact with the leader before the start was permitted.
func (s *Sim) checkRivals(x *instance) {
	for _, o := range s.instances(x.d.g) {
		if o != x && o.runs && o.at.heardSince(o.d.since, knownAfter+s.shape.settings.Failover.FenceAfter) {
			s.fail(checkRival, "%s is started on %s: it has been running on %s for %v", x.d.g.name, x.at.name, o.at.name, s.now-o.d.since)
		}
	}
}

// ownersDoing reports whether the instance runs only because its owner started or resumed it and no leader has approved since,
// or because the owner removed the metadata that its agent needs in order to pause it.
func (x *instance) ownersDoing() bool {
	return x.procs.byHand != nil && x.procs.byHand == x.qemu() || x.dom.Metadata() == nil
}

// repair follows the advice of ftctl status for a mirrored guest after the faults have ended, and reports whether there is
// something to wait for. It resolves a split brain only after the alarm has been raised.
func (p *operator) repair(l *lead, g *guest) (wait bool) {
	s, ctx := p.s, context.Background()
	all := slices.DeleteFunc(s.instances(g), func(x *instance) bool { return !x.mirrored() || !running(x.at) })
	w, runs := s.truth.ledger.FailoverRecord(g.protected.pair), 0
	for _, x := range all {
		if x.serves() {
			runs++
		}
	}
	for _, x := range all {
		q, m := x.qemu(), x.dom.Metadata()
		switch other := w.Host != "" && w.Host != x.at.name || x.incarnation < 0 && w.Host == ""; {
		case runs > 1 && other && x.serves():
			wait = true
			if l.alarmsSplitBrain() {
				s.fig.count(countSplitBrain)
				_ = x.at.kvm.Destroy(ctx, g.uuid) // no call fails here
			}
		case x.serves() && x.ownersDoing() && isReplica(m) && l.advisesShutdown(x):
			s.trace.add("%s: operator shuts down %s, which runs in its replica", x.at.name, g.name)
			_, wait = x.at.kvm.Quit(ctx, g.uuid), true // it runs
		case other && x.serves() && x.ownersDoing() && l.alarmsStaleStart(x):
			s.trace.add("%s: operator destroys the stale %s", x.at.name, g.name)
			_, wait = x.at.kvm.Destroy(ctx, g.uuid), true // no call fails here
		case w.Diskless && !other && q != nil && !s.running() && x.metadata().Role == ft.RolePrimary && (m == nil || s.lostWithItsDisk(x)):
			s.trace.add("%s: operator destroys %s", x.at.name, g.name)
			_, wait = x.at.kvm.Destroy(ctx, g.uuid), true // no call fails here
		case w.FailoverInProgress() && q != nil && x.ownersDoing() && x.at.name != w.Failover.From && strings.Contains(l.Newest().Attempt(w).WaitReason.String(), string(x.at.name)+", but"):
			_, wait = x.at.kvm.Destroy(ctx, g.uuid), true // the status names it as the cause to repair
		case w.FailoverInProgress() && x.at.name == w.Failover.To && l.asksToUndefineTarget(w):
			p.remove(x)
			wait = true
		case w.FailoverInProgress() && (m != nil || l.Newest().Attempt(w).WaitReason.IsZero() || w.Failover.To != x.at.name):
		case !w.FailoverInProgress() && other && (m == nil || m.Role == ft.RolePrimary && m.Replication.Generation == 0):
			p.remove(x)
			wait = true
		case !x.pausedByOwner(): // if it is paused, its agent must resume it
		case q != nil && x.resumable() && x.metadata().Role == ft.RolePrimary && !w.Stale(x.at.name, x.metadata().Replication.Generation):
			s.trace.add("%s: operator resumes %s", x.at.name, g.name)
			x.procs.byHand = q
			g.protected.desiredState = desiredState{}
			wait = true
			q.Resume()
		}
	}
	return wait
}

// remove undefines an instance and deletes its images.
func (p *operator) remove(x *instance) {
	s, g, ctx := p.s, x.d.g, context.Background()
	s.trace.add("%s: operator removes %s", x.at.name, g.name)
	s.fig.count("operator: virsh undefine")
	for _, k := range x.dom.Definition().Disks {
		delete(x.at.kvm.Images, k.Image)
	}
	_, _ = x.at.kvm.Destroy(ctx, g.uuid), x.at.kvm.Undefine(ctx, g.uuid) // no call fails here
}

// asksToUndefineTarget reports whether the status says that a failover cannot be given up although the guest runs on its old host, and
// advises virsh undefine on the target.
func (l *lead) asksToUndefineTarget(w ft.FailoverRecord) bool {
	says := l.Newest().Attempt(w).WaitReason.String()
	return strings.Contains(says, "is running on "+string(w.Failover.From)+", but") && strings.Contains(says, "virsh undefine")
}

// lostWithItsDisk reports whether a guest whose own disk has failed has also lost its replica. A replica that has failed a
// write counts as lost.
func (s *Sim) lostWithItsDisk(x *instance) bool {
	relayed, _ := x.at.kvm.Relay().Guests(context.Background()) // after an error, the operator checks again later
	for _, g := range relayed {
		if g.UUID == x.d.g.uuid && slices.ContainsFunc(g.Replicas, func(r relay.Replica) bool { return r.Sole && r.FailureReason != "" }) {
			return true
		}
	}
	return !slices.ContainsFunc(s.instances(x.d.g), func(o *instance) bool { return o.at.up && o.qemu() != nil && o.mayTakeOverFrom(x) })
}

// resumable reports whether virsh resume would continue the instance's process. This includes a process that its owner paused
// during a failed switchover, although it has already sent its memory.
func (x *instance) resumable() bool {
	q := x.qemu()
	return x.dom.State() == ft.GuestPaused && (q.Run == "paused" || q.Run == "postmigrate" && x.pausedByOwner())
}

// pausedByOwner reports whether the owner has paused the instance, even if a failed switchover has let it run briefly since.
func (x *instance) pausedByOwner() bool {
	w := x.d.g.protected.desiredState
	return x.stopped == ft.StopPaused || w.stop == ft.StopPaused && w.at == x.at
}

// alarmsSplitBrain reports whether ftctl status shows a split brain.
func (l *lead) alarmsSplitBrain() bool {
	v := l.View()
	return slices.ContainsFunc(slices.Concat(v.Alarms, l.Newest().Alarms), func(a ft.Alarm) bool { return a.Code == ft.AlarmSplitBrain })
}

// alarmsStaleStart reports whether an alarm tells the operator to destroy the instance.
func (l *lead) alarmsStaleStart(x *instance) bool {
	return slices.ContainsFunc(l.View().Alarms, func(a ft.Alarm) bool {
		return a.Host == x.at.name && a.Pair == x.d.g.protected.pair && strings.Contains(a.Text, "Run virsh destroy")
	})
}

// advisesShutdown reports whether ftctl status tells the operator to shut the instance down.
func (l *lead) advisesShutdown(x *instance) bool {
	v := l.View()
	return slices.ContainsFunc(x.s.statusOf(l, &v).Guests, func(g overview.GuestStatus) bool {
		return g.UUID == x.d.g.uuid && g.Help.On == x.at.name && strings.HasPrefix(g.Help.Line, "virsh shutdown")
	})
}
