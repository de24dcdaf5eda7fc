package reported

import (
	"slices"

	"ftagent/internal/ft"
)

// This file keeps the last verification of each replica in the guest's last known state. A verification is about two sets of
// images. It stays valid for as long as the guest uses both, whichever of them it runs from, and through resyncs that reuse them.

// ReportedVerification returns the verification that a guest's host reports. It returns nil if there is none, or if its
// replica's generation shows that it is from before the current protection began.
func (s Instance) ReportedVerification(lastKnown ft.LastKnownGuest) *ft.Verification {
	if v := s.Guest.Verification; v != nil && (v.Generation == 0 || v.Generation > lastKnown.BeganGeneration) {
		return v
	}
	return nil
}

// verificationToStore returns the verification that the ledger should store: the newest one that is complete or has found a difference. A
// difference is stored at once, because the guest's host forgets it when its agent restarts.
func verificationToStore(recorded ft.Verification, reported *ft.Verification) ft.Verification {
	if !reported.Complete() && !reported.Differed() {
		return recorded
	}
	hasEnded := reported.Began.Equal(recorded.Began) && recorded.Running() && !reported.Running()
	if hasEnded || reported.Began.After(recorded.Began) {
		return *reported
	}
	return recorded
}

// WithVerification brings the verifications in a guest's last known state up to date with the reports of the guest s and of all
// its instances. lastKnown.Host must still be the host on which the guest was seen before.
func (s Instance) WithVerification(record *Record, lastKnown ft.LastKnownGuest, all []Instance) ft.LastKnownGuest {
	update := func(v ft.Verification) ft.Verification {
		if v.Began.IsZero() {
			return v
		}
		// A difference keeps the host on which it was found, because its alarm names that host.
		if v.Replica == s.Host.Host && lastKnown.Host != "" && !v.Differed() {
			v.Replica = lastKnown.Host
		}
		// Replaced is never cleared, so that the result does not depend on which hosts are reporting.
		v.Replaced = v.Replaced || WasRecreated(v, s.Guest.UUID, all) || s.hasAllReplicasElsewhere(v.Replica, record.Replicas)
		return v
	}
	lastKnown = s.withReportedVerification(lastKnown)
	lastKnown.Verified = update(lastKnown.Verified)
	lastKnown.OthersVerified = slices.Clone(lastKnown.OthersVerified)
	for i, v := range lastKnown.OthersVerified {
		lastKnown.OthersVerified[i] = update(v)
	}
	return lastKnown
}

// WasRecreated reports whether the host of a verified replica reports images that are newer than the verification.
func WasRecreated(v ft.Verification, uuid string, all []Instance) bool {
	return Find(all, ft.Instance{Host: v.Replica, UUID: uuid}).Metadata().MadeAfter(v.Generation)
}

// hasAllReplicasElsewhere reports whether the guest s has the wanted number of replicas, none of which is on the given host.
func (s Instance) hasAllReplicasElsewhere(host ft.HostID, wanted int) bool {
	current := s.Metadata().Replicas().Current()
	return len(current) >= max(wanted, 1) && current.On(host).Host == ""
}

// withReportedVerification adds the verification that a guest's host reports to the guest's last known state. It keeps the last
// results of the other replicas, so that a matching replica does not clear the alarm about one that differs.
func (s Instance) withReportedVerification(lastKnown ft.LastKnownGuest) ft.LastKnownGuest {
	earlier := append([]ft.Verification{lastKnown.Verified}, lastKnown.OthersVerified...)
	lastKnown.Verified = verificationToStore(lastKnown.Verified, s.ReportedVerification(lastKnown))
	if lastKnown.Verified.Differed() {
		lastKnown.Differed = lastKnown.Verified.Began
	}
	if lastKnown.Verified.Began.Equal(earlier[0].Began) {
		return lastKnown
	}
	lastKnown.OthersVerified = nil
	for _, v := range earlier {
		// Keep only the results of replicas that the guest still has.
		if v.Replica != lastKnown.Verified.Replica && s.SetMembers().On(v.Replica).Host != "" {
			lastKnown.OthersVerified = append(lastKnown.OthersVerified, v)
		}
	}
	return lastKnown
}
