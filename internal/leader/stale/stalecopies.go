package stale

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// A stale copy is an old primary from before a failover, or a replica that is outdated because it is missing writes. The
// guest's ownership record in the ledger (the replicated cluster state) says which copies are stale. The status lists each
// stale copy that its guest has no use for. The leader removes one only if the guest is seen to have all the data that the copy
// has, so that the last copy of any write is never deleted automatically.

// Disposal says what happens to a stale copy. The keep values need an operator, the await values are temporary, and the remove
// values make the leader delete the copy.
type Disposal uint8

// The disposals of a stale copy. The table of reasons below explains each.
const (
	keepLastCopy Disposal = iota
	keepFormerPrimary
	keepReusable
	keepRedundant
	keepPassedOver
	keepFailedDisk
	keepDoubtfulImages
	KeepSnapshots
	awaitImageCheck
	awaitPrimaryHost
	AwaitReplacement
	awaitExpiry
	awaitFailback
	removeUnprotected
	removeReplaced
	removeExpired
)

// disposalReasons has the reasons that are the same for every copy. ReasonFor knows the others.
var disposalReasons = [...]ft.Reason{
	keepLastCopy:      reasons.CopyWithoutGuest.With(),
	keepFormerPrimary: reasons.CopyFromBeforeFailover.With(),
	keepReusable:      reasons.CopyReusable.With(),
	keepRedundant:     reasons.CopyRedundant.With(),
	keepPassedOver:    reasons.CopyPassedOver.With(),
	keepFailedDisk:    reasons.CopyOnFailedDisk.With(),
	awaitPrimaryHost:  reasons.CopyAwaitsGuestHost.With(),
	AwaitReplacement:  reasons.CopyAwaitsReplacement.With(),
	awaitExpiry:       reasons.CopyAwaitsExpiry.With(),
	awaitFailback:     reasons.CopyAwaitsFailback.With(),
	removeExpired:     reasons.CopyExpired.With(),
	removeUnprotected: reasons.CopyOfUnprotected.With(),
	removeReplaced:    reasons.CopyReplaced.With(),
}

// needsOperator reports whether only an operator may remove the stale copy.
func (p Disposal) needsOperator() bool { return p <= KeepSnapshots }

// isDueForRemoval reports whether the leader should remove the stale copy now.
func (p Disposal) isDueForRemoval() bool { return p >= removeUnprotected }

// staleCopies returns the stale copies that their guests have no use for, and that their hosts could remove now. The replicas
// of a deleted guest are listed separately.
func (sv *Survey) staleCopies() (all []reported.StaleCopy) {
	for _, s := range append(sv.Index().StaleCopies(), sv.partialReplicas()...) {
		if reported.IsReporting(s.Host) && s.Guest.IsReplica() && !sv.hasUseFor(s) {
			all = append(all, s)
		}
	}
	return all
}

// hasUseFor reports whether a stale copy is still useful, because it may be resynced or may be an operator's last resort. Such
// a copy is neither listed as stale nor removed.
func (sv *Survey) hasUseFor(s reported.StaleCopy) bool {
	record, host := s.Ownership, s.Host.Host
	if record.Takeover != nil {
		return true
	}
	if s.MayBeUnique(&sv.State.Ledger) && reported.IsReporting(sv.Index().CurrentPrimary(record).Host) {
		return false
	}
	if deleted := sv.View.DeletedPair(record.Pair); deleted != nil && deleted.UUID == record.UUID {
		return slices.Contains(deleted.Replicas, host)
	}
	pair := sv.PairNow(record.Pair)
	if !record.Spec.Protected || !s.Paired || pair == nil {
		return false
	}
	if host == record.PrimaryHost || !reported.IsReporting(sv.View.Host(record.PrimaryHost)) {
		return true
	}
	return sv.isPlanned(record.Pair) || pair.HasSecondaryOn(host) || slices.Contains(pair.Formers(), host)
}

// DisposalOf decides what happens to a stale copy. When in doubt, it keeps the copy.
func (sv *Survey) DisposalOf(s reported.StaleCopy) Disposal {
	outcome := sv.disposalOfData(s)
	switch finding := sv.ImageCheckOf(s).Finding; {
	case finding == ft.ImageOwn, outcome.needsOperator() && outcome != keepRedundant:
		return outcome
	case finding == ft.ImagePending:
		return awaitImageCheck
	}
	return keepDoubtfulImages
}

// ImageCheckOf returns what the host of a stale copy has found out about its images. A host reports nothing for a replica that still
// runs. Such a replica is removed nevertheless, but the former guest is not.
func (sv *Survey) ImageCheckOf(s reported.StaleCopy) ft.ImageCheck {
	switch {
	case s.Guest.ImageCheck != nil:
		return *s.Guest.ImageCheck
	case s.StoredState() == ft.FormerPrimary:
		return ft.ImageCheck{Finding: ft.ImageUnverified}
	}
	return ft.ImageCheck{Finding: ft.ImageOwn}
}

// ReasonFor says why a stale copy is kept, or when it is removed.
func (sv *Survey) ReasonFor(s reported.StaleCopy, outcome Disposal) ft.Reason {
	reason := disposalReasons[outcome]
	if outcome == KeepSnapshots {
		reason = reasons.CopyHasSnapshots.With(s.SnapshotNames())
	} else if s.HasSnapshots() {
		reason = ft.JoinReasons("; ", reason, reasons.CopyAlsoHasSnapshots.With(s.SnapshotNames()))
	}
	check := sv.ImageCheckOf(s)
	switch {
	case outcome == keepDoubtfulImages, outcome == awaitImageCheck:
		return ft.Verbatim(check.Reason(s.Host.Host))
	case check.IsForeign(), check.ForbidsRemoval():
		return ft.JoinReasons("; ", reason, ft.Verbatim(check.Reason(s.Host.Host)))
	}
	return reason
}

// disposalOfData decides what happens to a stale copy whose images are its own.
func (sv *Survey) disposalOfData(s reported.StaleCopy) Disposal {
	record := s.Ownership
	guestHasMetadata := sv.Index().CurrentPrimary(record).IsReported()
	switch {
	case sv.isRedundant(s) && s.HasSnapshots():
		return KeepSnapshots
	case sv.isRedundant(s):
		return sv.disposalOfRedundant(s)
	case s.StoredState() == ft.FormerPrimary && !s.MayBeUnique(&sv.State.Ledger):
		return keepReusable
	case s.StoredState() == ft.FormerPrimary:
		return keepFormerPrimary
	case s.MayHaveOwnWrites(&sv.State.Ledger):
		return keepPassedOver
	case s.HasSnapshots():
		return KeepSnapshots
	case s.Metadata().LocalDiskFailure != "" && guestHasMetadata: // only this copy raises the disk alarm and keeps the guest's replicas off that host
		return keepFailedDisk
	case record.Spec.Protected && sv.isReplaced(s):
		return removeReplaced
	case record.Spec.Protected && guestHasMetadata:
		return AwaitReplacement
	case record.Spec.Protected:
		return keepLastCopy
	case guestHasMetadata:
		return awaitPrimaryHost
	case sv.isSeenOrdinary(record):
		return removeUnprotected
	case sv.View.Host(record.PrimaryHost) != nil && !reported.IsReporting(sv.View.Host(record.PrimaryHost)):
		return awaitPrimaryHost
	}
	return keepLastCopy
}

// isRedundant reports whether the guest certainly has all acknowledged writes of the copy that it left behind in a failover.
// This needs two sources: the ledger knows whether the replica had every mirrored write, and only the old host knows whether
// every write was mirrored.
func (sv *Survey) isRedundant(s reported.StaleCopy) bool {
	records := &sv.State.Ledger
	if !s.Guest.NeverAlone || !records.WasLeftClean(s.Guest.UUID, s.Host.Host, s.Generation()) {
		return false
	}
	if records.WasPassedOver(s.Guest.UUID, s.Guest.Pair.Name, s.Generation()) {
		return false
	}
	return reported.IsReporting(sv.Index().CurrentPrimary(s.Ownership).Host) || sv.isSeenOrdinary(s.Ownership) // otherwise this may be the last copy
}

// isReplaced reports whether the guest of a stale replica is protected by its full number of other replicas.
func (sv *Survey) isReplaced(s reported.StaleCopy) bool {
	pairView := sv.View.ProtectedPair(s.Ownership.Pair)
	if pairView == nil || pairView.UUID != s.Guest.UUID || !sv.IsProtected(pairView) {
		return false
	}
	pair := sv.PairNow(pairView.Pair)
	if len(s.Ownership.HostsWith(ownership.Current, ownership.MaybePrimary)) < pair.Wanted() {
		return false
	}
	return reported.MissingSecondaries(pair) <= 0 && s.Generation() <= pairView.Protection.Generation
}

// isSeenOrdinary reports whether the guest is seen as an unprotected guest without metadata, either on its primary host or on a
// host to which it was migrated from there.
func (sv *Survey) isSeenOrdinary(record ownership.Guest) bool {
	primaryHost := sv.View.Host(record.PrimaryHost)
	if record.PrimaryHost != "" && !reported.IsReporting(primaryHost) {
		return false
	}
	for i := range sv.View.Hosts {
		host := &sv.View.Hosts[i]
		guest := host.Guest(record.UUID)
		if !reported.IsReporting(host) || guest == nil || guest.Pair != nil {
			continue
		}
		if host.Host == record.PrimaryHost || guest.State == ft.GuestRunning && !record.Lists(host.Host) {
			return true
		}
	}
	return false
}

// List returns the value for overview.Status.StaleCopies.
func (sv *Survey) List() (all []overview.StaleCopy) {
	for _, s := range sv.staleCopies() {
		all = append(all, sv.describeStaleCopy(s))
	}
	all = append(all, listSetAside(sv.View)...)
	slices.SortFunc(all, func(a, b overview.StaleCopy) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Host, b.Host))
	})
	return all
}

func (sv *Survey) describeStaleCopy(s reported.StaleCopy) overview.StaleCopy {
	outcome := sv.DisposalOf(s)
	status := overview.StaleCopy{
		Name: s.Guest.Name, UUID: s.Guest.UUID, Host: s.Host.Host, Kind: ft.StaleReplica, DataGiB: s.DataGiB(),
		Kept: outcome.needsOperator(), Safe: sv.IsSafeToDelete(s, outcome), AwaitsFailback: outcome == awaitFailback,
		Reason: sv.ReasonFor(s, outcome).String(), Snapshots: s.HasSnapshots(),
		Help:   overview.Command{Line: reasons.DiscardCopy.With(s.Guest.Name, s.Host.Host).String()},
		Unique: s.MayBeUnique(&sv.State.Ledger),
	}
	if !status.Safe {
		sv.describeLastCopy(s, &status)
	}
	if s.StoredState() == ft.FormerPrimary {
		status.Kind = ft.StaleGuest
	}
	if check := sv.ImageCheckOf(s); check.Finding == ft.ImageReplaced {
		status.ForeignFile = check.Image
	}
	if outcome == awaitExpiry {
		status.Until = sv.expiryOf(s)
	}
	return status
}

// Survey says what is to become of each stale copy, and changes nothing.
type Survey struct {
	*assess.Cluster
}

// NewSurvey returns a Survey for one moment of the cluster.
func NewSurvey(c *assess.Cluster) *Survey {
	return &Survey{Cluster: c}
}

// CopiesOn returns the stale copies of a guest on a host.
func (sv *Survey) CopiesOn(host ft.HostID, uuid string) []reported.StaleCopy {
	return slices.DeleteFunc(sv.Index().StaleCopies(), func(s reported.StaleCopy) bool { return s.Host.Host != host || s.Guest.UUID != uuid })
}
