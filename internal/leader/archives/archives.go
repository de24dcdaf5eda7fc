package archives

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/verify"
)

// An archive is a backup server outside the cluster. It pulls restore points from the replicas of the guests that are "opened"
// to it, which means that an operator has included them in its invitation. This file has the leader's side of that: Catalog
// tells an archive what it may read, WithReport stores the archive's report, and PublishArchive shows it in the status.

const (
	// firstReportTimeout is how long a newly invited archive may take to send its first report before an alarm is raised.
	firstReportTimeout = time.Hour
	// archiveClockSkewMax is how far an archive's clock may differ from the leader's. The transit time of a report, a few
	// seconds at most, is negligible.
	archiveClockSkewMax = 5 * time.Minute
	// The following limits bound the size and frequency of what an archive can write to the ledger (the cluster state).
	archiveProblemsMax = 8
	archiveTextMax     = 300
	archiveIntervalMin = 10 * time.Second
	archiveIntervalMax = 24 * time.Hour
)

// isArchived reports whether an archive should back up a guest. The guest must be mirrored, have a local disk, and be among the
// guests that were opened to the archive.
func isArchived(guest *overview.GuestStatus, v *ft.View, opened ft.OpenedGuests) bool {
	if guest.Kind != ft.MechanismMirror.String() || !opened.MayRead(guest.UUID, guest.Name) || ft.IsSelftest(guest.UUID) {
		return false
	}
	pair := v.ProtectedPair(guest.Pair)
	return pair != nil && !pair.Protection.Shared
}

// IsInInvitation reports whether an invitation includes the guest with a UUID, under the name that the ledger has for it. If the
// ledger does not know the guest, as after a site failure, any pattern may have matched, and only the archive can tell.
func IsInInvitation(l *ledger.Ledger, opened ft.OpenedGuests, uuid string) bool {
	record, isKnown := l.StoredGuest(uuid)
	if !isKnown {
		return len(opened.Patterns) > 0 || opened.MayRead(uuid, "")
	}
	return opened.MayRead(uuid, cmp.Or(l.FailoverRecord(record.Pair).LastKnown.Name, record.Pair))
}

// Catalog returns the guests that an archive may read, with their replicas that are in sync.
func Catalog(s *overview.Status, v *ft.View, l *ledger.Ledger, opened ft.OpenedGuests) (c wire.Catalog) {
	for i := range s.Guests {
		guest := &s.Guests[i]
		mayServe := guest.State == overview.ServiceRunning || guest.State == overview.ServicePaused
		if mayServe && opened.MayRead(guest.UUID, guest.Name) {
			c.Running = append(c.Running, guest.UUID)
		}
		if isArchived(guest, v, opened) {
			entry := catalogGuest(guest, v, l)
			entry.Stopped = isStoppedIndividually(guest, s, l)
			c.Guests = append(c.Guests, entry)
		} else if guest.UUID != "" && opened.MayRead(guest.UUID, guest.Name) {
			c.Unoffered = append(c.Unoffered, guest.UUID)
		}
	}
	c.Deleted = deletedForArchive(s, v, l, opened)
	return c
}

func catalogGuest(guest *overview.GuestStatus, v *ft.View, l *ledger.Ledger) wire.CatalogGuest {
	entry := wire.CatalogGuest{UUID: guest.UUID, Name: guest.Name, Pair: guest.Pair, Start: v.ProtectedPair(guest.Pair).Protection.Start, Replicas: map[ft.HostID]int{}}
	entry.Autostart = guest.Autostart != nil && *guest.Autostart
	entry.Wanted = guest.Wanted
	entry.Differed = l.FailoverRecord(guest.Pair).LastKnown.Differed
	if own := verify.ReplicationOn(v, guest.Host, guest.UUID); own != nil {
		entry.Disks = own.CopiedDisks()
	}
	for _, host := range replicasInSync(guest, v, l) {
		if replica := verify.ReplicationOn(v, host, guest.UUID); replica != nil && host != guest.Host {
			entry.Replicas[host] = replica.Generation
		}
	}
	return entry
}

// replicasInSync returns the hosts from which an archive can read the current data of a guest.
func replicasInSync(guest *overview.GuestStatus, v *ft.View, l *ledger.Ledger) (hosts []ft.HostID) {
	if guest.State == overview.ServiceOff {
		return slices.Concat(guest.Copies, unreadyCopies(guest, v, l))
	}
	// A recovery instance is a copy of the guest that was started on the archive after the site had failed. The cluster does
	// not start the original then, so its replicas stay as they were at the time of the failure.
	if guest.State == overview.ServiceDown && !assess.WhyNoAutomaticStart(l, guest.UUID).IsZero() {
		return currentReplicas(guest, v, l)
	}
	for _, replica := range append([]ft.ReplicaStatus{{Host: guest.Replica}}, guest.Replicas...) {
		if host, _, refusal := verify.VerifiableReplica(v, guest.Pair, replica.Host); refusal == nil {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// currentReplicas returns the hosts that report a replica which the guest's ownership record lists as current.
func currentReplicas(guest *overview.GuestStatus, v *ft.View, l *ledger.Ledger) []ft.HostID {
	record, _ := l.StoredGuest(guest.UUID)
	return slices.DeleteFunc(record.HostsWith(ownership.Current), func(host ft.HostID) bool {
		replica := verify.ReplicationOn(v, host, guest.UUID)
		return replica == nil || record.MayTakeOver(host, replica.Generation) != nil
	})
}

// unreadyCopies returns the hosts that have the current data of a shut-off guest, but could not start it. The status omits them.
func unreadyCopies(guest *overview.GuestStatus, v *ft.View, l *ledger.Ledger) []ft.HostID {
	if v.ProtectedPair(guest.Pair).Protection.DefinitionChanges != "" {
		return nil
	}
	return slices.DeleteFunc(currentReplicas(guest, v, l), func(host ft.HostID) bool {
		replica := v.Host(host).Guest(guest.UUID)
		return replica.Unready == "" || replica.ImageMissing || v.Host(host).State != ft.StateAlive
	})
}

// WithReport returns an archive's record, updated with its report. Apart from Recent, which is not stored, it keeps only data about
// the guests in the archive's catalog. It converts the archive's times to the leader's clock.
func WithReport(archive ft.Archive, now time.Time, r wire.ArchiveReport, catalog []wire.CatalogGuest) ft.Archive {
	archive.Heard = now
	archive.Problems = nil
	archive.Space = r.Space
	archive.PassphraseID = shortLine(r.PassphraseID)
	archive.Guests = map[string]ft.Archived{}
	archive.Acknowledged = stillAcknowledged(archive.Acknowledged, r)
	archive.AcknowledgedSuspicions = pendingAcknowledgements(archive.AcknowledgedSuspicions, r)
	archive.EveryS = min(max(r.EveryS, int64(archiveIntervalMin.Seconds())), int64(archiveIntervalMax.Seconds()))
	if ahead := r.Now.Sub(now); ahead.Abs() > archiveClockSkewMax {
		archive.Problems = append(archive.Problems, wrongClock(ahead).String())
	}
	for _, problem := range r.Problems[:min(len(r.Problems), archiveProblemsMax)] {
		archive.Problems = append(archive.Problems, shortLine(problem))
	}
	toLeaderClock := func(t time.Time) time.Time { return now.Add(-max(r.Now.Sub(t), 0)).Round(time.Second) }
	archive.Recent = map[string]ft.RecentPoints{}
	for uuid, reported := range r.Guests {
		if !reported.Last.IsZero() {
			number := min(max(0, reported.LastNumber), math.MaxInt32)
			archive.Recent[uuid] = ft.RecentPoints{Newest: toLeaderClock(reported.Last), Number: number, WaitsS: plausibleWaits(r.WaitsS[uuid])}
		}
	}
	keptOutcome := func(b *ft.TestBootOutcome) *ft.TestBootOutcome {
		if b == nil {
			return nil
		}
		return &ft.TestBootOutcome{At: toLeaderClock(b.At), Of: shortLine(b.Of), Result: shortLine(b.Result), Error: shortLine(b.Error), File: shortLine(b.File)}
	}
	for _, g := range catalog {
		reported := r.Guests[g.UUID]
		kept := ft.Archived{Points: reported.Points, Bytes: reported.Bytes, Error: shortLine(reported.Error), Reduced: shortLine(reported.Reduced), Pull: reported.Pull}
		kept.Encrypted = reported.Encrypted
		kept.Held = reported.Held
		kept.Damaged = reported.Damaged
		kept.Suspicion = reported.Suspicion
		if !reported.Checked.IsZero() {
			kept.Checked = toLeaderClock(reported.Checked)
		}
		if reported.EveryS > archive.EveryS {
			kept.EveryS = min(reported.EveryS, int64(archiveIntervalMax.Seconds()))
		}
		kept.Last, kept.LastNumber = archive.Recent[g.UUID].Newest, archive.Recent[g.UUID].Number
		kept.TestBoot = keptOutcome(reported.TestBoot)
		kept.Rehearsal = keptOutcome(reported.Rehearsal)
		archive.Guests[g.UUID] = kept
	}
	return archive
}

// plausibleWaits returns the waits that an archive has reported, up to the first one that cannot be right.
func plausibleWaits(waitsS []int64) []int64 {
	waitsS = waitsS[:min(len(waitsS), ft.RecentWaitsMax)]
	if i := slices.IndexFunc(waitsS, func(s int64) bool { return s < 0 || s > math.MaxInt32 }); i >= 0 {
		return waitsS[:i]
	}
	return waitsS
}

func wrongClock(ahead time.Duration) ft.Reason {
	const day = 24 * time.Hour
	amount := phrase.Count(int(ahead.Abs().Round(time.Minute).Minutes()), "minute")
	if ahead.Abs() > day {
		amount = phrase.Count(int(ahead.Abs().Round(day)/day), "day")
	}
	if ahead < 0 {
		return reasons.ArchiveClockBehind.With(amount)
	}
	return reasons.ArchiveClockAhead.With(amount)
}

// shortLine reduces text from an archive to a single line of at most archiveTextMax characters.
func shortLine(s string) string { return fmt.Sprintf("%.*s", archiveTextMax, text.Line(s)) }

// PublishArchive adds an archive, its restore points of each guest, and its alarms to a status.
func PublishArchive(s *overview.Status, v *ft.View, now time.Time, archive ft.Archive) {
	alarm := func(pair string, why ft.Reason) {
		s.Alarms = append(s.Alarms, ft.Alarm{Code: ft.AlarmArchive, Pair: pair, Text: why.String()})
	}
	// Before its first report, an archive has no backup interval and no time of last contact.
	reportTimeout := cmp.Or(ft.LateAfterPoints*time.Duration(archive.EveryS)*time.Second, firstReportTimeout)
	lastContactAt := cmp.Or(archive.Heard, archive.Invited)
	isOverdue := now.Sub(lastContactAt) > reportTimeout
	if isOverdue {
		alarm("", reasons.ArchiveOverdue.With(archive.Name, ft.ZonedDate(lastContactAt.Local())))
	}
	for _, problem := range archive.Problems {
		s.Alarms = append(s.Alarms, ft.Alarm{Code: ft.AlarmArchive, Archive: archive.Name, Text: reasons.ArchiveProblem.With(archive.Name, problem).String()})
	}
	for i := range s.Guests {
		guest := &s.Guests[i]
		if !isArchived(guest, v, archive.Opened) {
			continue
		}
		archived := archive.Guests[guest.UUID]
		archived.Archive = archive.Name
		archived.Suspicion = unacknowledgedSuspicion(archive, guest.UUID)
		if !archived.Last.IsZero() {
			archived.AgeS = max(int64(now.Sub(archived.Last).Seconds()), 0)
		}
		if isOverdue {
			archived.Pull = nil
		}
		pointTimeout := cmp.Or(ft.LateAfterPoints*time.Duration(archived.EveryS)*time.Second, reportTimeout)
		archived.Late = now.Sub(awaitedSince(now, guest, v, archive)) > pointTimeout && !wasOffAt(guest, archived.Last)
		guest.Archived = append(guest.Archived, archived)
		if archived.Late && !isOverdue {
			alarm(guest.Pair, whyLate(guest.Name, archived))
		}
		publishReduction(s, guest, archive)
		publishSuspicion(s, guest, archive)
		if archived.TestBoot.Failed() {
			s.Alarms = append(s.Alarms, bootAlarm(guest, archived.TestBoot))
		}
	}
	publishRecoveryInstances(s, archive)
	publishPassphrase(s, archive)
	archive.PassphraseID = ""
	archive.SavedPassphraseID = ""
	archive.Guests = nil
	archive.Ended = nil
	archive.Acknowledged = nil
	archive.AcknowledgedSuspicions = nil
	s.Archives = append(s.Archives, archive)
}

// awaitedSince returns the time from which the wait for a guest's next restore point counts.
func awaitedSince(now time.Time, guest *overview.GuestStatus, v *ft.View, archive ft.Archive) time.Time {
	if last := archive.Guests[guest.UUID].Last; !last.IsZero() {
		return last
	}
	if guest.Planned { // A guest cannot be backed up before it has a replica.
		return now
	}
	return slices.MaxFunc([]time.Time{archive.Invited, guest.Since, v.ProtectedPair(guest.Pair).Protection.Since}, time.Time.Compare)
}

// wasOffAt reports whether a guest has been shut off since before the given time.
func wasOffAt(guest *overview.GuestStatus, at time.Time) bool {
	return guest.State == overview.ServiceOff && !guest.Since.IsZero() && guest.Since.Before(at)
}

func whyLate(guest string, archived ft.Archived) ft.Reason {
	late := reasons.NoRestorePointYet.With(archived.Archive, guest)
	if !archived.Last.IsZero() {
		late = reasons.RestorePointLate.With(archived.Archive, guest, ft.ZonedDate(archived.Last.Local()))
	}
	cause := ft.Verbatim(archived.Error)
	if cause.IsZero() && archived.Pull != nil {
		cause = reasons.BackupInProgress.With(phrase.PullCause(*archived.Pull))
	}
	return ft.JoinReasons("; ", late, cause)
}

// isStoppedIndividually reports whether a guest is off because someone stopped this particular guest. A guest that was stopped by
// ftctl stop --all, by the shutdown of its host or by a rollback is meant to run again.
func isStoppedIndividually(guest *overview.GuestStatus, s *overview.Status, l *ledger.Ledger) bool {
	record := l.FailoverRecord(guest.Pair)
	if guest.State != overview.ServiceOff || !record.LastKnown.Stopped.IsOff() {
		return false
	}
	if record.StoppedWithAll || record.LastKnown.StoppedWithHost {
		return false
	}
	return !slices.ContainsFunc(s.Restores, func(r ft.RestoreProgress) bool { return r.UUID == guest.UUID && r.IsFinishing() })
}
