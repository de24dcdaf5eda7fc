package restores

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/stale"
	"ftagent/internal/leader/view"
)

// ftctl restore can recreate a guest that the cluster once had, from a restore point on an archive (a backup server). This file
// has the checks and ledger entries for that. The invariant is that the restored guest never runs beside an old copy. No old
// copy may be running unseen when the restore finishes. And before the new guest is defined, the ledger (the replicated cluster
// state) "retires" all old copies, so that they are neither started nor overwritten. Copies are identified by their generation,
// a number that is higher for newer copies.

// CheckNewGuest returns an error unless a restore may create a guest on the host that the request names.
func (c *Checker) CheckNewGuest(r wire.RestoreRequest) error {
	if err := c.checkNameIsFree(r); err != nil {
		return err
	}
	if !c.View.Unsettled.IsZero() {
		return mayBeElsewhereError(r.Guest, c.View.Unsettled)
	}
	survey := c.SurveyCopies(r.UUID, reported.DomainsOf(c.View, r.UUID))
	for _, usable := range survey.usable {
		if !usable.Guest.IsReplica() || !c.isMissingOnPrimaryHost(survey) {
			return usableCopyError(r.Guest, usable)
		}
	}
	if err := survey.checkSilentHosts(r); err != nil {
		return err
	}
	return checkHostIsFree(c.View.Host(r.Host), r)
}

// checkSilentHosts refuses the restore of a lost guest while a host that may have a copy neither reports nor is known to be off.
func (s CopySurvey) checkSilentHosts(r wire.RestoreRequest) error {
	if len(s.undecided) > 0 {
		return mayBeElsewhereError(r.Guest, reasons.LeaverUnreported.With(phrase.SomeHosts(s.undecided)))
	}
	if len(s.unconfirmed) > 0 && !r.Force {
		return mayStillRunError(r.Guest, s.unconfirmed)
	}
	return nil
}

// checkNameIsFree refuses a restore whose guest would have the name of another guest. A replica or stale copy of another guest
// conflicts only if it is on the restore's own host, and that host cannot rename it.
func (c *Checker) checkNameIsFree(r wire.RestoreRequest) (err error) {
	for s := range reported.AllDomains(c.View) {
		if s.Guest.Name != r.Guest || s.Guest.UUID == r.UUID {
			continue
		}
		isGone := s.Host.State == ft.StateDead && c.isKnownOff(s.Host.Host)
		isOldCopy := reported.IsCopy(s.Guest) && (s.Guest.IsReplica() || s.StaleIn(c.Index().GuestOf(s)))
		switch {
		case !isGone && !isOldCopy:
			return nameClashError(r.Guest, s)
		case s.Host.Host == r.Host && !view.YieldsName(c.View, s.Guest): // Its removal is advised only if no guest has the name.
			err = refuse(reasons.RestoreMeetsNamesake.With(r.Guest, r.Host, reported.UndefineCommand(*s.Guest)))
		}
	}
	return err
}

// isMissingOnPrimaryHost reports whether the guest's primary host is reporting and does not have the guest, for example after
// its deletion. ftctl asks for confirmation before it discards the replicas of such a guest.
func (c *Checker) isMissingOnPrimaryHost(survey CopySurvey) bool {
	primaryHost := c.View.Host(survey.record.PrimaryHost)
	return survey.record.Takeover == nil && reported.IsReporting(primaryHost) && primaryHost.Guest(survey.record.UUID) == nil
}

// checkHostIsFree refuses a restore onto a host whose old copy of the guest may still hold data.
func checkHostIsFree(host *ft.HostView, r wire.RestoreRequest) error {
	old := host.Guest(r.UUID)
	if old == nil || r.Do == wire.RestorePrepare && (reported.Instance{Host: host, Guest: old}).HoldsNoData() {
		return nil
	}
	return refuse(reasons.RestoreMeetsOldCopy.With(r.Guest, r.Host, reported.UndefineCommand(*old)))
}

func nameClashError(guest string, other reported.Instance) error {
	if other.Guest.Name == guest && strings.HasPrefix(guest, ft.CopyPrefix) {
		return refuse(reasons.RestoredCopyExists.With(guest, other.Host.Host))
	}
	return refuse(reasons.RestoreNameTaken.With(other.Guest.Name, other.Host.Host, guest))
}

func usableCopyError(guest string, usable reported.Instance) error {
	if !usable.Guest.IsReplica() {
		return nameClashError(guest, usable)
	}
	return refuse(reasons.RestoreReplicaNewer.With(guest, usable.Host.Host))
}

func mayBeElsewhereError(guest string, why ft.Reason) error {
	return reasons.RestoreMayDuplicate.With(guest, why).Fault(ft.FaultUnavailable).WithCause(ft.CauseUnsettled).Unapplied()
}

func mayStillRunError(guest string, hosts []ft.HostID) error {
	var forget []string
	for _, host := range hosts {
		forget = append(forget, "ftctl forget "+string(host))
	}
	return refuse(reasons.RestoreHostsMayRun.With(guest, phrase.SomeHosts(hosts), strings.Join(forget, ", ")))
}

// CheckOnlyRestore refuses to prepare or finish a restore while another host may finish a restore of the same guest, because
// both would start the guest. reported lists the restores in each host's last report. A dead host may have got further than it
// has reported.
func CheckOnlyRestore(s leader.State, v *ft.View, reported []ft.RestoreProgress, r wire.RestoreRequest) error {
	if r.Do != wire.RestorePrepare && r.Do != wire.RestoreFinish {
		return nil
	}
	d := NewChecker(&assess.Cluster{State: s, View: v})
	for _, other := range reported {
		host := v.Host(other.Host)
		isRival := other.New && other.UUID == r.UUID && other.Host != r.Host
		switch {
		case !isRival || host == nil:
		case host.State == ft.StateDead:
			if !r.Force && !d.isKnownOff(other.Host) {
				return mayStillRunError(r.Guest, []ft.HostID{other.Host})
			}
		case other.IsFinishing() && r.Do == wire.RestoreFinish:
			return refuse(reasons.RestoredElsewhere.With(r.Guest, other.Host))
		}
	}
	return nil
}

// EmptyReplicaInTheWay returns the request that removes a never-completed replica from the host on which a guest is about to be
// restored. It returns nil if there is no such replica.
func EmptyReplicaInTheWay(l *ledger.Ledger, v *ft.View, r wire.RestoreRequest) []leader.InstanceRequest {
	old := reported.Find(reported.CopiesOf(v, r.UUID), ft.Instance{Host: r.Host, UUID: r.UUID})
	if !r.New || r.Do != wire.RestorePrepare || !old.HoldsNoData() {
		return nil
	}
	return []leader.InstanceRequest{stale.RemovalRequest(assess.OfLedger(l, v), old)}
}

// NextRetirement returns the next ledger entries that retire the old copies of a lost guest, before its restore finishes.
// Commit them, and call it again until done is true. pair is the name under which the guest is protected if it has no record.
//
// The entries are those of a failover to an outdated replica, so the leader stops each old copy that returns. There are no entries
// for an ordinary rollback, which overwrites an existing guest and resyncs its replicas.
func NextRetirement(now time.Time, s leader.State, v *ft.View, r wire.RestoreRequest, pair string) (entries []ledger.Entry, done bool, err error) {
	d := NewChecker(&assess.Cluster{Now: now, State: s, View: v})
	survey := d.SurveyCopies(r.UUID, reported.DomainsOf(v, r.UUID))
	record := survey.record
	failoverRecord := s.Ledger.FailoverRecord(record.Pair)
	if failoverRecord.UUID == r.UUID {
		pair = failoverRecord.Pair
	}
	isProtected := record.Spec.Protected && isLiveRecord(failoverRecord, r.UUID)
	hasOldCopies := len(survey.dead)+len(survey.usable)+len(survey.unusable) > 0
	isRollback := !r.New && (!isProtected || !survey.IsLost())
	switch {
	case isRollback, !isProtected && !hasOldCopies:
		return nil, true, nil
	case failoverRecord.UUID == r.UUID && failoverRecord.FailoverInProgress():
		return []ledger.Entry{givenUpForRestore(*failoverRecord.Failover)}, false, nil
	case !isProtected:
		entries, err = d.protectForRestore(survey, r, pair)
		return entries, false, err
	}
	return takeoverByRestore(now, failoverRecord, record.HighestGeneration, r), true, nil
}

// RetireAbandonedCopies returns the entry that must be committed before an unprotected guest is rolled back, if another host may
// still have a copy from an earlier protection. Such a rollback has no undo point, and the guest's images may have been lost, so
// that copy may be the only one with writes that are newer than the restore point. Without the entry, the leader would remove it.
func RetireAbandonedCopies(s leader.State, v *ft.View, r wire.RestoreRequest) (entry ledger.Entry, needed bool) {
	domains := reported.DomainsOf(v, r.UUID)
	record := (&assess.Cluster{State: s, View: v}).Index().Guest(r.UUID, pairNameIn(domains))
	if r.New || record.Spec.Protected || record.HighestGeneration == 0 {
		return ledger.Entry{}, false
	}
	isOtherHost := func(host ft.HostID) bool { return host != r.Host }
	return leader.Retirement(r.UUID, record.HighestGeneration, ""), slices.ContainsFunc(stale.HostsWithCopies(record, domains), isOtherHost)
}

// givenUpForRestore returns the entry that ends an open failover because the guest is being restored instead.
func givenUpForRestore(f ft.Failover) ledger.Entry {
	end := ft.EndFailed
	if f.Switch {
		end = ft.EndVoid
	}
	f = f.WithEnd(end, reasons.RestoredInstead.With().String())
	return ledger.Entry{Kind: ledger.EntryFailoverResult, Failover: &f}
}

// protectForRestore protects a guest again on its old host, because only the record of a protected guest can retire copies.
func (c *Checker) protectForRestore(survey CopySurvey, r wire.RestoreRequest, pair string) ([]ledger.Entry, error) {
	primaryHost := cmp.Or(rememberedHost(c.Cluster, r.UUID), survey.record.PrimaryHost)
	if primaryHost == "" {
		primaryHost = stale.HostsWithCopies(survey.record, reported.DomainsOf(c.View, r.UUID))[0]
	}
	for _, domain := range reported.DomainsOf(c.View, r.UUID) { // An administrator may have migrated the unprotected guest.
		if domain.Guest.Pair == nil && domain.Guest.State.Active() {
			primaryHost = domain.Host.Host
		}
	}
	abandoned, err := survey.record.Abandon(c.Now)
	if err != nil {
		return nil, err
	}
	settings := ft.PairSettings{Mechanism: ft.MechanismMirror}
	record, err := abandoned.Protect(pair, primaryHost, settings, c.Now)
	if err != nil {
		return nil, err
	}
	lastKnown := ft.LastKnownGuest{Host: primaryHost, Generation: record.HighestGeneration + 1, Settings: settings}
	// The copies are retired first, so that the protection does not make them a reason to refuse a repeated request.
	entries := []ledger.Entry{leader.Retirement(r.UUID, abandoned.HighestGeneration, primaryHost)}
	entries = append(entries, c.State.Ledger.ExportProtect(record)...)
	return append(entries, lastKnownEntry(pair, r.UUID, lastKnown)), nil
}

// takeoverByRestore returns the entries that make the restore's host the guest's primary host, and all other copies stale. The
// last entry lets the leader write the guest's metadata and create its replicas, so the guest is protected again even if ftctl
// is interrupted.
func takeoverByRestore(now time.Time, record ft.FailoverRecord, issued int, r wire.RestoreRequest) []ledger.Entry {
	generation := max(issued, record.LastKnown.Generation) + ft.UnseenGenerations // above any that a lost host may have used
	begun := ft.Failover{
		Pair: record.Pair, Domain: r.Guest, UUID: r.UUID, From: record.Host, To: r.Host,
		Generation: generation, OutdatedGeneration: generation - 1, RecordRevision: record.Revision, Restore: true,
	}
	lastKnown := ft.LastKnownGuest{
		Name: records.NameIfDifferent(r.Guest, record.Pair), Host: r.Host, Generation: generation, Since: now.Truncate(time.Second),
		Settings: record.LastKnown.Settings, MetadataRecreated: true,
	}
	if r.StayOff {
		lastKnown.Stopped = ft.StopShutOff
	}
	return []ledger.Entry{
		leader.Retirement(r.UUID, begun.OutdatedGeneration, ""),
		{Kind: ledger.EntryFailover, AuditInfo: ft.AuditInfo{By: r.By}, Failover: &begun},
		lastKnownEntry(record.Pair, r.UUID, lastKnown),
	}
}

// lastKnownEntry returns the entry that stores a guest's last known state.
func lastKnownEntry(pair, uuid string, lastKnown ft.LastKnownGuest) ledger.Entry {
	return ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: pair, UUID: uuid, LastKnown: lastKnown}}}
}

// isRetired reports whether a restore has replaced a copy that may hold newer data than the restore point.
func isRetired(s reported.Instance, l *ledger.Ledger) bool {
	return reported.IsCopy(s.Guest) && !s.HoldsNoData() && l.WasRetired(s.Guest.UUID, s.Generation())
}
