package stale

import (
	"time"

	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// This file decides which stale copies are safe to delete without a closer look, which is what ftctl discard --all does, and when
// protect.keep_stale makes the leader delete them.

// IsSafeToDelete reports whether a stale copy is known to hold no acknowledged write that its guest is missing, and no snapshot.
// A copy on a failed disk is never safe, because that copy keeps the guest's replicas off the disk until it is repaired.
func (sv *Survey) IsSafeToDelete(s reported.StaleCopy, outcome Disposal) bool {
	if outcome.isDueForRemoval() {
		return true
	}
	if s.Metadata().LocalDiskFailure != "" || sv.guestMayHaveLostDisks(s) {
		return false
	}
	if outcome == AwaitReplacement {
		return reported.IsReporting(sv.Index().CurrentPrimary(s.Ownership).Host) // otherwise this may be the last copy
	}
	return outcome == keepRedundant || outcome == awaitExpiry || outcome == awaitFailback
}

// guestMayHaveLostDisks reports whether the disk or the start of a stale copy's guest has failed, or an image is missing. The stale
// copy may then be the last one that can be read.
func (sv *Survey) guestMayHaveLostDisks(s reported.StaleCopy) bool {
	primary := sv.Index().CurrentPrimary(s.Ownership)
	hasFailed := primary.Metadata().LocalDiskFailure != "" || primary.Guest.StartFailure != nil
	return hasFailed || primary.Guest.ImageMissing || sv.State.Ledger.FailoverRecord(s.Ownership.Pair).Diskless
}

// disposalOfRedundant decides what happens to the copy that a guest left behind in a clean failover.
func (sv *Survey) disposalOfRedundant(s reported.StaleCopy) Disposal {
	if s.Metadata().LocalDiskFailure != "" {
		return keepFailedDisk
	}
	expiry := sv.expiryOf(s)
	switch {
	case expiry.IsZero():
		return keepRedundant
	case sv.FailbackIsPending(s.Ownership.Pair): // The failback reuses old images, and would otherwise have to copy everything.
		return awaitFailback
	case sv.Now.Before(expiry), !sv.isReplaced(s):
		return awaitExpiry
	}
	return removeExpired
}

// RecordUpgrade writes an entry if the ledger has none from this leader's version. Every entry records the version, but an idle
// cluster might write none, and its stale copies would then never expire.
func RecordUpgrade(r *round.Round) {
	committed := &r.State.Ledger
	if r.View.Majority && len(committed.FailoverRecords) > 0 && committed.Release != r.State.Settings.Release {
		r.Propose(ledger.Entry{Kind: ledger.EntryObserved})
	}
}

// expiryOf returns the earliest time at which the leader may delete the copy that a guest left behind in a clean failover, or
// the zero time if the copy does not expire. The time counts from the guest's last failover or switchover, which the ledger
// records, so a change of leader does not restart it. An upgrade does, because it may bring a shorter default, and the owner
// must have the time to keep an old copy.
func (sv *Survey) expiryOf(s reported.StaleCopy) time.Time {
	keep := sv.State.Settings.KeepStale
	if keep == 0 || !s.Ownership.Spec.Protected {
		return time.Time{}
	}
	record := sv.State.Ledger.FailoverRecord(s.Ownership.Pair)
	if record.UUID != s.Guest.UUID || record.Failover == nil || record.Failover.Ended.IsZero() {
		return time.Time{}
	}
	since := record.Failover.Ended
	if sv.State.Ledger.Release != sv.State.Settings.Release { // RecordUpgrade is about to store this time.
		since = sv.Now
	}
	return leader.LaterOf(since, sv.State.Ledger.ReleaseSince).Add(keep)
}
