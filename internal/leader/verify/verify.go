package verify

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// A verification compares a replica with the guest's disks, and repairs the blocks that differ. This file schedules
// verifications, checks those that an operator requests, and shows their results. The guest's host executes a verification and
// reports the result, which the ledger (the replicated cluster state) stores in the guest's last known state. Unlike a move, a
// verification is not recorded before it starts, because a duplicate or lost one does no harm.

// verifyRetryDelay is the delay before a scheduled verification of the same guest is requested again, unless verify.every is
// shorter.
const verifyRetryDelay = time.Hour

// StartDue begins the verifications that are due, oldest first. Each host takes part in only one at a time. The oldest
// verification that is waiting for one of its hosts reserves the other, because newer ones could otherwise keep the two hosts
// busy alternately and starve it.
func StartDue(rd *round.Round) {
	s := rd.State.Settings.Verify
	hasLogResync := slices.ContainsFunc(rd.View.Protected, func(c ft.PairView) bool { return !c.Protection.LogResync.IsZero() })
	if s.Every == 0 && !hasLogResync || !rd.State.HoldReason.IsZero() {
		return
	}
	retryDelay := min(cmp.Or(s.Every, verifyRetryDelay), verifyRetryDelay)
	requestedAt := maps.Collect(maps.All(rd.State.Verifying))
	maps.DeleteFunc(requestedAt, func(_ string, at time.Time) bool { return rd.Ago(at) >= retryDelay })
	rd.State.Verifying = requestedAt
	busy := verifyingHosts(rd.View, func(pair string) bool { return rd.Ago(requestedAt[pair]) < leader.LostTimeout })
	hasReservation := false
	for _, r := range verificationsDue(rd.Cluster) {
		p := r.pair
		_, wasAsked := requestedAt[p.Name]
		if wasAsked || busy[p.Primary.Host] == p.Name || reported.SecondaryMoveInProgress(rd.Run, p.Name) != nil {
			continue
		}
		mustWait := busy[p.Primary.Host] != "" || busy[r.host] != ""
		if mustWait && hasReservation {
			continue
		}
		// nil skips the check for busy hosts, which this loop makes itself.
		action, refusal := verifyAction(rd.Now, rd.View, wire.VerifyRequest{Pair: p.Name, Replica: r.host}, nil)
		if refusal != nil {
			continue
		}
		for _, h := range []ft.HostID{p.Primary.Host, r.host} {
			busy[h] = cmp.Or(busy[h], p.Name)
		}
		if mustWait {
			hasReservation = true
			continue
		}
		requestedAt[p.Name] = rd.Now
		rd.Request(leader.Action{Verify: &action})
	}
}

// dueReplica is a replica with the start time of its last verification, which is zero if it was never verified.
type dueReplica struct {
	pair           *ft.Pair
	host           ft.HostID
	lastVerifiedAt time.Time
}

// verificationsDue returns the replicas whose last complete verification is too old, the oldest first.
func verificationsDue(c *assess.Cluster) (due []dueReplica) {
	for i := range c.View.Protected {
		pairView := &c.View.Protected[i]
		if p := c.PairNow(pairView.Pair); p.Mechanism.Has(ft.DiskReplica) && p.Primary != nil && len(p.Secondaries) > 0 {
			if r := nextToVerify(p, pairView.Protection); isDue(c.State.Settings.Verify, c.Now, r.lastVerifiedAt, pairView.Protection.LogResync) {
				due = append(due, r)
			}
		}
	}
	slices.SortStableFunc(due, func(a, b dueReplica) int { return a.lastVerifiedAt.Compare(b.lastVerifiedAt) })
	return due
}

// nextToVerify returns the guest's replica that has gone longest without a verification. A verification that found a difference
// also counts for the replica that has replaced the faulty one. Otherwise the next verification would follow at once, find no
// difference, and clear the alarm.
func nextToVerify(p *ft.Pair, protection ft.PairProtection) (next dueReplica) {
	for i, instance := range p.Secondaries {
		r, m := dueReplica{pair: p, host: instance.Host}, protection.ReplicaOn(instance.Host)
		if v := cmp.Or(m.Verified, protection.Verified); !v.Void() {
			replacedAfterDifference := v.Differed() && !p.HasSecondaryOn(v.Replica)
			if v.Replica == instance.Host || replacedAfterDifference {
				r.lastVerifiedAt = v.Began
			}
		}
		if i == 0 || m.InSync && r.lastVerifiedAt.Before(next.lastVerifiedAt) {
			next = r
		}
	}
	return next
}

// verifyingHosts returns the hosts that take part in a verification, each with the name of the pair. asked reports the pairs
// whose verification was requested but may not be reported yet.
func verifyingHosts(v *ft.View, asked func(pair string) bool) map[ft.HostID]string {
	busy := map[ft.HostID]string{}
	for _, pairView := range v.Protected {
		if protection := pairView.Protection; !protection.Verifying.Running() && !asked(pairView.Pair) {
			continue
		}
		if p := ft.PairByName(v.Snapshot.Pairs, pairView.Pair); p != nil && p.Primary != nil && len(p.Secondaries) > 0 {
			busy[p.Primary.Host] = pairView.Pair
			for _, instance := range p.Secondaries {
				if x := pairView.Protection.Verifying; !x.Running() || x.Replica == instance.Host || !p.HasSecondaryOn(x.Replica) {
					busy[instance.Host] = pairView.Pair
				}
			}
		}
	}
	return busy
}

// Now returns the request for a verification that an operator wants, or why there can be none now. asked reports the pairs
// whose verifications may have begun without being reported yet.
func Now(now time.Time, v *ft.View, r wire.VerifyRequest, asked func(pair string) bool) (leader.VerifyAction, *ft.Refusal) {
	return verifyAction(now, v, r, verifyingHosts(v, asked))
}

func verifyAction(now time.Time, v *ft.View, r wire.VerifyRequest, busy map[ft.HostID]string) (leader.VerifyAction, *ft.Refusal) {
	pair, p := r.Pair, ft.PairByName(v.Snapshot.Pairs, r.Pair)
	if pairView := v.ProtectedPair(pair); pairView != nil && r.Replica == "" {
		r.Replica = nextToVerify(p, pairView.Protection).host
	}
	findReplica := VerifiableReplica
	if p != nil && p.Off != nil {
		findReplica = verifiableReplicaOfOff
	}
	host, ref, refusal := findReplica(v, pair, r.Replica)
	if refusal != nil {
		return leader.VerifyAction{}, refusal
	}
	for _, h := range []ft.HostID{p.Primary.Host, host} {
		if other := busy[h]; other != "" && other != pair && !r.Stop {
			return leader.VerifyAction{}, reasons.HostBusyVerifying.With(h, v.Snapshot.Called(other)).Refusal(ft.RefusedBusy)
		}
	}
	began, protection := now.Truncate(time.Millisecond), v.ProtectedPair(pair).Protection
	for _, earlier := range []*ft.Verification{protection.Verified, protection.Verifying} {
		if earlier != nil && !began.After(earlier.Began) { // the earlier time may come from another leader's clock
			began = earlier.Began.Add(time.Millisecond)
		}
	}
	return leader.VerifyAction{At: p.Primary.Host, Order: wire.VerifyOrder{SecondaryRef: ref, Began: began, Overwrite: r.Overwrite}}, nil
}

// VerifiableReplica returns the host of a guest's replica and a reference to that replica, or a refusal if it cannot be verified or
// backed up now. Its host need not be able to run the guest. If host is empty, it uses the first replica.
func VerifiableReplica(v *ft.View, pair string, host ft.HostID) (ft.HostID, wire.SecondaryRef, *ft.Refusal) {
	p, pairView := ft.PairByName(v.Snapshot.Pairs, pair), v.ProtectedPair(pair)
	switch {
	case p == nil || pairView == nil || !p.Mechanism.Has(ft.DiskReplica):
		return refuse(ft.RefusedMechanism, reasons.NotMirrored.With(v.Snapshot.Called(pair)))
	case pairView.Protection.State == ft.ProtectionUnknown && ranAtLastReport(v, pairView.UUID):
		return refuse(ft.RefusedUnreachable, reasons.NotKnownProtected.With(v.Snapshot.Called(pair), whyUnknown(pairView)))
	case !p.Runs() || pairView.Protection.State == ft.ProtectionUnknown:
		return refuse(ft.RefusedNotSecondary, reasons.MustBeRunning.With(v.Snapshot.Called(pair), whyUnknown(pairView)))
	case pairView.Protection.Suspended != nil:
		return refuse(ft.RefusedNotSecondary, reasons.NoReplicaDuringBackup.With(v.Snapshot.Called(pair)))
	case pairView.Protection.State == ft.ProtectionMoving:
		return refuse(ft.RefusedNotSecondary, reasons.ReplicaStillMoving.With(v.Snapshot.Called(pair)))
	case len(p.Secondaries) == 0 || !reported.HasReplicaInSync(pairView.Protection):
		return refuse(ft.RefusedNotSecondary, reasons.NoReplicaToVerify.With(v.Snapshot.Called(pair), pairView.Protection.State))
	case pairView.Protection.Shared:
		return refuse(ft.RefusedDisk, reasons.NoLocalDiskToVerify.With(v.Snapshot.Called(pair)))
	case !pairView.Protection.Required:
		return refuse(ft.RefusedVersion, reasons.RelayNotUsedYet.With(v.Snapshot.Called(pair)))
	}
	host = cmp.Or(host, p.FirstSecondary().Host)
	m := pairView.Protection.ReplicaOn(host)
	isReadable := m.Why.IsZero() || reported.IsOnlyUnready(m.Why) && reported.IsReporting(v.Host(host))
	if !p.HasSecondaryOn(host) || !isReadable {
		return refuse(ft.RefusedNotSecondary, ft.JoinReasons("; ", reasons.NoReplicaToVerifyOn.With(v.Snapshot.Called(pair), host), m.Why))
	}
	return host, wire.SecondaryRef{
		Term: v.Leadership.Term, By: v.Leadership.Leader, Pair: pair, UUID: p.Primary.UUID, Generation: cmp.Or(m.Generation, pairView.Protection.Generation),
	}, nil
}

// refuse returns the results of a search for a replica that has found none.
func refuse(code string, why ft.Reason) (ft.HostID, wire.SecondaryRef, *ft.Refusal) {
	return "", wire.SecondaryRef{}, why.Refusal(code)
}

// whyUnknown returns why the protection of a guest is unknown.
func whyUnknown(pairView *ft.PairView) ft.Reason {
	return ft.FirstReason(pairView.Protection.Why(), reasons.GuestNotReportedYet.With())
}

// verifiableReplicaOfOff is VerifiableReplica for a guest that is shut off. Such a guest can be verified, but not test-booted.
// host is empty only if the guest has no replica.
func verifiableReplicaOfOff(v *ft.View, pair string, host ft.HostID) (ft.HostID, wire.SecondaryRef, *ft.Refusal) {
	p := ft.PairByName(v.Snapshot.Pairs, pair)
	own, replica := ReplicationOn(v, p.Off.Host, p.Off.UUID), ReplicationOn(v, host, p.Off.UUID)
	switch {
	case own == nil || !p.HasSecondaryOn(host):
		return refuse(ft.RefusedNotSecondary, reasons.OffWithoutReplica.With(v.Snapshot.Called(pair)))
	case len(own.Shared) > 0 && own.Copied() == 0:
		return refuse(ft.RefusedDisk, reasons.NoLocalDiskToVerify.With(v.Snapshot.Called(pair)))
	case replica == nil || !reported.IsReporting(v.Host(host)):
		return refuse(ft.RefusedUnreachable, reasons.OffWithUnreportedReplica.With(v.Snapshot.Called(pair), host))
	}
	ref := wire.SecondaryRef{Term: v.Leadership.Term, By: v.Leadership.Leader, Pair: pair, UUID: p.Off.UUID, Generation: own.Replicas().Current().On(host).Generation}
	return host, ref, nil
}

// ranAtLastReport reports whether a guest had a process when its host last listed it. That host's agent may be restarting.
func ranAtLastReport(v *ft.View, uuid string) bool {
	return slices.ContainsFunc(v.Hosts, func(h ft.HostView) bool {
		g := h.Guest(uuid)
		return reported.IsPrimary(g) && g.State.Active()
	})
}

// Bootable returns the host of a guest's replica and a reference to that replica, or a refusal if it cannot be test-booted now.
// If host is empty, it uses the first replica on an allowed host.
func Bootable(v *ft.View, pair string, host ft.HostID) (ft.HostID, wire.SecondaryRef, *ft.Refusal) {
	p := ft.PairByName(v.Snapshot.Pairs, pair)
	if p != nil {
		host = cmp.Or(host, allowedhosts.FirstReplica(v, p))
	}
	host, ref, refusal := VerifiableReplica(v, pair, host)
	if refusal == nil && !allowedhosts.IsAllowed(v, p, host) {
		return refuse(ft.RefusedDestination, reasons.TestBootHostNotAllowed.With(p.Called(), host))
	}
	if refusal == nil {
		protection := v.ProtectedPair(pair).Protection
		if why := ft.FirstReason(protection.ReplicaOn(host).Why, protection.WhyUnready); !why.IsZero() {
			return refuse(ft.RefusedNotSecondary, why)
		}
	}
	if h := v.Host(host); h != nil && h.Driver == ft.DriverSimulated {
		return refuse(ft.RefusedMechanism, reasons.TestBootSimulated.With(host))
	}
	return host, ref, refusal
}

// ReplicationOn returns the metadata that a host reports of a guest, or nil.
func ReplicationOn(v *ft.View, host ft.HostID, uuid string) *ft.Replication {
	h := v.Host(host)
	if h == nil {
		return nil
	}
	if g := h.Guest(uuid); g != nil && g.Pair != nil {
		return g.Pair.Replication
	}
	return nil
}
