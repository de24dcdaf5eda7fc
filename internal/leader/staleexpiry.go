package leader

import (
	"time"

	"ftagent/internal/ft/ledger"
)

// This file decides which stale copies are safe to delete without a closer look, which is what ftctl discard --all does, and when
// protect.keep_stale makes the leader delete them.

// isSafeToDelete reports whether a stale copy is known to hold no acknowledged write that its guest is missing, and no snapshot.
// A copy on a failed disk is never safe, because that copy keeps the guest's replicas off the disk until it is repaired.
func (d *decision) isSafeToDelete(s staleCopy, outcome disposal) bool {
	if outcome.isDueForRemoval() {
		return true
	}
	if s.metadata().LocalDiskFailure != "" || d.guestMayHaveLostDisks(s) {
		return false
	}
	if outcome == awaitReplacement {
		return isReporting(d.ownerships().currentPrimary(s.ownership).host) // otherwise this may be the last copy
	}
	return outcome == keepRedundant || outcome == awaitExpiry || outcome == awaitFailback
}

// guestMayHaveLostDisks reports whether the disk or the start of a stale copy's guest has failed, or an image is missing. The stale
// copy may then be the last one that can be read.
func (d *decision) guestMayHaveLostDisks(s staleCopy) bool {
	primary := d.ownerships().currentPrimary(s.ownership)
	hasFailed := primary.metadata().LocalDiskFailure != "" || primary.guest.StartFailure != nil
	return hasFailed || primary.guest.ImageMissing || d.state.Ledger.FailoverRecord(s.ownership.Pair).Diskless
}

// disposalOfRedundant decides what happens to the copy that a guest left behind in a clean failover.
func (d *decision) disposalOfRedundant(s staleCopy) disposal {
	if s.metadata().LocalDiskFailure != "" {
		return keepFailedDisk
	}
	expiry := d.expiryOf(s)
	switch {
	case expiry.IsZero():
		return keepRedundant
	case d.failbackIsPending(s.ownership.Pair): // The failback reuses old images, and would otherwise have to copy everything.
		return awaitFailback
	case d.now.Before(expiry), !d.isReplaced(s):
		return awaitExpiry
	}
	return removeExpired
}

// recordUpgrade writes an entry if the ledger has none from this leader's version. Every entry records the version, but an idle
// cluster might write none, and its stale copies would then never expire.
func (d *decision) recordUpgrade() {
	committed := &d.state.Ledger
	if d.view.Majority && len(committed.FailoverRecords) > 0 && committed.Release != d.state.Settings.Release {
		d.propose(ledger.Entry{Kind: ledger.EntryObserved})
	}
}

// expiryOf returns the earliest time at which the leader may delete the copy that a guest left behind in a clean failover, or
// the zero time if the copy does not expire. The time counts from the guest's last failover or switchover, which the ledger
// records, so a change of leader does not restart it. An upgrade does, because it may bring a shorter default, and the owner
// must have the time to keep an old copy.
func (d *decision) expiryOf(s staleCopy) time.Time {
	keep := d.state.Settings.KeepStale
	if keep == 0 || !s.ownership.Spec.Protected {
		return time.Time{}
	}
	record := d.state.Ledger.FailoverRecord(s.ownership.Pair)
	if record.UUID != s.guest.UUID || record.Failover == nil || record.Failover.Ended.IsZero() {
		return time.Time{}
	}
	since := record.Failover.Ended
	if d.state.Ledger.Release != d.state.Settings.Release { // recordUpgrade is about to store this time.
		since = d.now
	}
	return laterOf(since, d.state.Ledger.ReleaseSince).Add(keep)
}
