package leader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// A repair gives a protected guest a new secondary after it has lost one, or after an operator has requested one. reprotect.go
// plans the repairs. This file keeps what the leader remembers about each of them: how often it has failed, when to retry, and
// which hosts to avoid. That memory is not stored, so a new leader starts afresh.
//
// A guest has a replica set if more than one replica was ever requested for it; Pair.Replicas is zero otherwise.

const (
	// repairDelayFirst is the delay after a guest's first failure to get a secondary. Each further delay is three times as long, up
	// to repairDelayMax.
	repairDelayFirst = 2 * time.Second
	repairDelayMax   = 5 * time.Minute
	// failuresBeforeAvoiding is the number of failures after which a host is avoided even if the cause may be temporary. This takes
	// about half a minute.
	failuresBeforeAvoiding = 4
	// cancelledRepairDelay is the delay after an operator has cancelled a repair. It gives the operator time to pause the cluster or
	// unprotect the guest.
	cancelledRepairDelay = time.Minute
	// repairProbation is how long a new secondary must last to count as a success. Otherwise the leader would copy to a failing
	// disk forever.
	repairProbation = 10 * time.Second
	// electionTimeMax is the longest time for which a running cluster is expected to have no working leader.
	electionTimeMax = time.Minute
)

// RepairState is the leader's memory of a guest that needs a secondary, or has just got one. It is discarded when the guest
// stops.
type RepairState struct {
	// NeedsSecondary is true if the guest is missing a secondary now. Waits then describes what it is waiting for, and Until is the end
	// of the wait, or zero if that is unknown.
	NeedsSecondary bool
	WaitReason     string
	Until          time.Time
	Held           bool // true if the reason for the wait applies to other guests too
	// ResyncsTo is the host on which the running plan will create a mirrored guest's next replica. It is empty if there is no
	// such move, or if the move is blocked.
	ResyncsTo ft.HostID

	Asked          time.Time // the time of the newest operator's request that this leader has accepted
	AwaySince      time.Time // since when the host of the guest's replica has been offline; zero if it is not
	ProtectedSince time.Time // since when the guest has been protected; zero if it is not

	Failures     int
	FailingSince time.Time   // the time of the first failure
	Failure      string      // the message of the last failure
	NoHostReason string      // why no host can take the secondary; empty if one could
	RetryAt      time.Time   // when to plan again
	Avoid        []ft.HostID // the hosts on which the repair has failed, sorted
	Unfit        []ft.HostID // the hosts on which the planner would not let an outdated replica rejoin
	CannotKeep   []ft.HostID // the hosts that cannot keep the earlier state of the guest's last complete copy during a resync
	Namesakes    int         // how many hosts had a copy in the way at the last Step

	// Newest is the host of the most recently added member of the guest's replica set, and Joined is when that replica came in
	// sync.
	Newest ft.HostID
	Joined time.Time
}

// nextRepairState returns the updated repair state of a guest, and false if the state can be discarded.
func (d *decision) nextRepairState(pairView *ft.PairView) (RepairState, bool) {
	repair, known := d.state.Repairs[pairView.Pair]
	p := d.pairNow(pairView.Pair)
	request := d.openRequest(pairView.Pair)
	isRequested := request.Open() && d.canAddSecondary(pairView)
	repair.NeedsSecondary = isRequested || d.lacksSecondary(pairView) && d.shouldReplaceSecondary(pairView)
	repair.WaitReason = ""
	repair.Until = time.Time{}
	repair.ResyncsTo = ""
	if !repair.NeedsSecondary {
		if d.isProtected(pairView) && missingSecondaries(p) == 0 && repair.ProtectedSince.IsZero() {
			repair.ProtectedSince, repair.AwaySince = d.now, time.Time{}
		}
		hasLasted := !repair.ProtectedSince.IsZero() && d.now.Sub(repair.ProtectedSince) >= repairProbation
		if !known || hasLasted {
			return repair, false
		}
		return repair, p.Primary != nil && p.Suspended == ""
	}
	if host, lost := d.newReplicaLostAtOnce(p, repair); lost {
		repair = repair.afterFailure(d.now, host, ft.RefusedUnreachable, "its new replica was lost immediately")
	} else if !repair.ProtectedSince.IsZero() || !known {
		repair = RepairState{NeedsSecondary: true, Avoid: d.failedDisks(pairView.Pair), AwaySince: d.replicaLostAt(pairView)}
	}
	if request.Open() && !repair.Asked.Equal(request.At) {
		repair = d.acceptRequest(request, repair)
	}
	// A host has become available, for example through ftctl discard. The failures on other hosts are no reason to let it wait.
	if len(p.Namesakes) < repair.Namesakes {
		repair.Failures = 0
		repair.RetryAt = time.Time{}
	}
	repair.Namesakes = len(p.Namesakes)
	repair.AwaySince = cmp.Or(repair.AwaySince, d.now)
	if d.offlineFormerHost(pairView.Pair) == "" {
		repair.AwaySince = time.Time{}
	}
	// A host that is offline gets another chance when it returns: its outage may have caused the failure, or a reboot may have
	// fixed it.
	repair.Avoid = slices.DeleteFunc(slices.Clone(repair.Avoid), func(h ft.HostID) bool { return stateOf(d.view, h) != ft.StateAlive })
	return repair, true
}

// newReplicaLostAtOnce returns the host of the guest's newest replica, and true if that replica was lost within repairProbation. A replica
// has not failed if a takeover has outdated or promoted it, if an operator has suspended mirroring, or if the guest's own images were
// changed, for example by a rollback.
func (d *decision) newReplicaLostAtOnce(p *ft.Pair, repair RepairState) (ft.HostID, bool) {
	if s := findInstance(d.instances(p.Name), *p.Primary).metadata().Suspended; s != nil && (s.Why != "" || s.By != "") {
		return "", false
	}
	f := d.state.Ledger.FailoverRecord(p.Name).Failover
	takenOverSince := func(at time.Time) bool { return f != nil && (f.Ended.IsZero() || !f.Ended.Before(at)) }
	if p.Replicas == 0 {
		isRecent := !repair.ProtectedSince.IsZero() && d.now.Sub(repair.ProtectedSince) < repairProbation
		return p.Former, isRecent && !takenOverSince(repair.ProtectedSince)
	}
	joinedRecently := repair.Newest != "" && d.now.Sub(repair.Joined) < repairProbation
	return repair.Newest, joinedRecently && !p.HasSecondaryOn(repair.Newest) && !takenOverSince(repair.Joined)
}

// recordSuccess remembers that a move has given a guest with a set one more replica.
func (d *decision) recordSuccess(m ft.Move) {
	if repair, known := d.state.Repairs[m.Pair]; known {
		repair.Newest = m.To
		repair.Joined = d.now
		repair.Unfit = nil
		d.state.Repairs[m.Pair] = repair
	}
}

// replicaLostAt returns when the ledger outdated a guest's replica, so that a new leader can continue the wait for the replica's host.
// It returns the zero time if that wait would be long over. The guest or the cluster was then off in the meantime, and the wait
// starts again to give the host time to boot.
func (d *decision) replicaLostAt(pairView *ft.PairView) time.Time {
	lost := findInstance(d.instances(pairView.Pair), *d.pairNow(pairView.Pair).Primary).setMembers().On(d.offlineFormerHost(pairView.Pair))
	at := d.state.Ledger.FailoverRecord(pairView.Pair).OutdatedAt(cmp.Or(lost.Generation, pairView.Protection.Generation))
	if at.After(d.now) || d.ago(at) > d.state.Settings.Reprotect.RebuildAfter+electionTimeMax { // the clock of another leader may be ahead
		return time.Time{}
	}
	return at
}

// failedDisks returns the hosts that a guest has left because its disk there had failed.
func (d *decision) failedDisks(pair string) (hosts []ft.HostID) {
	for _, s := range d.instances(pair) {
		if s.metadata().LocalDiskFailure != "" {
			hosts = append(hosts, s.host.Host)
		}
	}
	return hosts
}

// recordFailure remembers that a move has not given a guest its secondary.
func (d *decision) recordFailure(m ft.Move, phase ft.MovePhase, code, detail string) {
	if phase == ft.MoveSkipped && code != codeCancelled {
		code = ft.RefusedBusy // the destination was never asked, so it is not to blame
	}
	before, p := d.state.Repairs[m.Pair], d.pairNow(m.Pair)
	why := strings.TrimPrefix(cmp.Or(detail, code), "on "+string(m.To)+", ")
	repair := before.afterFailure(d.now, m.To, code, fmt.Sprintf("its replica could not be created on %s; %s", m.To, why))
	if code == ft.RefusedOverwrite {
		repair.CannotKeep = withHostAdded(repair.CannotKeep, m.To)
	}
	hasUsefulImages := p != nil && slices.Contains(p.Formers(), m.To) && d.isWorthWaiting(p)
	mayRecover := !needsOtherHost(code) && d.ago(repair.FailingSince) < d.state.Settings.Reprotect.RebuildAfter
	if hasUsefulImages && mayRecover {
		repair.Avoid = before.Avoid // the host gets as much time as if it were offline
	}
	d.state.Repairs[m.Pair] = repair
}

// shrinkFailed delays the next attempt to remove a replica.
func (d *decision) shrinkFailed(m ft.Move, code, detail string) {
	if code != codeCancelled {
		code = ft.RefusedBusy // no host is to be avoided
	}
	d.state.Repairs[m.Pair] = d.state.Repairs[m.Pair].afterFailure(d.now, m.From, code, detail)
}

// afterFailure returns the state after a failure on a host.
func (w RepairState) afterFailure(now time.Time, host ft.HostID, code, text string) RepairState {
	w.Failures++
	w.FailingSince = cmp.Or(w.FailingSince, now)
	w.Newest = ""
	w.ProtectedSince = time.Time{}
	w.Failure = text
	w.NoHostReason = ""
	w.RetryAt = now.Add(tripledDelay(repairDelayFirst, w.Failures, repairDelayMax))
	options := retryOptionsOf(code)
	switch {
	case code == codeCancelled, code == ft.RefusedAborted:
		w.RetryAt = now.Add(cancelledRepairDelay)
	case options.canRepeat && !options.canGoElsewhere: // it is not that host's fault
	case needsOtherHost(code), w.Failures >= failuresBeforeAvoiding:
		w.Avoid = withHostAdded(w.Avoid, host)
	}
	return w
}

// needsOtherHost reports whether a repair that failed with the given code should try another host at once. This includes a lack
// of capacity: in a plan other moves may free some up, but nothing does so for a repair.
func needsOtherHost(code string) bool {
	return retryOptionsOf(code).refusesPermanently() || code == ft.RefusedCapacity
}

func withHostAdded(hosts []ft.HostID, more ft.HostID) []ft.HostID {
	return slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(hosts), more))))
}

// afterNoHostFound returns the state after a plan has found no host. If hosts were being avoided, the next plan tries them again.
// Otherwise the next attempt is aligned to LookEvery, so that all guests without a host are planned for together.
func (w RepairState) afterNoHostFound(now time.Time, why string) RepairState {
	if len(w.Avoid) == 0 {
		w.NoHostReason = why
		w.WaitReason = why
		w.RetryAt = now.Add(LookEvery).Truncate(LookEvery)
	}
	w.Avoid = nil
	return w
}

// Avoiding returns a copy of the snapshot that cordons the hosts on which a pair has failed to get a secondary.
func (s State) Avoiding(in ft.Snapshot, pair string) ft.Snapshot {
	in.Hosts = slices.Clone(in.Hosts)
	for i := range in.Hosts {
		in.Hosts[i].Cordoned = in.Hosts[i].Cordoned || slices.Contains(s.Repairs[pair].Avoid, in.Hosts[i].Name)
	}
	return in
}

// HasPendingRepairs reports whether any guest is waiting for a secondary that it may get at any moment.
func (s State) HasPendingRepairs() bool {
	for _, repair := range s.Repairs {
		if repair.NeedsSecondary && repair.NoHostReason == "" {
			return true
		}
	}
	return false
}

// Explain returns a pair's protection status, extended with what its repair is waiting for.
func (s State) Explain(pair string, p ft.PairProtection) ft.PairProtection {
	repair := s.Repairs[pair]
	// A generation up to Began means that the guest has had no replica since its protection began.
	if request := s.Ledger.Request(pair); !repair.NeedsSecondary && request.State == ft.RequestWithdrawn && p.Generation <= s.Ledger.FailoverRecord(pair).LastKnown.BeganGeneration {
		repair.WaitReason = "its first replica could not be created; " + request.Why
	}
	if p.Wanted > 0 { // the guest has a replica set
		p.NextAttempt = repair.Until.Round(time.Second)
	}
	if repair.WaitReason == "" || p.State != ft.ProtectionUnprotected {
		return p
	}
	p.NextAttempt = repair.Until.Round(time.Second)
	switch {
	case phrase.IsBlockedByReplica(p.Reason): // the guest must be released first, so its next replica does not matter yet
	case repair.ResyncsTo != "": // the reason for the missing replica is irrelevant by now
		p.Reason = "no replica; " + repair.WaitReason
	case p.Reason == "", p.Unexplained:
		p.Reason = repair.WaitReason
	default:
		p.Reason += "; " + repair.WaitReason
	}
	return p
}
