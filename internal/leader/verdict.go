package leader

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"ftagent/internal/ft"
)

// Verdict says whether a pair can be failed over now.
type Verdict struct {
	Failover ft.Failover // what would be done; To is empty if no half could take over
	// Unsafe is why it must not be failed over, no matter who asks: two halves could serve, or the only
	// one left would be incomplete. Empty: it is safe.
	Unsafe string
	// Insist is why an operator needs --force for it. Empty: --force is not needed.
	Insist string
	// Wait is the time until Insist no longer applies; 0: waiting does not help.
	Wait time.Duration
	// Look is what a person should check before confirming, because the primary is probably down, but not
	// certainly. Empty: it is certain.
	Look string
	// Confirm says that an operator must confirm it even in the automatic mode: a mirrored guest would run twice if its
	// host is not down after all. It is no longer set once the host is known to be off.
	Confirm bool
	// Changes is what the failover changes or loses, which an operator is told before. Empty: nothing.
	Changes string
	// Alive says that the primary is serving, as far as is known, so nobody needs to be told.
	Alive bool
	// Ended says that the primary has ended on a host that is alive. It is set in State.Offers.
	Ended bool
	// Deleted says that the guest was deleted on its host, perhaps on purpose. So nobody is told, either.
	Deleted bool
}

// Judge says whether a pair can be failed over. Two halves must never serve at the same time.
//
// If the primary is bound to the secondary (ServeRecord.Bound), the ledger ensures that: the primary
// leaves the secondary only after a ledger entry, which either stops this failover or comes too late.
//
// For any other pair, clocks ensure it. A primary that has had no answer from a leader with quorum for
// fence_after halts its guest. It measures this by its own clock, from when it sent the last report
// that was accepted. This leader waits for promote_after by its own clock, from when it received that
// report or from when it began to lead, whichever is later. So the leader starts counting later, and
// counts for longer.
func Judge(now time.Time, s State, v *ft.View, pair string) Verdict {
	return judge(now, s, v, pair, halvesOf(v, pair))
}

func judge(now time.Time, s State, v *ft.View, pair string, halves []reportedHalf) Verdict {
	if p := ft.PairByName(v.Snapshot.Pairs, pair); p != nil && !p.Mechanism.OneGuest() {
		return judgeReplicated(now, s, v, p)
	}
	j := evidence{now: now, s: s, v: v, record: s.Ledger.ServeRecord(pair), pair: pair}
	j.look(halves)
	return j.judge()
}

// evidence is what is known about a pair whose primary may be lost.
type evidence struct {
	now    time.Time
	s      State
	v      *ft.View
	record ft.ServeRecord
	pair   string

	primary     *reportedHalf // the primary that is not stale, as last reported
	secondary   *reportedHalf // the newest secondary that was in COLO
	others      []reportedHalf
	primaryHost ft.HostID
}

// look finds the halves. They have the same UUID, so it tells them apart by host, role and generation.
func (j *evidence) look(halves []reportedHalf) {
	for _, s := range halves {
		g := s.guest
		switch {
		case g.Pair.Role == ft.RolePrimary && !j.record.Stale(s.host.Host, s.generation()):
			// A report from an alive host takes precedence over the last one from a host that is not.
			if j.primary == nil || cmp.Or(cmp.Compare(one(!g.State.Active()), one(!j.primary.guest.State.Active())), cmp.Compare(s.host.State, j.primary.host.State)) < 0 {
				j.primary = &s
			}
		case g.Pair.Role == ft.RoleSecondary:
			j.others = append(j.others, s)
			whole := g.State.Active() && g.State != ft.GuestIncoming && g.Health != nil && g.Health.Mode == "secondary" && !s.fenced()
			current := whole && s.generation() > j.record.Generation || s.atRest(j.record)
			if current && (j.secondary == nil || j.newerThan(s, *j.secondary)) {
				j.secondary = &s
			}
		}
	}
	switch {
	case j.primary != nil:
		j.primaryHost = j.primary.host.Host
	case j.secondary != nil && j.secondary.guest.Pair.Replication != nil:
		j.primaryHost = j.secondary.guest.Pair.Replication.Peer.Host
	default:
		j.primaryHost = j.record.Host
	}
}

// newerThan reports whether a secondary has more of the guest's state than another one. After a failover in the middle of a move, a copy
// with a higher generation may be left that was not written to since. Of two replicas that have the same, one that is ready comes first.
func (j *evidence) newerThan(a, b reportedHalf) bool {
	if a.guest.Pair.Mechanism == ft.MechanismMirror && a.host.State == ft.StateAlive && b.host.State == ft.StateAlive {
		runs := a.guest.State.Active()
		if runs != b.guest.State.Active() {
			return runs // of the other, nobody knows since when it was not written to
		}
		if later := b.apart() - a.apart(); later.Abs() > j.s.Settings.Failover.fenceAfter() {
			return later > 0
		}
		if a.ready() != b.ready() {
			return a.ready()
		}
	}
	return cmp.Or(cmp.Compare(a.generation(), b.generation()), cmp.Compare(b.host.State, a.host.State)) > 0
}

func (j *evidence) judge() (p Verdict) {
	running := j.primary != nil && j.primary.guest.State.Active()
	p.Alive = running && j.primary.host.State == ft.StateAlive
	if j.secondary == nil {
		p.Failover.From = j.primaryHost
		p.Unsafe = "no secondary of it was in COLO with its primary: " + j.whyNone()
		if pair := ft.PairByName(j.v.Snapshot.Pairs, j.pair); pair != nil && pair.Mechanism == ft.MechanismMirror {
			p.Unsafe = "it has no current replica: " + j.whyNone()
		}
		if h := j.primary; h != nil && !running && h.guest.Pair.Mechanism == ft.MechanismMirror && h.host.State == ft.StateAlive {
			p.Unsafe = shutOffOn(j.primaryHost)
		}
		return p
	}
	sec := j.secondary
	p.Failover, p.Changes = j.failover(), j.stopped()
	p.Unsafe = cmp.Or(j.notNow(), j.serving(running))
	if p.Unsafe == "" && !j.bound() && j.lost() {
		p.Unsafe, p.Insist, p.Wait = j.tooEarly()
	}
	if p.Deleted = j.deleted(); p.Deleted {
		what := fmt.Sprintf("was deleted on %s; its copy on %s has everything that it wrote until ", j.primaryHost, sec.host.Host)
		if sec.guest.State.Active() {
			what += fmt.Sprintf("%v ago", sec.apart().Round(time.Second))
		} else {
			what += "the copy's process ended"
		}
		p.Insist, p.Look = "it "+what, j.pair+" "+what
	}
	if wait := j.s.switchingOff(j.now, j.primaryHost); p.Unsafe == "" && p.Insist == "" && !j.bound() && wait > 0 {
		p.Wait, p.Insist = wait, string(j.primaryHost)+" is being switched off, and the guest with it: wait for that"
	}
	if !j.bound() && j.lost() {
		p.Look = j.uncertain()
		p.Confirm = p.Look != "" && j.mirror()
	}
	if late := joined(j.behind(), j.onShared()); p.Insist == "" && !j.bound() {
		p.Insist = late
	}
	p.Insist = joined(joined(p.Changes, p.Insist), j.unknown())
	return p
}

// joined lists two reasons, either of which may be empty.
func joined(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + "; " + b
}

// failover returns the failover to the secondary.
func (j *evidence) failover() ft.Failover {
	sec := j.secondary
	return ft.Failover{
		Pair: j.pair, Domain: sec.guest.Name, UUID: sec.guest.UUID, From: j.primaryHost, To: sec.host.Host,
		Generation: sec.generation(), Count: j.record.Count, Shared: onSharedStorage(&sec.guest),
		Copied: j.mirror() && sec.guest.Pair.Replication.Copied() > 0,
	}
}

// unknown returns why the guest may still run although its host is dead, or unknown to the membership. An agent that was
// stopped lets its guests run, and is forgotten after a day. But a host also stops its agent when it is shut down, and may
// never come back: a person can look.
func (j *evidence) unknown() string {
	if hv := j.v.Host(j.primaryHost); hv != nil && hv.Left && !hv.Off {
		return fmt.Sprintf("the agent of %s was stopped before it was lost: the host may have been shut down, or the guest still runs there", j.primaryHost)
	}
	known := &j.s.Ledger.Controls
	if j.primaryHost == "" || j.v.Host(j.primaryHost) != nil || known.Forgot(j.primaryHost) || known.Fence(j.primaryHost) != nil {
		return ""
	}
	return fmt.Sprintf("%s has not been heard for a day, or since the other agents started: its agent may only have been stopped, and the guest may still run there", j.primaryHost)
}

// mirror reports whether the pair is a mirrored one.
func (j *evidence) mirror() bool { return j.secondary.guest.Pair.Mechanism == ft.MechanismMirror }

// behind returns why the secondary may lack some of the guest's data, or "". A copy that is being
// replaced is still written until nobody can start it any more. But if the connection broke before the
// primary was lost, the primary may have continued alone, with a dead agent.
func (j *evidence) behind() string {
	if !j.mirror() {
		return j.newer()
	}
	if !j.secondary.guest.State.Active() {
		return j.unwatched()
	}
	if stop, _ := j.stop(); stop.Wanted() && stop != ft.StopPaused && stop != ft.StopSuspended {
		return "" // the connection ended with the guest
	}
	apart := j.secondary.apart()
	silence, heard := j.knownSilence()
	if m := j.secondary.guest.Pair.Replication; m != nil && m.Copied() == 0 || apart <= silence+j.s.Settings.Failover.fenceAfter() {
		return ""
	}
	last := "it is not known when " + string(j.primaryHost) + " was last heard"
	if heard {
		last = fmt.Sprintf("%s was last heard %v ago", j.primaryHost, silence.Round(time.Second))
	}
	return fmt.Sprintf("the copy on %s was disconnected %v ago, and %s: everything written in between would be lost",
		j.secondary.host.Host, apart.Round(time.Second), last)
}

// unwatched returns why a replica whose process has ended may lack writes, or "". A guest whose agent is dead continues without
// its replica after a while, and does not tell the ledger. Only a watchdog prevents that.
func (j *evidence) unwatched() string {
	sec, hv := j.secondary, j.v.Host(j.primaryHost)
	at := sec.host.Host
	if j.record.Count == 0 {
		return fmt.Sprintf("the process of the replica on %s has ended, and the ledger has no record of the pair: the replica may be old", at)
	}
	if j.primary != nil && j.primary.generation() == sec.generation() && hv.ResetAfter > 0 && j.primary.inSyncWith(at) {
		return ""
	}
	return fmt.Sprintf("the process of the replica on %s has ended, as in a reboot: the replica has all that the guest has flushed, unless the guest ran on while the agent of %s did not", at, j.primaryHost)
}

// knownSilence returns how long the primary's host has certainly been silent, and whether this leader has ever heard it. One that
// it has not heard since it leads may have reported to an earlier leader until then. Of one that the membership has forgotten,
// nothing is known.
func (j *evidence) knownSilence() (silence time.Duration, heard bool) {
	hv := j.v.Host(j.primaryHost)
	switch {
	case hv != nil && hv.Stamp != (ft.Stamp{}):
		return hv.Age, true
	case hv == nil || j.s.Leads.IsZero():
		return 0, false
	}
	return j.now.Sub(j.s.Leads), false
}

// notNow returns what prevents a failover on the side of the leader or the secondary.
func (j *evidence) notNow() string {
	sec := j.secondary
	pair := ft.PairByName(j.v.Snapshot.Pairs, j.pair)
	switch {
	case !j.v.Quorum:
		return "the leader has no quorum"
	case j.record.Failing():
		return fmt.Sprintf("a failover of it to %s is under way", j.record.Failover.To)
	case pair == nil:
		return "it is not a pair"
	case pair.Conflict != "":
		return "ftagent leaves it alone: " + pair.Conflict
	case sec.host.State != ft.StateAlive || !sec.host.Fresh:
		return fmt.Sprintf("%s, where its secondary is, is not heard", sec.host.Host)
	}
	if at := j.elsewhere(); at != "" {
		return fmt.Sprintf("it runs on %s", at)
	}
	if sec.guest.Health == nil || !sec.guest.State.Active() || sec.fenced() { // nothing that the guest writes can arrive there
		return ""
	}
	switch h := sec.guest.Health; h.Protection {
	case ft.ProtectionProtected, ft.ProtectionMoving:
		if j.mirror() && j.onlyCopies() {
			return "" // the connection is left from the switchover
		}
		if j.mirror() { // if its host was reset, the connection may look alive for hours
			return cmp.Or(j.shutOff(), fmt.Sprintf("its copy on %s is still connected to it, as far as is known: try again in some seconds", sec.host.Host))
		}
		return fmt.Sprintf("its secondary on %s still makes checkpoints: its primary runs", sec.host.Host)
	case ft.ProtectionSeeding, ft.ProtectionUnknown:
		return fmt.Sprintf("it is not known yet whether its secondary on %s has lost the primary", sec.host.Host)
	case ft.ProtectionDegraded, ft.ProtectionUnprotected:
	}
	return ""
}

// elsewhere returns a host that is not dead and reports the guest as active, although not as the pair's primary, or "". A
// primary that is halted and was replaced by a failover never continues.
func (j *evidence) elsewhere() ft.HostID {
	if j.primary != nil && j.primary.host.State == ft.StateAlive && j.primary.guest.State.Active() {
		return "" // no need to search the cluster: see serving
	}
	return activeOn(j.v, j.secondary.guest.UUID, func(s reportedHalf) bool {
		return j.primary != nil && s.host == j.primary.host || isPausedPrimary(&s.guest) && j.record.Stale(s.host.Host, s.generation())
	})
}

// serving returns why the primary may still be serving.
func (j *evidence) serving(running bool) string {
	hv := j.v.Host(j.primaryHost)
	silence, _ := j.knownSilence()
	switch {
	case hv == nil && j.primaryHost == "":
		return "it is not known on which host its primary runs"
	case hv == nil: // see unknown
		return ""
	case hv.Left && (hv.State != ft.StateDead || silence <= goodbye): // see unknown
		return fmt.Sprintf("the agent of %s was stopped, and its guests may still run", j.primaryHost)
	case hv.State == ft.StateSuspect:
		return fmt.Sprintf("%s does not answer, but is not dead yet", j.primaryHost)
	case hv.State == ft.StateDead:
		return ""
	case running && (j.primary.guest.State == ft.GuestPaused):
		return fmt.Sprintf("its primary is paused on %s, which is alive and will ask to continue", j.primaryHost)
	case running:
		return fmt.Sprintf("its primary runs on %s", j.primaryHost)
	case j.deleted():
		if at := ServedElsewhere(j.v, ft.LeaseHolder{Host: j.secondary.host.Host, UUID: j.secondary.guest.UUID}); at != "" {
			return fmt.Sprintf("it runs on %s", at)
		}
	case j.shutOff() != "":
		return j.shutOff()
	case !hv.Known || !hv.Fresh:
		return fmt.Sprintf("%s is alive, but has not reported its guests", j.primaryHost)
	}
	if since, ok := j.s.Gone[j.pair]; !ok || j.now.Sub(since) < goneFor {
		return fmt.Sprintf("its primary has just disappeared from %s: try again in some seconds", j.primaryHost)
	}
	return ""
}

// deleted reports whether a mirrored guest does not exist any more on its host, which is alive.
func (j *evidence) deleted() bool {
	hv := j.v.Host(j.primaryHost)
	return j.mirror() && tells(hv) && hv.Guest(j.secondary.guest.UUID) == nil
}

// shutOff returns that a mirrored guest is shut off on its host, which is alive, or "".
func (j *evidence) shutOff() string {
	hv := j.v.Host(j.primaryHost)
	if !j.mirror() || hv == nil || hv.State != ft.StateAlive || !hv.Known || j.hasCopy(hv) {
		return ""
	}
	if g := hv.Guest(j.secondary.guest.UUID); g == nil || g.State.Active() {
		return ""
	}
	return shutOffOn(j.primaryHost)
}

// shutOffOn says that a mirrored guest needs no failover.
func shutOffOn(h ft.HostID) string {
	return fmt.Sprintf("%s is alive, and the guest is shut off there: use virsh start", h)
}

// hasCopy reports whether a host has a copy of the guest instead of the guest itself. Both halves of a
// mirrored pair are copies if the host was lost while the guest was moving from one to the other.
func (j *evidence) hasCopy(hv *ft.HostView) bool {
	g := hv.Guest(j.secondary.guest.UUID)
	return g != nil && g.Pair != nil && g.Pair.Role == ft.RoleSecondary
}

// onlyCopies reports whether a switchover has left a copy on both hosts, and the guest runs on neither.
func (j *evidence) onlyCopies() bool {
	hv := j.v.Host(j.primaryHost)
	if !tells(hv) || !j.hasCopy(hv) {
		return false
	}
	g := hv.Guest(j.secondary.guest.UUID)
	return !g.State.Active() || g.Health != nil && g.Health.Mode == "secondary"
}

// bound reports whether the primary is bound to this secondary.
func (j *evidence) bound() bool {
	return j.record.Bound == j.secondary.generation() && j.record.Host == j.primaryHost && j.record.Bound > 0
}

// lost reports whether the primary's host is lost. Then only time can tell that its guest is halted.
func (j *evidence) lost() bool {
	hv := j.v.Host(j.primaryHost)
	return hv == nil || hv.State != ft.StateAlive
}

// silence returns how long this leader has not heard the primary's host.
func (j *evidence) silence() time.Duration { return j.s.SilenceOf(j.now, j.v, j.primaryHost) }

// SilenceOf returns how long this leader has had a quorum and not heard a host. For a host that was
// switched off, it returns the maximum duration.
func (s State) SilenceOf(now time.Time, v *ft.View, h ft.HostID) time.Duration {
	if s.Leads.IsZero() {
		return 0
	}
	since := s.Leads
	if hv := v.Host(h); hv != nil && hv.Off {
		return math.MaxInt64 // it can never be heard
	}
	if hv := v.Host(h); hv != nil && hv.Stamp != (ft.Stamp{}) {
		if heard := now.Add(-hv.Age); heard.After(since) {
			since = heard
		}
	}
	return now.Sub(since)
}

// newer returns a warning if another secondary was being made. The guest may then have left the one
// that would take over, and continued alone since.
func (j *evidence) newer() string {
	for _, o := range j.others {
		if o.generation() > j.secondary.generation() && !o.fenced() {
			return fmt.Sprintf("its secondary was being moved to %s: what the guest did since it left the one on %s would be lost, and its connections", o.host.Host, j.secondary.host.Host)
		}
	}
	return ""
}

func (j *evidence) whyNone() string {
	for _, o := range j.others {
		switch {
		case o.fenced():
			return fmt.Sprintf("that on %s is fenced", o.host.Host)
		case o.generation() <= j.record.Generation:
			return fmt.Sprintf("that on %s is over, because the primary continued alone", o.host.Host)
		case o.guest.State == ft.GuestIncoming:
			return fmt.Sprintf("that on %s still waits for it", o.host.Host)
		case o.guest.Pair.Mechanism == ft.MechanismMirror && !o.guest.Pair.WasComplete():
			return fmt.Sprintf("that on %s is not complete", o.host.Host)
		case !o.guest.State.Active():
			return fmt.Sprintf("that on %s has stopped since then, and may lack writes", o.host.Host)
		}
	}
	return "none is seen"
}
