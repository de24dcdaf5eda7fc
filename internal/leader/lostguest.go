package leader

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/monitor/summary"
)

// A guest is lost when no live host can start it from a copy of its disks, so that only a restore point on an archive (a backup
// server) can recover it. The status and the checks of a restore both decide this with copySurvey. So if the status advises a
// restore, the leader can refuse it only because a dead host is not confirmed to be off.
//
// The guest's ownership record in the ledger (the replicated cluster state) lists its copies, and says which are current. Each
// copy has a generation, a number that is higher for newer copies.

// pointTimeError is the uncertainty in the time of a restore point, which the leader converts from the archive's clock and rounds.
const pointTimeError = 2 * time.Second

// copySurvey classifies the hosts that have, or may have, a copy of one guest by how useful that copy is.
type copySurvey struct {
	record ownership.Guest // the guest's ownership record
	// usable are the copies on live hosts from which the guest runs, or can be started with data at least as new as its restore points.
	usable []reportedInstance
	// unusable are the other copies on live hosts.
	unusable []reportedInstance
	// undecided are the hosts that are not dead, and do not report their guests at the moment.
	undecided []ft.HostID
	// dead are the hosts that are dead, or that membership no longer knows. unconfirmed are those of them that may still be on.
	dead, unconfirmed []ft.HostID
}

// surveyCopies examines each host that the guest's record lists, that has reported one of the given domains, or on which an
// earlier leader last saw the guest.
func (d *decision) surveyCopies(uuid string, domains []reportedInstance) copySurvey {
	survey := copySurvey{record: d.ownerships().guest(uuid, pairNameIn(domains))}
	hosts := slices.Concat(hostsWithCopies(survey.record, domains), d.hostsWithUnlistedCopies(survey.record))
	if host := d.rememberedHost(uuid); host != "" {
		hosts = append(hosts, host)
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		view := d.view.Host(host)
		domain := findInstance(domains, ft.Instance{Host: host, UUID: uuid})
		switch {
		case view == nil || view.State == ft.StateDead:
			survey.dead = append(survey.dead, host)
			if !d.isKnownOff(host) {
				survey.unconfirmed = append(survey.unconfirmed, host)
			}
		case !isReporting(view):
			survey.undecided = append(survey.undecided, host)
		case !domain.isReported(): // the host reports that it has no copy
		case d.isUsable(survey.record, domain):
			survey.usable = append(survey.usable, domain)
		default:
			survey.unusable = append(survey.unusable, domain)
		}
	}
	return survey
}

func pairNameIn(domains []reportedInstance) string {
	for _, domain := range domains {
		if isCopy(domain.guest) {
			return domain.guest.Pair.Name
		}
	}
	return ""
}

func hostsWithCopies(record ownership.Guest, domains []reportedInstance) []ft.HostID {
	var hosts []ft.HostID
	for _, listed := range record.Copies {
		hosts = append(hosts, listed.Host)
	}
	if record.Takeover != nil {
		hosts = append(hosts, record.Takeover.To)
	}
	for _, domain := range domains {
		hosts = append(hosts, domain.host.Host)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// hostsWithUnlistedCopies returns the hosts that may have a replica that the guest's ownership record does not list. After
// ftagent recover the ledger has no list of copies, so any host that has not reported may have one.
func (d *decision) hostsWithUnlistedCopies(record ownership.Guest) (hosts []ft.HostID) {
	_, isStored := d.state.Ledger.StoredGuest(record.UUID)
	if isStored || !isLiveRecord(d.state.Ledger.FailoverRecord(record.Pair), record.UUID) {
		return nil
	}
	for _, host := range d.view.Hosts {
		if !host.Known {
			hosts = append(hosts, host.Host)
		}
	}
	return hosts
}

// isLiveRecord reports whether a record belongs to the given guest, and says that the guest is protected.
func isLiveRecord(record ft.FailoverRecord, uuid string) bool {
	return record.UUID == uuid && record.LastKnown.Protected()
}

// isKnownOff reports whether a dead host was fenced, or an operator has declared it gone for good.
func (d *decision) isKnownOff(host ft.HostID) bool {
	if view := d.view.Host(host); view != nil {
		return view.Off || d.isForgotten(host)
	}
	return d.isForgotten(host) || d.state.Ledger.Controls.Fence(host) != nil
}

// isUsable reports whether the guest should be recovered from a copy on a live host instead of from its newest restore point.
func (d *decision) isUsable(record ownership.Guest, s reportedInstance) bool {
	s = s.restored()
	host := s.host.Host
	isStale := isCopy(s.guest) && s.staleIn(record)
	pausedForGood := isStale && isPausedPrimary(s.guest)
	switch {
	case s.guest.State.Active() && !s.guest.IsReplica() && !pausedForGood:
		return true
	case !isCopy(s.guest): // without metadata, only the ownership record distinguishes the guest from an old definition
		return !record.Lists(host) || record.On(host).IsCurrent()
	case s.guest.ImageMissing, host == record.PrimaryHost && record.Diskless():
		return false
	case isPrimary(s.guest) && !isStale:
		return true
	case !record.Spec.Protected && !d.isKeptAsLastResort(record, s), s.isRetired(&d.state.Ledger): // an operator has already abandoned this copy
		return false
	}
	pair := &pairOwnership{d.ownerships().failoverRecord(record.Pair), record}
	state := s.state(pair)
	if state.CanTakeOver() || state == ft.ReplicaUnconfirmed {
		return true
	}
	if !state.WasInSync() {
		return false
	}
	// A copy of unknown age from before the current protection may be far older than any restore point. It is usable only if
	// there is no restore point at all.
	if s.generation() <= pair.LastKnown.BeganGeneration && pair.copyOutdatedAt(s).IsZero() {
		return d.newestPoint(record.UUID).Last.IsZero()
	}
	return !d.hasNewerPoint(record.UUID, pair.outdatedBy(s))
}

// isKeptAsLastResort reports whether ftctl failover --outdated could still start a guest from a copy, although the guest's
// protection has ended. Its replicas are kept until its own host has confirmed that end.
func (d *decision) isKeptAsLastResort(record ownership.Guest, s reportedInstance) bool {
	if isReporting(d.view.Host(record.PrimaryHost)) {
		return false
	}
	a := d.assess(record.Pair)
	return a.pairInView != nil && a.record.UUID == record.UUID && a.isLastResort(s)
}

// outdatedBy returns the earliest time at which a copy is known to have been outdated, or zero. The ledger keeps
// only the last few of these times.
func (w *pairOwnership) outdatedBy(s reportedInstance) time.Time {
	if at := w.copyOutdatedAt(s); !at.IsZero() {
		return at
	}
	if len(w.Outdatings) > 0 && w.Outdated(s.generation()) { // the time was dropped, so it is no later than the oldest time that is kept
		return w.Outdatings[0].At
	}
	return time.Time{}
}

// hasNewerPoint reports whether an archive certainly has newer data than a copy that was outdated at the given time. It returns
// false if that time is zero, which means unknown.
func (d *decision) hasNewerPoint(uuid string, outdated time.Time) bool {
	return !outdated.IsZero() && d.newestPoint(uuid).Last.After(outdated.Add(pointTimeError))
}

// newestPoint returns the archive's record that has the newest restore point of a guest. Its Last is zero if no archive has reported one.
func (d *decision) newestPoint(uuid string) (newest ft.Archived) {
	archives := d.state.Ledger.ArchiveReports.Archives
	for _, name := range slices.Sorted(maps.Keys(archives)) {
		if archived := archives[name].Guests[uuid]; archived.Last.After(newest.Last) {
			newest = archived
			newest.Archive = name
		}
	}
	return newest
}

// isLost reports whether every host has answered or is dead, and none has a usable copy.
func (s copySurvey) isLost() bool { return len(s.usable) == 0 && len(s.undecided) == 0 }

// restoresInPlace reports whether the guest's own host still has a definition into which a restore point can be written.
func (s copySurvey) restoresInPlace() bool {
	if s.record.Takeover != nil || s.record.Diskless() {
		return false
	}
	primary := findInstance(s.unusable, ft.Instance{Host: s.record.PrimaryHost, UUID: s.record.UUID})
	return isPrimary(primary.guest)
}

// holdsNoData reports whether a copy is a replica that was never completed. Missing images do not prove that a copy is empty, because its
// storage may only be unmounted.
func (s reportedInstance) holdsNoData() bool {
	return s.guest.IsReplica() && !s.restored().storedState().WasInSync()
}

// describe returns the survey's result for the status.
func (s copySurvey) describe() *ft.LostGuest {
	lost := &ft.LostGuest{InPlace: s.restoresInPlace(), Unconfirmed: s.unconfirmed}
	for _, domain := range s.unusable {
		if domain.holdsNoData() {
			lost.Empty = append(lost.Empty, domain.host.Host)
		} else {
			lost.Kept = append(lost.Kept, domain.host.Host)
		}
	}
	return lost
}

// losslessAdvice advises how the guest could still be recovered with all of its data, or returns an empty string if it cannot.
func (s copySurvey) losslessAdvice() string {
	const aim = "to lose no data, "
	var hosts []string
	for _, host := range s.unconfirmed {
		if s.record.On(host).IsCurrent() {
			hosts = append(hosts, string(host))
		}
	}
	if len(hosts) > 0 {
		return fmt.Sprintf(aim+"bring %s back online", strings.Join(hosts, " or "))
	}
	for _, domain := range s.unusable {
		if domain.guest.ImageMissing && s.record.On(domain.host.Host).IsCurrent() {
			return fmt.Sprintf(aim+"make its images available again on %s", domain.host.Host)
		}
	}
	return ""
}

// recordLoss marks a guest that is lost, and advises its restore if an archive is known to have a restore point.
func (b *publisher) recordLoss(guest *ft.GuestStatus) {
	if guest.State == ft.ServiceRunning || guest.State == ft.ServicePaused {
		return
	}
	if !isOpenedToArchive(b.decision.state.Ledger.ArchiveReports.Archives, guest.UUID, guest.Name) {
		return
	}
	survey := b.decision.surveyCopies(guest.UUID, b.byUUID[guest.UUID])
	if !survey.isLost() {
		return
	}
	guest.Lost = survey.describe()
	lossText := b.decision.restoreLossText(guest)
	if lossText == "" {
		return
	}
	if guest.State == ft.ServiceUnknown {
		guest.State = ft.ServiceDown
	}
	guest.Reason = cmp.Or(guest.Reason, "no host has a usable copy")
	guest.RecoveryStatus = ft.RecoveryStatus{Recovery: ft.RecoveryRestore, Detail: lossText, LosslessAdvice: survey.losslessAdvice()}
	guest.Help = ft.Command{Line: b.decision.restoreCommand(guest)}
}

func isOpenedToArchive(archives map[string]*ft.Archive, uuid, name string) bool {
	if uuid == "" || ft.IsSelftest(uuid) {
		return false
	}
	for _, archive := range archives {
		if archive.Opened.MayRead(uuid, name) {
			return true
		}
	}
	return false
}

// restoreLossText describes what a restore from the guest's newest restore point would lose. It returns an empty string if no
// archive is known to have a restore point.
func (d *decision) restoreLossText(guest *ft.GuestStatus) string {
	if newest := d.newestPoint(guest.UUID); !newest.Last.IsZero() {
		age := summary.PointAge(max(int64(d.now.Sub(newest.Last).Seconds()), 0))
		return fmt.Sprintf("no usable copy is left, and its newest restore point is %s old; all later writes would be lost", age)
	}
	for _, archive := range d.state.Ledger.ArchiveReports.Archives {
		if archive.Opened.MayRead(guest.UUID, guest.Name) && slices.Contains(archive.Ended, guest.Name) {
			return "no usable copy is left, and it has only restore points from when it was protected; all later writes would be lost"
		}
	}
	return ""
}

// restoreCommand returns the ftctl restore command that recovers a lost guest.
func (d *decision) restoreCommand(guest *ft.GuestStatus) string {
	flags := " --in-place"
	if WhyNoAutomaticStart(&d.state.Ledger, guest.UUID) != "" {
		flags = " --home"
	}
	if guest.Lost.InPlace { // the guest's current state cannot be saved as a restore point
		flags += " --no-undo"
	}
	if archive := d.newestPoint(guest.UUID).Archive; archive != "" && len(d.state.Ledger.ArchiveReports.Archives) > 1 {
		flags += " --archive " + archive
	}
	return summary.Command("ftctl restore", guest.Name, flags)
}

// mayBeLost reports whether a protected guest must stay in the view although no host reports a copy of it. Otherwise a guest whose hosts
// were all replaced would vanish from the status without an alarm, and its archive would take it for a retired guest.
// An operator who forgets the guest's host gives the guest up, unless an archive may restore it.
func (in Inputs) mayBeLost(failoverRecord ft.FailoverRecord) bool {
	record := in.ledger().Guest(failoverRecord.UUID, failoverRecord.Pair, nil)
	if !record.Spec.Protected || record.Pair != failoverRecord.Pair || !failoverRecord.LastKnown.Protected() {
		return false
	}
	if !failoverRecord.LastKnown.Settings.Mechanism.Has(ft.DiskReplica) || ft.IsSelftest(failoverRecord.UUID) {
		return false
	}
	name := cmp.Or(failoverRecord.LastKnown.Name, failoverRecord.Pair)
	return !in.Controls.Forgot(failoverRecord.Host) || isOpenedToArchive(in.Archives, failoverRecord.UUID, name)
}
