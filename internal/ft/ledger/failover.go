package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
)

// This file applies the entries that decide on which host a guest may run. A primary (the running guest) asks for permission to
// serve, or to continue without its secondaries (replicas). The leader offers, begins, commits and ends failovers. Raft puts
// all these entries in one order, and the later of two conflicting ones is rejected, so a guest never runs on two hosts.
//
// Each entry updates the pair's failover record and, if one is stored, the guest's ownership record, which lists its copies. A
// secondary is identified by its generation, a serial number. To outdate a generation is to record that this secondary may be
// missing writes, and must never be promoted.

// ErrSuperseded means that an entry about a pair was rejected because it contradicts a newer decision. The caller should read
// the ledger again.
var ErrSuperseded = errors.New("the leader has just decided something else about the guest")

// FailoverRecord returns the failover record of a pair. If there is none, the result has only Pair set.
func (l *Ledger) FailoverRecord(pair string) ft.FailoverRecord {
	return ft.FailoverRecordOf(l.FailoverRecords, pair)
}

// applyToPair applies an entry that changes the failover record of a pair.
func (l *Ledger) applyToPair(e Entry) error {
	aboutLease := e.Kind == EntryServe || e.Kind == EntryStandalone
	aboutFailover := slices.Contains([]EntryKind{EntryOffer, EntryFailover, EntryCommit, EntryFailoverResult}, e.Kind)
	switch {
	case e.Kind == EntryForget:
		return l.forgetPair(e.Target, e)
	case aboutLease && e.Instance != nil:
		return l.applyServe(e)
	case aboutFailover && e.Failover != nil:
		return l.applyFailover(e)
	}
	return fmt.Errorf("ledger %v: it names no pair", e.Kind)
}

// setRecord stores a failover record. If the record shows that an operator has started the guest from old disks, it also
// records that (see PassedOver). The list is replaced and not modified, because clones of the ledger share it.
func (l *Ledger) setRecord(record ft.FailoverRecord) {
	record = l.withPreferredHost(record)
	all := slices.Clone(l.FailoverRecords)
	if i, ok := ft.FailoverRecordIndex(all, record.Pair); ok {
		all[i] = record
	} else {
		all = slices.Insert(all, i, record)
	}
	l.FailoverRecords = all
	if !record.FailoverInProgress() { // A failover that fails passes over nothing.
		l.recordPassedOver(passedOverIn(record))
	}
}

// applyServe applies an EntryServe, which lets a primary serve, or an EntryStandalone, which also outdates the primary's
// secondaries. Both increase the record's revision, so a failover that was decided before this entry can no longer begin.
func (l *Ledger) applyServe(e Entry) error {
	holder := e.Instance
	record := l.FailoverRecord(holder.Pair)
	if holder.Pair == "" || holder.UUID == "" || holder.Host == "" {
		return fmt.Errorf("ledger %v: it names no instance", e.Kind)
	}
	bindsToSecondary := holder.Bound && e.Kind == EntryServe
	if err := l.grantRequest(record, e, bindsToSecondary); err != nil {
		return fmt.Errorf("ledger %v of %s on %s, generation %d: %w", e.Kind, holder.Pair, holder.Host, holder.Generation, err)
	}
	if record.Offered && e.Kind == EntryServe {
		l.addEvent(e, ft.Event{Kind: ft.EventFailover, Pair: holder.Pair, Host: holder.Host, Text: fmt.Sprintf("%s serves on %s, so a failover is no longer needed", cmp.Or(e.Called, holder.Pair), holder.Host)})
	}
	// Another guest had this pair name. Do not inherit its desired number of replicas.
	if record.UUID != holder.UUID && record.UUID != "" {
		record.Replicas = 0
	}
	if record.UUID != holder.UUID { // The record is new, or another guest has taken over the pair name.
		l.recordEnded(record)
		record.LastKnown = ft.LastKnownGuest{}
		record.Start = ft.StartOrder{}
		record.Hosts = ft.GuestHosts{}
		record.Failback, record.FailedOn = ft.Failback{}, ""
		record.Diskless = false
		record.Unprotected = false
		record.StoppedWithAll = false
	}
	record.Diskless = record.Diskless || holder.Diskless && !record.Outdated(holder.Generation)
	record = withStartNote(record, e)
	record.UUID = holder.UUID
	record.Host = holder.Host
	record.Offered = false
	record.Bound = 0
	record.Revision++
	switch {
	case e.Kind == EntryStandalone:
		l.outdate(&record, ft.OutdatedSet{UpTo: holder.Generation, Keep: holder.Keep}, e.At)
	case bindsToSecondary: // A COLO primary is bound to its newest secondary, so all earlier generations are outdated, whatever their metadata say.
		record.Bound = holder.Generation
		record.OutdatedUpTo = max(record.OutdatedUpTo, holder.Generation-1)
	}
	l.syncAndSetRecord(record, e)
	return nil
}

// grantRequest decides a primary's request to serve, and applies it to the guest's ownership record if one is stored. It
// returns ErrSuperseded if the primary is stale or a failover is under way, because the guest could otherwise run on two hosts.
// binds is true if a COLO primary promises not to serve without its secondary (see ft.FailoverRecord.Bound).
func (l *Ledger) grantRequest(record ft.FailoverRecord, e Entry, binds bool) error {
	holder := e.Instance
	// The promise is void if the ledger has let the primary run without its secondary since the request was sent.
	if binds && (record.Revision != holder.RecordRevision || record.Outdated(holder.Generation)) {
		return ErrSuperseded
	}
	if err := l.protect(e); err != nil {
		return err
	}
	noFailoverBlocks := !record.FailoverInProgress() || keepsSwitchoverTarget(e, *record.Failover)
	failoverRecordAllows := noFailoverBlocks && !record.Stale(holder.Host, holder.Generation)
	request := func(g ownership.Guest) (ownership.Guest, error) { return Requested(g, record, e) }
	return l.changeOwnership(record, holder.UUID, failoverRecordAllows, request)
}

// keepsSwitchoverTarget reports whether an entry only outdates replicas that the open switchover f does not need. Such an entry
// must be accepted during the switchover, or the two would deadlock: the guest's writes wait for the lost replica, and the
// switchover waits for those writes.
func keepsSwitchoverTarget(e Entry, f ft.Failover) bool {
	outdates := ft.OutdatedSet{UpTo: e.Instance.Generation, Keep: e.Instance.Keep}
	beforeCommit := f.Switch && f.AwaitsCommit()
	sourceDropsReplica := e.Kind == EntryStandalone && e.Instance.Host == f.From
	return beforeCommit && sourceDropsReplica && !outdates.Has(f.ReplicaGeneration)
}

// applyFailover applies an entry that offers, begins, commits or ends a failover.
//
// A failover begins only if the record has not changed since the leader decided on it. A permission to serve that was granted
// in between therefore stops the failover, and the guest cannot run on two hosts. An entry that does not fit the record's state
// is rejected with ErrSuperseded, except for an offer, which is ignored.
func (l *Ledger) applyFailover(e Entry) error {
	f := *e.Failover
	if !namesTarget(f) {
		return fmt.Errorf("ledger %v: it names no secondary", e.Kind)
	}
	record := l.FailoverRecord(f.Pair)
	if f.Replicated && !record.Replicated { // An operator has reused the name of a deleted guest for a replicated pair.
		l.recordEnded(record)
		if err := l.abandon(record, e); err != nil {
			return err
		}
	}
	isInProgress := record.FailoverInProgress() && record.Failover.To == f.To && record.Failover.Generation == f.Generation
	unchanged := !record.FailoverInProgress() && record.Revision == f.RecordRevision // Nothing has happened to the pair since the leader decided on this failover.
	var err error
	switch {
	case e.Kind == EntryOffer:
		if unchanged && !record.Offered {
			l.offerFailover(e, record)
		}
	case e.Kind == EntryFailover && isInProgress && e.Term > record.Failover.Term: // A new leader continues the failover.
		f = *record.Failover
		f.Term = e.Term
		f.Clean = false // No leader has monitored the target in between, so it is not certain that no write was lost.
		record.Failover = &f
		l.setRecord(record)
	case e.Kind == EntryFailover && unchanged:
		err = l.beginFailover(e, record)
	case e.Kind == EntryCommit && isInProgress && record.Failover.ID() == f.ID():
		err = l.commitFailover(e, record)
	case e.Kind == EntryFailoverResult && isInProgress && mayEndWith(*record.Failover, f):
		err = l.endFailover(e, record)
	default:
		err = ErrSuperseded
	}
	if err != nil {
		return fmt.Errorf("ledger %v of %s to %s, generation %d: %w", e.Kind, f.Pair, f.To, f.Generation, err)
	}
	return nil
}

// namesTarget reports whether a failover identifies both its guest and the secondary that is to take over.
func namesTarget(f ft.Failover) bool {
	namesGuest := f.Pair != "" && f.UUID != ""
	return namesGuest && f.To != "" && f.Generation >= 1
}

// mayEndWith reports whether result is a valid outcome for an open failover. The two must agree on whether the failover is
// committed. Otherwise a decision to give up that was made before the commit could be applied after it, when the guest may
// already run on the target.
func mayEndWith(open, result ft.Failover) bool {
	return result.End() != ft.EndOpen && result.Committed == open.Committed
}

// offerFailover records that a failover is possible, and adds an event that tells operators so.
func (l *Ledger) offerFailover(e Entry, record ft.FailoverRecord) {
	f := e.Failover
	record.Offered = true
	record.Replicated = f.Replicated
	l.setRecord(record)
	offer := fmt.Sprintf("%s can be failed over to %s: %s", f.Called(), f.To, text.Command("ftctl failover", f.Called()))
	if f.Detail != "" { // A plain "ftctl failover" would be refused, so give the reason instead of the command.
		offer = fmt.Sprintf("%s can be failed over to %s, but %s", f.Called(), f.To, f.Detail)
	}
	l.addEvent(e, ft.Event{Kind: ft.EventFailover, Pair: f.Pair, Host: f.To, Text: offer})
}

// beginFailover records the intent to promote the failover's target. It is rejected if the target is outdated. From here until
// the failover ends, the old primary gets no new lease.
func (l *Ledger) beginFailover(e Entry, record ft.FailoverRecord) error {
	f := *e.Failover
	if record.UUID != f.UUID {
		l.recordEnded(record)
		record.Unprotected = false
		record.Hosts = ft.GuestHosts{}
		record.Failback, record.FailedOn = ft.Failback{}, ""
	}
	record.Replicated = f.Replicated
	begin := func(g ownership.Guest) (ownership.Guest, error) { return g.BeginTakeover(takeoverOf(f)) }
	if err := l.changeOwnership(record, f.UUID, !record.Outdated(f.TargetGeneration()), begin); err != nil {
		return err
	}
	f.Phase = ft.FailoverIntent
	f.Term = e.Term
	f.AuditInfo = e.AuditInfo
	f.Ended = time.Time{}
	record.UUID = f.UUID
	record.Offered = false
	record.Bound = 0
	record.Failover = &f
	record.Revision++
	l.addEvent(e, failoverEvent(f))
	if l.numbersFailovers() { // The numbers of the events outlast every record.
		record.FailoverSerial = max(l.Events[len(l.Events)-1].Seq, record.Revision)
	}
	l.setRecord(withFaultRecorded(record, f))
	return nil
}

// commitFailover records that the guest is about to run on the failover's target. It outdates the guest's other replicas,
// because they will miss the writes that follow. It does not outdate the target, or the source's disks, which become the new
// replica in a switchover.
func (l *Ledger) commitFailover(e Entry, record ft.FailoverRecord) error {
	if err := l.changeOwnership(record, record.UUID, alwaysAllowed, ownership.Guest.Commit); err != nil {
		return err
	}
	f := *record.Failover
	f.Committed = true
	record.Failover = &f
	record.Revision++
	l.outdate(&record, otherReplicas(f), e.At)
	l.syncAndSetRecord(record, e)
	return nil
}

// endFailover records the outcome of the open failover. After a success, the target is the pair's primary host. After a
// failure, the target is outdated. A failover that was called off (ft.EndVoid) outdates nothing.
func (l *Ledger) endFailover(e Entry, record ft.FailoverRecord) error {
	if err := l.changeOwnership(record, record.UUID, alwaysAllowed, endTransitionOf(*e.Failover)); err != nil {
		return err
	}
	end := e.Failover.End()
	f := record.Failover.WithEnd(end, e.Failover.Detail)
	f.Refused = e.Failover.Refused
	f.Ended = e.At
	f.Clean = f.Clean && e.Failover.Clean
	f.Deleted = e.Failover.Deleted
	l.recordLeftClean(f)
	l.recordLeftLossless(f)
	record = withFaultRecorded(record, f)
	record.Failover = &f
	record.Revision++
	ev := failoverEvent(f)
	if end == ft.EndSwapped && record.Diskless {
		ev.Text = fmt.Sprintf("%s continues on %s without a restart, after its disk on %s has failed", f.Called(), f.To, f.From)
	}
	if f.Deleted {
		ev.Caveat = true
		ev.Text += fmt.Sprintf(", although it was deleted on %s meanwhile", f.From)
	}
	switch end {
	case ft.EndPromoted:
		l.outdate(&record, ft.OutdatedSet{UpTo: f.Generation}, e.At)
		l.makeTargetPrimary(&record, f)
	case ft.EndSwapped:
		record.Served = f.Generation
		// The guest has several replicas. The commit may be missing, because an operator can resume the guest on the target
		// before it.
		if f.ReplicaGeneration > 0 {
			l.outdate(&record, otherReplicas(f), e.At)
		}
		l.makeTargetPrimary(&record, f)
	case ft.EndFailed:
		l.outdateFailedTarget(&record, f, e.At)
	case ft.EndVoid, ft.EndOpen:
	}
	l.syncAndSetRecord(record, e)
	l.addEvent(e, ev)
	return nil
}

// otherReplicas returns the generations that the commit of a failover outdates: all before its new generation, except for the
// replica that takes over.
func otherReplicas(f ft.Failover) ft.OutdatedSet {
	return ft.OutdatedSet{UpTo: f.Generation - 1, Keep: []int{f.ReplicaGeneration}}
}

// outdateFailedTarget outdates the target of a failover that has failed. If the failover was still waiting for its commit, the
// guest cannot have run on the target, so the other replicas stay current and one of them can take over.
func (l *Ledger) outdateFailedTarget(record *ft.FailoverRecord, f ft.Failover, at time.Time) {
	if !f.AwaitsCommit() {
		l.outdate(record, ft.OutdatedSet{UpTo: f.Generation}, at)
		return
	}
	l.outdate(record, record.OutdatedSet().With(f.ReplicaGeneration), at)
	record.Host = cmp.Or(record.Host, f.From)
	if !slices.Contains(record.FormerPrimaries, f.To) { // The target may already have a primary's metadata, with the new generation.
		record.FormerPrimaries = append(slices.Clip(record.FormerPrimaries), f.To)
	}
}

// makeTargetPrimary makes the target of a failover the pair's primary host, and lists the source as a former primary.
func (l *Ledger) makeTargetPrimary(record *ft.FailoverRecord, f ft.Failover) {
	record.Host = f.To
	record.StartNote = ft.StartNote{}
	if f.Prefer {
		record.Hosts.Preferred = f.To
	}
	record.Diskless = false
	if !l.keepsHistory() || f.Replicated {
		return
	}
	record.FormerPrimaries = slices.DeleteFunc(slices.Clone(record.FormerPrimaries), func(h ft.HostID) bool { return h == f.To || h == f.From })
	if f.From != "" && f.From != f.To {
		record.FormerPrimaries = append(record.FormerPrimaries, f.From)
	}
}

// failoverEvent returns the event for a failover that has just begun or ended.
func failoverEvent(f ft.Failover) ft.Event {
	if f.Restore {
		return restoreEvent(f)
	}
	ev := ft.Event{Kind: ft.EventFailover, Pair: f.Pair, Host: f.To}
	var switchoverText string
	switch f.Phase {
	case ft.FailoverIntent:
		ev.Outcome, ev.Text = ft.OutcomeBegun, fmt.Sprintf("failover of %s%s to %s begins", f.Called(), f.FromText(), f.To)
		switchoverText = fmt.Sprintf("%s moves from %s to %s, the host of its replica", f.Called(), f.From, f.To)
	case ft.FailoverDone:
		ev.Outcome, ev.Text = ft.OutcomeDone, fmt.Sprintf("%s serves on %s after a failover%s", f.Called(), f.To, f.FromText())
		if len(f.Without) > 0 {
			ev.Caveat = true
			ev.Text += ", without the " + ft.NameDisks(f.Without)
		}
		switchoverText = fmt.Sprintf("%s continues on %s without a restart; its replica is now on %s", f.Called(), f.To, f.From)
		if f.Off {
			switchoverText = fmt.Sprintf("%s is now on %s, and stays shut off; its replica is now on %s", f.Called(), f.To, f.From)
		}
		if !f.Swapped {
			switchoverText = fmt.Sprintf("%s is now on %s; its replica on %s needs a resync", f.Called(), f.To, f.From)
		}
	case ft.FailoverFailed:
		ev.Outcome, ev.Text = ft.OutcomeFailed, fmt.Sprintf("failover of %s to %s failed: %s", f.Called(), f.To, f.Detail)
		switchoverText = fmt.Sprintf("%s stays on %s: %s", f.Called(), f.From, f.Detail)
	}
	if f.End() != ft.EndOpen && !f.Kind().Planned() {
		ev.Remedy = ft.RemedyFailover
		ev.Guest = f.Called()
		ev.From = f.From
	}
	if f.Kind() == ft.FailoverSwitchover {
		ev.Text = switchoverText
		ev.Switch = true
	}
	return ev
}

// restoreEvent returns the event for a restore from backup of a guest whose copies are all lost. The ledger records such a
// restore as a failover, because that retires the old copies in case they return.
func restoreEvent(f ft.Failover) ft.Event {
	ev := ft.Event{Kind: ft.EventOperator, Pair: f.Pair, Host: f.To}
	switch f.Phase {
	case ft.FailoverIntent:
		ev.Text = fmt.Sprintf("%s has no usable copy left, and is restored on %s", f.Called(), f.To)
	case ft.FailoverDone:
		ev.Text = fmt.Sprintf("the old copies of %s are retired; each that returns is stopped, and kept until ftctl discard", f.Called())
	case ft.FailoverFailed:
		ev.Text = fmt.Sprintf("the old copies of %s were not retired: %s", f.Called(), f.Detail)
	}
	return ev
}
