package leader

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/retry"
)

const (
	// repairDelayFirst is the delay after a guest's first failure to get a secondary. Each further delay is three times as long, up
	// to repairDelayMax.
	repairDelayFirst = 2 * time.Second
	repairDelayMax   = 5 * time.Minute
	// FailuresBeforeAvoiding is the number of failures after which a host is avoided even if the cause may be temporary. This takes
	// about half a minute.
	FailuresBeforeAvoiding = 4
	// cancelledRepairDelay is the delay after an operator has cancelled a repair. It gives the operator time to pause the cluster or
	// unprotect the guest.
	cancelledRepairDelay = time.Minute
)

// RepairState is the leader's memory of a guest that needs a secondary, or has just got one. It is discarded when the guest
// stops.
type RepairState struct {
	// NeedsSecondary is true if the guest is missing a secondary now. Waits then describes what it is waiting for, and Until is the end
	// of the wait, or zero if that is unknown.
	NeedsSecondary bool
	WaitReason     ft.Reason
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
	Failure      ft.Reason   // the reason for the last failure
	NoHostReason ft.Reason   // why no host can take the secondary; zero if one could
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

// AfterFailure returns the state after a failure on a host.
func (w RepairState) AfterFailure(now time.Time, host ft.HostID, code string, why ft.Reason) RepairState {
	w.Failures++
	w.FailingSince = cmp.Or(w.FailingSince, now)
	w.Newest = ""
	w.ProtectedSince = time.Time{}
	w.Failure = why
	w.NoHostReason = ft.Reason{}
	w.RetryAt = now.Add(retry.TripledDelay(repairDelayFirst, w.Failures, repairDelayMax))
	options := retry.OptionsOf(code)
	switch {
	case code == retry.CodeCancelled, code == ft.RefusedAborted:
		w.RetryAt = now.Add(cancelledRepairDelay)
	case options.CanRepeat && !options.CanGoElsewhere: // it is not that host's fault
	case retry.NeedsOtherHost(code), w.Failures >= FailuresBeforeAvoiding:
		w.Avoid = WithHostAdded(w.Avoid, host)
	}
	return w
}

// WithHostAdded returns a sorted copy of a list of hosts that includes one more.
func WithHostAdded(hosts []ft.HostID, more ft.HostID) []ft.HostID {
	return slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(hosts), more))))
}

// AfterNoHostFound returns the state after a plan has found no host. If hosts were being avoided, the next plan tries them again.
// Otherwise the next attempt is aligned to LookEvery, so that all guests without a host are planned for together.
func (w RepairState) AfterNoHostFound(now time.Time, why ft.Reason) RepairState {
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
		if repair.NeedsSecondary && repair.NoHostReason.IsZero() {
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
		repair.WaitReason = reasons.FirstReplicaNotCreated.With(request.Why)
	}
	if p.Wanted > 0 { // the guest has a replica set
		p.NextAttempt = repair.Until.Round(time.Second)
	}
	if repair.WaitReason.IsZero() || p.State != ft.ProtectionUnprotected {
		return p
	}
	p.NextAttempt = repair.Until.Round(time.Second)
	switch {
	case p.Explanation.Has(reasons.BlockedByReplica): // the guest must be released first, so its next replica does not matter yet
	case repair.ResyncsTo != "": // the reason for the missing replica is irrelevant by now
		p.SetReason(reasons.NoReplicaYet.With(repair.WaitReason))
	case p.Reason == "", p.Explanation.IsOf(reasons.NoReplica):
		p.SetReason(repair.WaitReason)
	default:
		p.SetReason(ft.JoinReasons("; ", p.Why(), repair.WaitReason))
	}
	return p
}

// Progress returns the progress of the replica request for a pair. The ledger l may be newer than the one in the state.
func (s State) Progress(l *ledger.Ledger, pair string) wire.ReplicaProgress {
	p := wire.ReplicaProgress{ReplicaRequest: l.Request(pair)}
	if i := l.Run.NewReplica(pair); i >= 0 && (!l.Run.Moves[i].Phase.Ended() || l.Run.Ref(i).Follows(p.After)) {
		p.Plan, p.Move = l.Run.Plan.ID, l.Run.Ref(i)
	}
	if p.State == "" {
		p.State, p.Why = ft.RequestWithdrawn, reasons.NoReplicaRequest.With().String()
	}
	if repair := s.Repairs[pair]; p.Open() && repair.Asked.Equal(p.At) {
		planIsRunning := l.Run != nil && l.Run.Outcome == ft.RunRunning
		p.Waits, p.WaitsCodes = repair.WaitReason.String(), repair.WaitReason.Codes()
		p.WaitsHasCount = repair.WaitReason.Has(reasons.NoHostForNextReplica)
		p.Held = repair.Held && (l.Controls.Pause != nil || planIsRunning)
	}
	return p
}
