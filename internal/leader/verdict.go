package leader

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// Verdict says whether a pair can be failed over now.
type Verdict struct {
	Failover ft.Failover // what would be done; To is empty if no half could take over
	// Unsafe is why it must not be failed over, no matter who asks: two halves could serve, or the only
	// one left would be incomplete. Empty: it is safe.
	Unsafe string
	// Passes says that Unsafe ends by itself if the primary's host stays lost.
	Passes bool
	// Insist is why an operator needs --force for it. Empty: --force is not needed.
	Insist string
	// Wait is the time until Insist no longer applies; 0: waiting does not help.
	Wait time.Duration
	// Look is what a person should check before confirming, because the primary is probably down, but not
	// certainly. Empty: it is certain.
	Look string
	// Confirm says that an operator must confirm it even in the automatic mode: a mirrored guest would be in split brain if its
	// host is not down after all. It is no longer set once the host is known to be off.
	Confirm bool
	// Changes is what the failover changes or loses, which an operator is told before. Empty: nothing.
	Changes string
	// Alive says that the primary is serving, as far as is known, so nobody needs to be told.
	Alive bool
	// Lost says that the primary's host does not answer, although membership may not know that yet.
	Lost bool
	// Ended says that the primary has ended on a host that is alive. It is set in State.Offers.
	Ended bool
	// Deleted says that the guest was deleted on its host, perhaps on purpose. So nobody is told, either.
	Deleted bool
	// Stays says that a mirrored guest has crashed on a host that is alive, and is failed over only if an operator asks for it.
	Stays bool
}

// Judge says whether a pair can be failed over. Two halves must never serve at the same time.
//
// A latched guest writes nothing without its replica: see latched.go.
//
// If the primary is bound to the secondary (ServeRecord.Bound), the ledger ensures that: the primary
// leaves the secondary only after a ledger entry, which either stops this failover or comes too late.
//
// For any other pair, clocks ensure it. A primary that has had no answer from a leader with quorum for
// fence_after pauses its guest. It measures this by its own clock, from when it sent the last report
// that was accepted. This leader waits for promote_after by its own clock, from when it received that
// report or from when it began to lead, whichever is later. So the leader starts counting later, and
// counts for longer.
func Judge(now time.Time, s State, v *ft.View, pair string) Verdict {
	if p := ft.PairByName(v.Snapshot.Pairs, pair); p != nil && !p.Mechanism.OneGuest() {
		is := judgeReplicated(now, s, v, p)
		hv := v.Host(is.Failover.From)
		is.Passes = is.Unsafe != "" && is.Failover.To != "" && hv != nil && hv.State == ft.StateSuspect
		return is
	}
	j := gather(now, s, v, pair, halvesOf(v, pair))
	is := j.judge()
	is.Passes = is.Unsafe != "" && j.passes()
	return is
}

// passes reports whether only time is missing for a failover: the primary's host has fallen silent, and nothing else is in the way.
func (j *evidence) passes() bool {
	hv := j.v.Host(j.primaryHost)
	silent := hv != nil && hv.State != ft.StateAlive || j.kernelSilent()
	return silent && !j.kernelAnswers() && j.secondary != nil && j.hindrance() == ""
}

func (j *evidence) judge() (p Verdict) {
	p.Alive = j.primaryActive() && j.primary.alive()
	if j.secondary == nil {
		p.Failover.From, p.Unsafe = j.primaryHost, j.noTarget()
		return p
	}
	p.Failover, p.Changes = j.failover(), joined(j.stopped(), j.otherDisks())
	if j.latched() && (j.lost() || j.kernelSilent() || j.stranded()) {
		return j.judgeLatched(p)
	}
	p.Unsafe, p.Stays = cmp.Or(j.notNow(), j.serving()), j.stays()
	byClock := !j.bound() && j.lost() // only the time that has passed says that the primary is paused
	if p.Unsafe == "" && byClock {
		p.Unsafe, p.Insist, p.Wait = j.tooEarly()
	}
	if p.Deleted = j.deleted(); p.Deleted {
		p.Insist, p.Look = "it "+j.deletedText(), j.v.Snapshot.Called(j.pair)+" "+j.deletedText()
	}
	if wait := j.s.switchingOff(j.now, j.primaryHost); p.Unsafe == "" && p.Insist == "" && !j.bound() && wait > 0 {
		p.Wait, p.Insist = wait, beingSwitchedOff(j.primaryHost)
	}
	if byClock {
		p.Look = j.uncertain()
		p.Confirm = p.Look != "" && j.fromDisks()
	}
	if p.Insist == "" && !j.bound() {
		p.Insist = joined(j.behind(), j.onShared())
	}
	p.Insist = joined(joined(p.Changes, p.Insist), j.unknown())
	return p
}

func beingSwitchedOff(h ft.HostID) string {
	return string(h) + " is being switched off, and the guest with it: wait for that"
}

// noTarget says why no half can take over.
func (j *evidence) noTarget() string {
	if j.record.Diskless {
		return "its own disk has failed, and it has no current replica: " + j.whyNone()
	}
	if h := j.primary; h != nil && !j.primaryActive() && h.has(ft.DiskReplica) && h.alive() {
		return shutOffOn(j.primaryHost)
	}
	if pair := ft.PairByName(j.v.Snapshot.Pairs, j.pair); pair != nil && pair.Mechanism.Has(ft.DiskReplica) {
		return "it has no current replica: " + j.whyNone()
	}
	return "it has no secondary that is in sync: " + j.whyNone()
}

func (j *evidence) whyNone() string {
	for _, o := range j.secondaries {
		switch {
		case o.stored().Outdated():
			return fmt.Sprintf("that on %s is outdated", o.host.Host)
		case j.record.Outdated(o.generation()):
			return fmt.Sprintf("that on %s is outdated, because the primary continued standalone", o.host.Host)
		case j.leftOver(o):
			return fmt.Sprintf("that on %s is left from before the guest ran on %s", o.host.Host, j.record.Host)
		case o.guest.State == ft.GuestIncoming:
			return fmt.Sprintf("that on %s still waits for it", o.host.Host)
		case o.has(ft.DiskReplica) && o.stored() == ft.ReplicaSyncing:
			return fmt.Sprintf("that on %s is not complete", o.host.Host)
		case !o.guest.State.Active():
			return fmt.Sprintf("that on %s has stopped since then, and may lack writes", o.host.Host)
		}
	}
	return "none is seen"
}

// deletedText says what is left of a guest that was deleted.
func (j *evidence) deletedText() string {
	sec, until := j.secondary, "the replica's process ended"
	if sec.guest.State.Active() {
		until = fmt.Sprintf("%v ago", sec.apart().Round(time.Second))
	}
	return fmt.Sprintf("was deleted on %s; its replica on %s has everything that it wrote until %s", j.primaryHost, sec.host.Host, until)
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
		Copied: j.fromDisks() && sec.metadata().Copied() > 0, Without: j.without(),
	}
}

// left returns why the guest may still run, or was meant to stop, although its host is lost. An agent that was stopped lets its
// guests run. But a host also stops its agent when it is shut down, and may never come back: a person can look.
func (j *evidence) left() string {
	if hv := j.v.Host(j.primaryHost); hv != nil && hv.Left && !hv.Off {
		return fmt.Sprintf("the agent of %s was stopped before it was lost: the host may have been shut down, or the guest still runs there", j.primaryHost)
	}
	return ""
}

// unknown is left, also for a host that membership does not know. It forgets one whose agent was stopped after a day.
func (j *evidence) unknown() string {
	if why := j.left(); why != "" {
		return why
	}
	known := &j.s.Ledger.Controls
	if j.primaryHost == "" || j.v.Host(j.primaryHost) != nil || known.Forgot(j.primaryHost) || known.Fence(j.primaryHost) != nil {
		return ""
	}
	return fmt.Sprintf("%s has not been heard for a day, or since the other agents started: its agent may only have been stopped, and the guest may still run there", j.primaryHost)
}

// behind returns why the secondary may lack some of the guest's data, or "". A replica that is being
// replaced is still written until nobody can start it any more. But if the connection broke before the
// primary was lost, the primary may have continued standalone, with a dead agent.
func (j *evidence) behind() string {
	if !j.fromDisks() {
		return j.newer()
	}
	if j.latched() && j.lost() || j.crashed() {
		return j.bypassed()
	}
	if !j.secondary.guest.State.Active() {
		return j.unwatched()
	}
	if stop, _ := j.stop(); stop.Wanted() && stop != ft.StopPaused && stop != ft.StopSuspended {
		return "" // the connection ended with the guest
	}
	apart := j.secondary.apart()
	silence, heard := j.knownSilence()
	if j.secondary.metadata().Copied() == 0 || apart <= silence+j.s.Settings.Failover.fenceAfter() {
		return ""
	}
	last := "it is not known when " + string(j.primaryHost) + " was last heard"
	if heard {
		last = fmt.Sprintf("%s was last heard %v ago", j.primaryHost, silence.Round(time.Second))
	}
	return fmt.Sprintf("the replica on %s was disconnected %v ago, and %s: everything written in between would be lost",
		j.secondary.host.Host, apart.Round(time.Second), last)
}

// unwatched returns why a replica whose process has ended may lack writes, or "". A guest whose agent is dead continues without
// its replica after a while, and does not tell the ledger. Only a watchdog prevents that.
func (j *evidence) unwatched() string {
	sec, hv := j.secondary, j.v.Host(j.primaryHost)
	at := sec.host.Host
	if j.record.Count == 0 {
		return noRecord(at)
	}
	if j.neverLeft() {
		return ""
	}
	if j.primary != nil && j.primary.generation() == sec.generation() && hv.ResetAfter > 0 && j.primary.inSyncWith(at) {
		return ""
	}
	return fmt.Sprintf("the process of the replica on %s has ended, as in a reboot: the replica has all that the guest has flushed, unless the guest ran on while the agent of %s did not", at, j.primaryHost)
}

func noRecord(at ft.HostID) string {
	return fmt.Sprintf("the process of the replica on %s has ended, and the ledger has no record of the pair: the replica may be old", at)
}

// notNow returns what prevents a failover on the side of the leader or the secondary.
func (j *evidence) notNow() string {
	sec := j.secondary
	if why := j.hindrance(); why != "" {
		return why
	}
	if sec.guest.Health == nil || !sec.guest.State.Active() || sec.stored().Outdated() { // nothing that the guest writes can arrive there
		return ""
	}
	return j.stillConnected()
}

// hindrance returns the part of notNow that the loss of the primary's host does not end.
func (j *evidence) hindrance() string {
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
	return ""
}

// stillConnected returns why the secondary, by its own host's account, may still hear from the primary, or "".
func (j *evidence) stillConnected() string {
	sec := j.secondary
	switch sec.guest.Health.Protection {
	case ft.ProtectionProtected, ft.ProtectionMoving:
		if j.fromDisks() && j.onlyReplicas() {
			return "" // the connection is left from the switchover
		}
		if j.fromDisks() && j.primaryActive() && j.primary.alive() {
			return fmt.Sprintf("it runs on %s, and its replica on %s is still connected to it", j.primaryHost, sec.host.Host)
		}
		if j.fromDisks() { // if its host was reset, the connection may look alive for hours
			return cmp.Or(j.shutOff(), fmt.Sprintf("its replica on %s is still connected to it, as far as is known: try again in some seconds", sec.host.Host))
		}
		return fmt.Sprintf("its secondary on %s still makes checkpoints: its primary runs", sec.host.Host)
	case ft.ProtectionSeeding, ft.ProtectionUnknown:
		return fmt.Sprintf("it is not known yet whether its secondary on %s has lost the primary", sec.host.Host)
	case ft.ProtectionDegraded, ft.ProtectionUnprotected:
	}
	return ""
}

// elsewhere returns a host that is not dead and reports the guest as active, although not as the pair's primary, or "". A
// primary that is paused and was replaced by a failover never continues.
func (j *evidence) elsewhere() ft.HostID {
	if j.primaryActive() && j.primary.alive() && !j.kernelSilent() {
		return "" // no need to search the cluster: see serving
	}
	return activeOn(j.v, j.secondary.guest.UUID, func(s reportedHalf) bool {
		return j.primary != nil && s.host == j.primary.host || isPausedPrimary(&s.guest) && j.record.Stale(s.host.Host, s.generation())
	})
}

// serving returns why the primary may still be serving.
func (j *evidence) serving() string {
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
	case hv.State == ft.StateDead, j.crashed():
		return ""
	case j.primaryActive() && j.primary.guest.State == ft.GuestPaused:
		return fmt.Sprintf("its primary is paused on %s, which is alive and will ask to continue", j.primaryHost)
	case j.primaryActive():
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
	return j.fromDisks() && tells(hv) && hv.Guest(j.secondary.guest.UUID) == nil
}

// shutOff returns that a mirrored guest is shut off on its host, which is alive, or "".
func (j *evidence) shutOff() string {
	hv := j.v.Host(j.primaryHost)
	if !j.fromDisks() || j.lost() || !hv.Known || j.hasReplica(hv) {
		return ""
	}
	if g := hv.Guest(j.secondary.guest.UUID); g == nil || g.State.Active() || j.record.Diskless || j.crashed() {
		return ""
	}
	return shutOffOn(j.primaryHost)
}

// shutOffOn says that a mirrored guest needs no failover.
func shutOffOn(h ft.HostID) string {
	return fmt.Sprintf("%s is alive, and the guest is shut off there: use virsh start", h)
}

// hasReplica reports whether a host has a replica of the guest instead of the guest itself. Both halves of a
// mirrored pair are replicas if the host was lost while the guest was moving from one to the other.
func (j *evidence) hasReplica(hv *ft.HostView) bool {
	g := hv.Guest(j.secondary.guest.UUID)
	return g != nil && g.Pair != nil && g.Pair.Role == ft.RoleSecondary
}

// onlyReplicas reports whether a switchover has left a replica on both hosts, and the guest runs on neither.
func (j *evidence) onlyReplicas() bool {
	hv := j.v.Host(j.primaryHost)
	if !tells(hv) || !j.hasReplica(hv) {
		return false
	}
	g := hv.Guest(j.secondary.guest.UUID)
	return !g.State.Active() || g.Health != nil && g.Health.Mode == "secondary"
}

// neverLeft reports whether the half that would take over has the guest's own disks, which it has handed over to a target that
// says that it is still the replica. So they have every write, whether or not that replica has resigned.
func (j *evidence) neverLeft() bool {
	own := j.secondary
	return j.primary == nil && j.record.Host == own.host.Host && slices.ContainsFunc(j.secondaries, func(o reportedHalf) bool {
		resumed := o.guest.Health != nil && o.guest.Health.Runs
		return o.host.Host == j.primaryHost && tells(o.host) && o.generation() == own.generation() && o.stored().Synced() && !resumed
	})
}

// newer returns a warning if another secondary was being made. The guest may then have left the one
// that would take over, and continued standalone since.
func (j *evidence) newer() string {
	for _, o := range j.secondaries {
		if o.generation() > j.secondary.generation() && !o.stored().Outdated() {
			return fmt.Sprintf("its secondary was being moved to %s: what the guest did since it left the one on %s would be lost, and its connections", o.host.Host, j.secondary.host.Host)
		}
	}
	return ""
}
