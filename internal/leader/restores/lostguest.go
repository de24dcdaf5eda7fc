package restores

import (
	"maps"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/stale"
	"ftagent/internal/monitor/summary"
)

// A guest is lost when no live host can start it from a copy of its disks, so that only a restore point on an archive (a backup
// server) can recover it. The status and the checks of a restore both decide this with CopySurvey. So if the status advises a
// restore, the leader can refuse it only because a dead host is not confirmed to be off.
//
// The guest's ownership record in the ledger (the replicated cluster state) lists its copies, and says which are current. Each
// copy has a generation, a number that is higher for newer copies.

// pointTimeError is the uncertainty in the time of a restore point, which the leader converts from the archive's clock and rounds.
const pointTimeError = 2 * time.Second

// CopySurvey classifies the hosts that have, or may have, a copy of one guest by how useful that copy is.
type CopySurvey struct {
	record ownership.Guest // the guest's ownership record
	// usable are the copies on live hosts from which the guest runs, or can be started with data at least as new as its restore points.
	usable []reported.Instance
	// unusable are the other copies on live hosts.
	unusable []reported.Instance
	// undecided are the hosts that are not dead, and do not report their guests at the moment.
	undecided []ft.HostID
	// dead are the hosts that are dead, or that membership no longer knows. unconfirmed are those of them that may still be on.
	dead, unconfirmed []ft.HostID
}

// Checker judges whether a guest is lost, and whether it may be restored from an archive.
type Checker struct {
	*assess.Cluster
}

// NewChecker returns a Checker for one moment of the cluster.
func NewChecker(c *assess.Cluster) *Checker {
	return &Checker{Cluster: c}
}

// SurveyCopies examines each host that the guest's record lists, that has reported one of the given domains, or on which an
// earlier leader last saw the guest.
func (c *Checker) SurveyCopies(uuid string, domains []reported.Instance) CopySurvey {
	survey := CopySurvey{record: c.Index().Guest(uuid, pairNameIn(domains))}
	hosts := slices.Concat(stale.HostsWithCopies(survey.record, domains), c.hostsWithUnlistedCopies(survey.record))
	if host := rememberedHost(c.Cluster, uuid); host != "" {
		hosts = append(hosts, host)
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		view := c.View.Host(host)
		domain := reported.Find(domains, ft.Instance{Host: host, UUID: uuid})
		switch {
		case view == nil || view.State == ft.StateDead:
			survey.dead = append(survey.dead, host)
			if !c.isKnownOff(host) {
				survey.unconfirmed = append(survey.unconfirmed, host)
			}
		case !reported.IsReporting(view):
			survey.undecided = append(survey.undecided, host)
		case !domain.IsReported(): // the host reports that it has no copy
		case c.isUsable(survey.record, domain):
			survey.usable = append(survey.usable, domain)
		default:
			survey.unusable = append(survey.unusable, domain)
		}
	}
	return survey
}

func pairNameIn(domains []reported.Instance) string {
	for _, domain := range domains {
		if reported.IsCopy(domain.Guest) {
			return domain.Guest.Pair.Name
		}
	}
	return ""
}

// hostsWithUnlistedCopies returns the hosts that may have a replica that the guest's ownership record does not list. After
// ftagent recover the ledger has no list of copies, so any host that has not reported may have one.
func (c *Checker) hostsWithUnlistedCopies(record ownership.Guest) (hosts []ft.HostID) {
	_, isStored := c.State.Ledger.StoredGuest(record.UUID)
	if isStored || !isLiveRecord(c.State.Ledger.FailoverRecord(record.Pair), record.UUID) {
		return nil
	}
	for _, host := range c.View.Hosts {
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
func (c *Checker) isKnownOff(host ft.HostID) bool {
	if view := c.View.Host(host); view != nil {
		return view.Off || c.IsForgotten(host)
	}
	return c.IsForgotten(host) || c.State.Ledger.Controls.Fence(host) != nil
}

// isUsable reports whether the guest should be recovered from a copy on a live host instead of from its newest restore point.
func (c *Checker) isUsable(record ownership.Guest, s reported.Instance) bool {
	s = s.Restored()
	host := s.Host.Host
	isStale := reported.IsCopy(s.Guest) && s.StaleIn(record)
	pausedForGood := isStale && reported.IsPausedPrimary(s.Guest)
	switch {
	case s.Guest.State.Active() && !s.Guest.IsReplica() && !pausedForGood:
		return true
	case !reported.IsCopy(s.Guest): // without metadata, only the ownership record distinguishes the guest from an old definition
		return !record.Lists(host) || record.On(host).IsCurrent()
	case s.Guest.ImageMissing, host == record.PrimaryHost && record.Diskless():
		return false
	case reported.IsPrimary(s.Guest) && !isStale:
		return true
	case !record.Spec.Protected && !c.isKeptAsLastResort(record, s), isRetired(s, &c.State.Ledger): // an operator has already abandoned this copy
		return false
	}
	pair := &reported.Record{FailoverRecord: c.Index().FailoverRecord(record.Pair), Ownership: record}
	state := s.State(pair)
	if state.CanTakeOver() || state == ft.ReplicaUnconfirmed {
		return true
	}
	if !state.WasInSync() {
		return false
	}
	// A copy of unknown age from before the current protection may be far older than any restore point. It is usable only if
	// there is no restore point at all.
	if s.Generation() <= pair.LastKnown.BeganGeneration && pair.CopyOutdatedAt(s).IsZero() {
		return c.newestPoint(record.UUID).Last.IsZero()
	}
	return !c.hasNewerPoint(record.UUID, pair.OutdatedBy(s))
}

// isKeptAsLastResort reports whether ftctl failover --outdated could still start a guest from a copy, although the guest's
// protection has ended. Its replicas are kept until its own host has confirmed that end.
func (c *Checker) isKeptAsLastResort(record ownership.Guest, s reported.Instance) bool {
	if reported.IsReporting(c.View.Host(record.PrimaryHost)) {
		return false
	}
	a := c.Assess(record.Pair)
	return a.PairInView() != nil && a.Record().UUID == record.UUID && a.IsLastResort(s)
}

// hasNewerPoint reports whether an archive certainly has newer data than a copy that was outdated at the given time. It returns
// false if that time is zero, which means unknown.
func (c *Checker) hasNewerPoint(uuid string, outdated time.Time) bool {
	return !outdated.IsZero() && c.newestPoint(uuid).Last.After(outdated.Add(pointTimeError))
}

// newestPoint returns the archive's record that has the newest restore point of a guest. Its Last is zero if no archive has reported one.
func (c *Checker) newestPoint(uuid string) (newest ft.Archived) {
	archives := c.State.Ledger.ArchiveReports.Archives
	for _, name := range slices.Sorted(maps.Keys(archives)) {
		if archived := archives[name].Guests[uuid]; archived.Last.After(newest.Last) {
			newest = archived
			newest.Archive = name
		}
	}
	return newest
}

// IsLost reports whether every host has answered or is dead, and none has a usable copy.
func (s CopySurvey) IsLost() bool { return len(s.usable) == 0 && len(s.undecided) == 0 }

// restoresInPlace reports whether the guest's own host still has a definition into which a restore point can be written.
func (s CopySurvey) restoresInPlace() bool {
	if s.record.Takeover != nil || s.record.Diskless() {
		return false
	}
	primary := reported.Find(s.unusable, ft.Instance{Host: s.record.PrimaryHost, UUID: s.record.UUID})
	return reported.IsPrimary(primary.Guest)
}

// Describe returns the survey's result for the status.
func (s CopySurvey) Describe() *overview.LostGuest {
	lost := &overview.LostGuest{InPlace: s.restoresInPlace(), Unconfirmed: s.unconfirmed}
	for _, domain := range s.unusable {
		if domain.HoldsNoData() {
			lost.Empty = append(lost.Empty, domain.Host.Host)
		} else {
			lost.Kept = append(lost.Kept, domain.Host.Host)
		}
	}
	return lost
}

// LosslessAdvice advises how the guest could still be recovered with all of its data, or returns no reason if it cannot.
func (s CopySurvey) LosslessAdvice() ft.Reason {
	var hosts []string
	for _, host := range s.unconfirmed {
		if s.record.On(host).IsCurrent() {
			hosts = append(hosts, string(host))
		}
	}
	if len(hosts) > 0 {
		return reasons.LosslessNeedsHost.With(strings.Join(hosts, " or "))
	}
	for _, domain := range s.unusable {
		if domain.Guest.ImageMissing && s.record.On(domain.Host.Host).IsCurrent() {
			return reasons.LosslessNeedsImages.With(domain.Host.Host)
		}
	}
	return ft.Reason{}
}

// RestoreLoss describes what a restore from the guest's newest restore point would lose. It returns no reason if no
// archive is known to have a restore point.
func (c *Checker) RestoreLoss(guest *overview.GuestStatus) ft.Reason {
	if newest := c.newestPoint(guest.UUID); !newest.Last.IsZero() {
		age := summary.PointAge(max(int64(c.Now.Sub(newest.Last).Seconds()), 0))
		return reasons.OnlyRestorePointLeft.With(age)
	}
	for _, archive := range c.State.Ledger.ArchiveReports.Archives {
		if archive.Opened.MayRead(guest.UUID, guest.Name) && slices.Contains(archive.Ended, guest.Name) {
			return reasons.OnlyOldPointsLeft.With()
		}
	}
	return ft.Reason{}
}

// RestoreCommand returns the ftctl restore command that recovers a lost guest.
func (c *Checker) RestoreCommand(guest *overview.GuestStatus) string {
	flags := " --in-place"
	if !assess.WhyNoAutomaticStart(&c.State.Ledger, guest.UUID).IsZero() {
		flags = " --home"
	}
	if guest.Lost.InPlace { // the guest's current state cannot be saved as a restore point
		flags += " --no-undo"
	}
	if archive := c.newestPoint(guest.UUID).Archive; archive != "" && len(c.State.Ledger.ArchiveReports.Archives) > 1 {
		flags += " --archive " + archive
	}
	return summary.Command("ftctl restore", guest.Name, flags)
}

// rememberedHost returns the host on which an unprotected guest was last seen, if that host has not reported to this leader. The
// guest's ownership record may not list the host, because it does not follow the migrations of an unprotected guest.
func rememberedHost(c *assess.Cluster, uuid string) ft.HostID {
	old := c.State.Ledger.Uptime.Guest(uuid)
	if old == nil || old.Current.State == uptime.Absent || old.Pair != "" {
		return ""
	}
	if view := c.View.Host(old.Host); view != nil && view.Known {
		return ""
	}
	return old.Host
}
