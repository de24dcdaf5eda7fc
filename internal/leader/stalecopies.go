package leader

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/ownership"
)

// A stale copy is an old primary from before a failover, or a replica that is outdated because it is missing writes. The
// guest's ownership record in the ledger (the replicated cluster state) says which copies are stale. The status lists each
// stale copy that its guest has no use for. The leader removes one only if the guest is seen to have all the data that the copy
// has, so that the last copy of any write is never deleted automatically.

// disposal says what happens to a stale copy. The keep values need an operator, the await values are temporary, and the remove
// values make the leader delete the copy.
type disposal uint8

const (
	keepLastCopy disposal = iota
	keepFormerPrimary
	keepReusable
	keepRedundant
	keepPassedOver
	keepFailedDisk
	keepDoubtfulImages
	keepSnapshots
	awaitImageCheck
	awaitPrimaryHost
	awaitReplacement
	awaitExpiry
	awaitFailback
	removeUnprotected
	removeReplaced
	removeExpired
)

var disposalReasons = [...]string{
	keepLastCopy:      "its guest was not found on any host, and it may be the last copy, so first copy what you need",
	keepFormerPrimary: "it may have writes from before a failover that the guest does not have, so first copy what you need",
	keepReusable:      "its failover gave up no flushed write, but is not known to be clean; a new replica may reuse it",
	keepRedundant:     "its failover was clean, and no acknowledged write was lost",
	keepPassedOver:    "it may have writes that were discarded when the guest used older disks, so first copy what you need",
	keepFailedDisk:    "its disk has failed, so first repair that disk",
	keepSnapshots:     "it has snapshots that the guest does not have",
	awaitPrimaryHost:  "it may be the last copy, and is removed when the guest's host has responded",
	awaitReplacement:  "it is removed when the guest runs with all of its replicas",
	awaitExpiry:       "its failover was clean, so it is removed automatically",
	awaitFailback:     "its failover was clean, and it is kept until the guest has returned to its preferred host",
	removeExpired:     "the leader will remove it, because its failover was clean and protect.keep_stale has passed",
	removeUnprotected: "the leader will remove it, because its guest is no longer protected",
	removeReplaced:    "the leader will remove it, because it was replaced",
}

// needsOperator reports whether only an operator may remove the stale copy.
func (p disposal) needsOperator() bool { return p <= keepSnapshots }

// isDueForRemoval reports whether the leader should remove the stale copy now.
func (p disposal) isDueForRemoval() bool { return p >= removeUnprotected }

// staleCopies returns the stale copies that their guests have no use for, and that their hosts could remove now. The replicas
// of a deleted guest are listed separately.
func (d *decision) staleCopies() (all []staleCopy) {
	for _, s := range append(d.ownerships().staleCopies(), d.partialReplicas()...) {
		if isReporting(s.host) && s.guest.IsReplica() && !d.hasUseFor(s) {
			all = append(all, s)
		}
	}
	return all
}

// hasUseFor reports whether a stale copy is still useful, because it may be resynced or may be an operator's last resort. Such
// a copy is neither listed as stale nor removed.
func (d *decision) hasUseFor(s staleCopy) bool {
	record, host := s.ownership, s.host.Host
	if record.Takeover != nil {
		return true
	}
	if s.mayBeUnique(&d.state.Ledger) && isReporting(d.ownerships().currentPrimary(record).host) {
		return false
	}
	if deleted := d.view.DeletedPair(record.Pair); deleted != nil && deleted.UUID == record.UUID {
		return slices.Contains(deleted.Replicas, host)
	}
	pair := d.pairNow(record.Pair)
	if !record.Spec.Protected || !s.paired || pair == nil {
		return false
	}
	if host == record.PrimaryHost || !isReporting(d.view.Host(record.PrimaryHost)) {
		return true
	}
	return d.isPlanned(record.Pair) || pair.HasSecondaryOn(host) || slices.Contains(pair.Formers(), host)
}

// mayHaveOwnWrites reports whether a stale copy may have writes that no other copy has.
func (s reportedInstance) mayHaveOwnWrites(l *ledger.Ledger) bool {
	if s.storedState() == ft.FormerPrimary {
		return true
	}
	return l.WasPassedOver(s.guest.UUID, s.guest.Pair.Name, s.generation())
}

// disposalOf decides what happens to a stale copy. When in doubt, it keeps the copy.
func (d *decision) disposalOf(s staleCopy) disposal {
	outcome := d.disposalOfData(s)
	switch finding := d.imageCheckOf(s).Finding; {
	case finding == ft.ImageOwn, outcome.needsOperator() && outcome != keepRedundant:
		return outcome
	case finding == ft.ImagePending:
		return awaitImageCheck
	}
	return keepDoubtfulImages
}

// imageCheckOf returns what the host of a stale copy has found out about its images. A host reports nothing for a replica that still
// runs. Such a replica is removed nevertheless, but the former guest is not.
func (d *decision) imageCheckOf(s staleCopy) ft.ImageCheck {
	switch {
	case s.guest.ImageCheck != nil:
		return *s.guest.ImageCheck
	case s.storedState() == ft.FormerPrimary:
		return ft.ImageCheck{Finding: ft.ImageUnverified}
	}
	return ft.ImageCheck{Finding: ft.ImageOwn}
}

// reasonFor says why a stale copy is kept, or when it is removed.
func (d *decision) reasonFor(s staleCopy, outcome disposal) string {
	reason := disposalReasons[outcome]
	if outcome == keepSnapshots {
		reason += fmt.Sprintf(" (%s)", s.snapshotNames())
	} else if s.hasSnapshots() {
		reason += fmt.Sprintf("; it also has snapshots (%s)", s.snapshotNames())
	}
	check := d.imageCheckOf(s)
	switch {
	case outcome == keepDoubtfulImages, outcome == awaitImageCheck:
		return check.Reason(s.host.Host)
	case check.IsForeign(), check.ForbidsRemoval():
		return reason + "; " + check.Reason(s.host.Host)
	}
	return reason
}

// disposalOfData decides what happens to a stale copy whose images are its own.
func (d *decision) disposalOfData(s staleCopy) disposal {
	record := s.ownership
	guestHasMetadata := d.ownerships().currentPrimary(record).isReported()
	switch {
	case d.isRedundant(s) && s.hasSnapshots():
		return keepSnapshots
	case d.isRedundant(s):
		return d.disposalOfRedundant(s)
	case s.storedState() == ft.FormerPrimary && !s.mayBeUnique(&d.state.Ledger):
		return keepReusable
	case s.storedState() == ft.FormerPrimary:
		return keepFormerPrimary
	case s.mayHaveOwnWrites(&d.state.Ledger):
		return keepPassedOver
	case s.hasSnapshots():
		return keepSnapshots
	case s.metadata().LocalDiskFailure != "" && guestHasMetadata: // only this copy raises the disk alarm and keeps the guest's replicas off that host
		return keepFailedDisk
	case record.Spec.Protected && d.isReplaced(s):
		return removeReplaced
	case record.Spec.Protected && guestHasMetadata:
		return awaitReplacement
	case record.Spec.Protected:
		return keepLastCopy
	case guestHasMetadata:
		return awaitPrimaryHost
	case d.isSeenOrdinary(record):
		return removeUnprotected
	case d.view.Host(record.PrimaryHost) != nil && !isReporting(d.view.Host(record.PrimaryHost)):
		return awaitPrimaryHost
	}
	return keepLastCopy
}

// isRedundant reports whether the guest certainly has all acknowledged writes of the copy that it left behind in a failover.
// This needs two sources: the ledger knows whether the replica had every mirrored write, and only the old host knows whether
// every write was mirrored.
func (d *decision) isRedundant(s staleCopy) bool {
	records := &d.state.Ledger
	if !s.guest.NeverAlone || !records.WasLeftClean(s.guest.UUID, s.host.Host, s.generation()) {
		return false
	}
	if records.WasPassedOver(s.guest.UUID, s.guest.Pair.Name, s.generation()) {
		return false
	}
	return isReporting(d.ownerships().currentPrimary(s.ownership).host) || d.isSeenOrdinary(s.ownership) // otherwise this may be the last copy
}

func (s reportedInstance) hasSnapshots() bool { return s.snapshotNames() != "" }

// snapshotNames lists the snapshots of an instance or, if libvirt does not know them, says how to list them. It returns an empty
// string if there are none.
func (s reportedInstance) snapshotNames() string {
	if points := s.guest.LibvirtSnapshots; points != nil && points.Snapshots.Count > 0 {
		return points.Snapshots.String()
	}
	if check := s.guest.ImageCheck; check != nil && check.WithSnapshots != "" {
		return "see qemu-img snapshot -l " + text.Shell(check.WithSnapshots)
	}
	return ""
}

// isReplaced reports whether the guest of a stale replica is protected by its full number of other replicas.
func (d *decision) isReplaced(s staleCopy) bool {
	pairView := d.view.ProtectedPair(s.ownership.Pair)
	if pairView == nil || pairView.UUID != s.guest.UUID || !d.isProtected(pairView) {
		return false
	}
	pair := d.pairNow(pairView.Pair)
	if len(s.ownership.HostsWith(ownership.Current, ownership.MaybePrimary)) < pair.Wanted() {
		return false
	}
	return missingSecondaries(pair) <= 0 && s.generation() <= pairView.Protection.Generation
}

// isSeenOrdinary reports whether the guest is seen as an unprotected guest without metadata, either on its primary host or on a
// host to which it was migrated from there.
func (d *decision) isSeenOrdinary(record ownership.Guest) bool {
	primaryHost := d.view.Host(record.PrimaryHost)
	if record.PrimaryHost != "" && !isReporting(primaryHost) {
		return false
	}
	for i := range d.view.Hosts {
		host := &d.view.Hosts[i]
		guest := host.Guest(record.UUID)
		if !isReporting(host) || guest == nil || guest.Pair != nil {
			continue
		}
		if host.Host == record.PrimaryHost || guest.State == ft.GuestRunning && !record.Lists(host.Host) {
			return true
		}
	}
	return false
}

// listStaleCopies returns the value for ft.Status.StaleCopies.
func (d *decision) listStaleCopies() (all []ft.StaleCopy) {
	for _, s := range d.staleCopies() {
		all = append(all, d.describeStaleCopy(s))
	}
	all = append(all, listSetAside(d.view)...)
	slices.SortFunc(all, func(a, b ft.StaleCopy) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Host, b.Host)) })
	return all
}

func (d *decision) describeStaleCopy(s staleCopy) ft.StaleCopy {
	outcome := d.disposalOf(s)
	status := ft.StaleCopy{
		Name: s.guest.Name, UUID: s.guest.UUID, Host: s.host.Host, Kind: ft.StaleReplica, DataGiB: s.dataGiB(),
		Kept: outcome.needsOperator(), Safe: d.isSafeToDelete(s, outcome), AwaitsFailback: outcome == awaitFailback,
		Reason: d.reasonFor(s, outcome), Snapshots: s.hasSnapshots(), Help: ft.Command{Line: discardCommand(s)},
		Unique: s.mayBeUnique(&d.state.Ledger),
	}
	if !status.Safe {
		d.describeLastCopy(s, &status)
	}
	if s.storedState() == ft.FormerPrimary {
		status.Kind = ft.StaleGuest
	}
	if check := d.imageCheckOf(s); check.Finding == ft.ImageReplaced {
		status.ForeignFile = check.Image
	}
	if outcome == awaitExpiry {
		status.Until = d.expiryOf(s)
	}
	return status
}

// dataGiB returns the amount of data in an instance's images. If the exact amount is unknown, it is rounded up to whole GiB.
func (s reportedInstance) dataGiB() float64 { return cmp.Or(s.guest.DataGiB, float64(s.guest.CopyGiB)) }

func discardCommand(s staleCopy) string {
	return fmt.Sprintf("ftctl discard %s %s", text.Shell(s.guest.Name), s.host.Host)
}

// staleCopyAlarms returns alarms for old primaries that belong to no pair any more, because an operator could mistake one for
// the guest itself, and for those with changes that a failover has left behind.
func staleCopyAlarms(index *ownerships) (all []ft.Alarm) {
	for _, s := range index.staleCopies() {
		alarm := ft.Alarm{Code: ft.AlarmStaleCopy, Host: s.host.Host, Pair: s.ownership.Pair}
		switch {
		case !isReporting(s.host):
			continue
		case s.hasChangesLeftBehind(index.ledger):
			alarm.Text = fmt.Sprintf("the old disks of %s on %s have changes that the guest is missing; copy what you need, and then run %s", s.guest.Name, s.host.Host, discardCommand(s))
		case s.paired:
			continue
		case s.guest.State.Active() && !s.guest.IsReplica():
			alarm.Text = s.startedStaleText()
		case isPrimary(s.guest):
			alarm.Text = fmt.Sprintf("%s on %s has stale disks, and its agent is about to retire it", s.guest.Name, s.host.Host)
		case s.storedState() == ft.FormerPrimary:
			alarm.Text = fmt.Sprintf("%s on %s has stale disks from before a failover; once you need nothing on them, %s deletes them", s.guest.Name, s.host.Host, discardCommand(s))
		default:
			continue
		}
		all = append(all, alarm)
	}
	return all
}

func (s reportedInstance) startedStaleText() string {
	return fmt.Sprintf("%s was started on %s from stale disks. Run virsh destroy %s on that host", s.guest.Name, s.host.Host, text.Shell(s.guest.Name))
}

// missingMetadataAlarms returns alarms for domains that run without metadata while the protected guest with the same UUID is on
// another host. No agent requests a lease for such a domain, so nothing else would stop it.
func missingMetadataAlarms(index *ownerships) (all []ft.Alarm) {
	for s := range allDomains(&ft.View{Hosts: index.hosts}) {
		if s.guest.Pair != nil || s.guest.State != ft.GuestRunning {
			continue
		}
		copies := index.copies(s.guest.UUID)
		if !isReporting(s.host) || len(copies) == 0 {
			continue
		}
		record := index.guestOf(copies[0])
		if primary := index.currentPrimary(record); record.Spec.Protected && isReporting(primary.host) && !record.On(s.host.Host).IsCurrent() {
			all = append(all, ft.Alarm{Code: ft.AlarmStaleCopy, Host: s.host.Host, Pair: record.Pair, Text: s.startedStaleText()})
		}
	}
	return all
}
