package records

import (
	"reflect"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/contact"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// virsh snapshot-revert and virsh define can replace ftagent's metadata in a guest's domain with older ones, or remove them.
// The guest then runs without its replica, and its agent does not know that it should tell the leader. A later failover would
// lose writes. To prevent this, the ledger (the replicated cluster state) keeps the last known state of each protected guest,
// which this file maintains. The leader uses it to mark the replica as outdated, rewrite the metadata and create a new replica,
// in this order.
//
// In this file, "restore" refers to metadata, not to backups. A generation is a number that is higher for each newer replica.

// Updater keeps the ledger's records and the guests' metadata in agreement with the reports.
type Updater struct {
	*round.Round
	crashPolicy *crashPolicy
}

// NewUpdater returns an Updater for one Step.
func NewUpdater(r *round.Round) *Updater {
	return &Updater{Round: r, crashPolicy: newCrashPolicy(r.Cluster)}
}

// IsRestoreObsolete reports whether a request to restore a guest's metadata is obsolete. The guest already has the same or newer
// metadata, and an order may be using them.
func IsRestoreObsolete(want, have *ft.PairMetadata) bool {
	if want == nil || want.Replication == nil {
		return false
	}
	if have == nil || have.Replication == nil {
		return false
	}
	return have.Name == want.Name && have.Role == want.Role && have.Replication.Generation >= want.Replication.Generation
}

// RecordGuests updates each guest's last known state in the ledger, and restores lost metadata from that state.
func (u *Updater) RecordGuests() {
	if !u.View.Majority {
		return
	}
	restoring := map[string]time.Time{}
	for pair, at := range u.State.Restoring {
		if u.Now.Sub(at) < leader.ResendInterval {
			restoring[pair] = at
		}
	}
	u.State.Restoring = restoring
	var changes []ft.LastKnownChange
	var events []ft.Event
	var newRecords []ft.LeaseHolder
	firstNewAction := len(u.Actions)
	for i := range u.View.Protected {
		record := u.Record(u.View.Protected[i].Pair)
		guest := u.guestOf(record)
		if record.FailoverInProgress() {
			changes = append(changes, u.recordPauseInSwitchover(record, guest)...)
		}
		if guest == nil || record.FailoverInProgress() || record.ProtectionEnded() {
			continue
		}
		newest, isLost := u.hasLostMetadata(record, guest)
		lastKnown := u.nextLastKnown(record, guest, isLost)
		if u.keepsMetadataAfterEnd(record, guest) {
			lastKnown = lastKnown.WithEndRevoked()
		}
		// The guest's host has never asked to serve, and will not without metadata. The settings exist only on a replica.
		needsRecord := record.UUID == "" && isLost && lastKnown.Protected()
		hasRecord := record.UUID == guest.Guest.UUID || needsRecord
		if hasRecord && !reflect.DeepEqual(&lastKnown, &record.LastKnown) && len(changes) < leader.PairsPerEntryMax {
			if needsRecord {
				newRecords = append(newRecords, ft.LeaseHolder{Pair: record.Pair, UUID: guest.Guest.UUID, Host: guest.Host.Host})
			}
			changes = append(changes, ft.LastKnownChange{Pair: record.Pair, UUID: guest.Guest.UUID, LastKnown: lastKnown})
			events = append(events, terminationEvents(record, guest, lastKnown.Stopped)...)
			events = append(events, restartEvents(record, guest, lastKnown.Crashes)...)
		}
		if isLost {
			u.restoreMetadata(record, guest, newest)
		} else {
			delete(restoring, record.Pair)
		}
	}
	if len(changes) > 0 { // This entry must come first, because its data may come from a replica that a later entry outdates.
		laterActions := slices.Clone(u.Actions[firstNewAction:])
		u.Actions = u.Actions[:firstNewAction]
		for _, holder := range newRecords { // With generation 0, this creates the failover record and outdates nothing.
			u.Propose(ledger.Entry{Kind: ledger.EntryStandalone, Instance: &holder})
		}
		u.Propose(ledger.Entry{Kind: ledger.EntryObserved, LastKnown: changes, Events: events})
		u.Actions = append(u.Actions, laterActions...)
	}
}

// keepsMetadataAfterEnd reports whether the last known state says that the protection has ended, although the guest has kept its metadata
// for longer than their removal could take. The wait is needed because a previous leader may have requested the removal in a plan
// just before it was lost.
func (u *Updater) keepsMetadataAfterEnd(record *reported.Record, guest *reported.Instance) bool {
	if !record.LastKnown.ProtectionEnded() || guest.Guest.Pair == nil {
		return false
	}
	if u.State.MajoritySince.IsZero() || u.InRun(record.Pair) {
		return false
	}
	return u.Now.Add(-guest.Host.Age).Sub(u.State.MajoritySince) > UnsetTimeout
}

// guestOf returns the guest of a pair on the host where the ledger lets it serve, with or without metadata, or nil.
func (u *Updater) guestOf(record *reported.Record) *reported.Instance {
	instances := u.Instances(record.Pair)
	for i, s := range instances {
		if s.Guest.Pair.Role == ft.RolePrimary && s.Host.Host == record.Host && s.Guest.Pair.Replication != nil {
			return &instances[i]
		}
	}
	return reported.GuestWithoutMetadata(u.View.Hosts, record, instances)
}

// hasLostMetadata reports whether a guest's metadata are missing or older than its newest replica. It also returns the newest
// generation that any replica may have.
func (u *Updater) hasLostMetadata(record *reported.Record, guest *reported.Instance) (newest int, lost bool) {
	newest = max(record.OutdatedUpTo, record.LastKnown.Generation)
	for _, s := range u.Instances(record.Pair) {
		if guest.Guest.Pair == nil || s.StoredState().CanTakeOver() {
			newest = max(newest, s.Generation())
		}
	}
	metadata, health := guest.Guest.Pair, guest.Guest.Health
	if metadata == nil {
		if u.mayHaveUnseenReplica(record) {
			newest = max(newest, record.LastKnown.Generation+ft.UnseenGenerations) // a margin for generations that no host has reported
		}
		return newest, true
	}
	standalone := guest.Has(ft.DiskReplica) && health != nil && health.Mode == "none" // QEMU replicates nothing
	moving := metadata.Replication.Next != "" || reported.SecondaryMoveInProgress(u.Run, record.Pair) != nil
	if !standalone || moving || !reported.IsReporting(guest.Host) {
		return newest, false
	}
	return newest, guest.Generation() < newest || metadata.Name != record.Pair
}

// mayHaveUnseenReplica reports whether an order may have created a replica that was recorded only in the guest's lost metadata.
func (u *Updater) mayHaveUnseenReplica(record *reported.Record) bool {
	open := reported.SecondaryMoveInProgress(u.Run, record.Pair)
	mirrored := record.LastKnown.Protected() && record.LastKnown.Settings.Mechanism.Has(ft.DiskReplica)
	getsReplica := open != nil && open.Move.To != ""
	hasReplicaSet := record.Replicas > 0
	return mirrored && (hasReplicaSet || getsReplica)
}

// nextLastKnown returns the last known state that the ledger should store for a guest. lost is true if the guest's metadata are
// missing or out of date.
func (u *Updater) nextLastKnown(record *reported.Record, guest *reported.Instance, lost bool) ft.LastKnownGuest {
	lastKnown := record.LastKnown
	lastKnown.Crashes = u.crashPolicy.crashesOf(record, guest)
	lastKnown.Deleted = time.Time{}
	lastKnown.Disks = reported.DiskChanges(lastKnown.Disks, guest, u.Instances(record.Pair))
	lastKnown.DefinitionChanges = reported.OfflineChanges(lastKnown, *guest)
	lastKnown.RollingBack = guest.Guest.RollingBack
	lastKnown.Name = NameIfDifferent(guest.Guest.Name, record.Pair)
	lastKnown.Unwatched = assess.UnwatchedAfter(lastKnown, *guest)
	lastKnown = guest.WithVerification(record, lastKnown, u.Instances(record.Pair))
	stop := lastKnown.StopOf(*guest.Guest)
	lastKnown.LeftBehind = isLeftBehind(lastKnown, guest)
	lastKnown.StoppedWithHost = isStoppedWithHost(lastKnown, stop, guest.Host)
	if stop != lastKnown.Stopped || lastKnown.Host != guest.Host.Host {
		lastKnown.Host = guest.Host.Host
		lastKnown.Stopped = stop
		lastKnown.Since = u.Now.Truncate(time.Second)
	}
	if metadata := guest.Guest.Pair; metadata != nil && !lost {
		lastKnown.Generation, lastKnown.Settings = max(lastKnown.Generation, metadata.Replication.Generation), metadata.Settings()
		if record.LastKnown.ProtectionEnded() && lastKnown.EndRevision > 0 { // A resync uses up a generation even if the end of the protection has aborted it.
			lastKnown.EndedGeneration = max(lastKnown.EndedGeneration, lastKnown.Generation)
		}
		lastKnown.MetadataRecreated = lastKnown.MetadataRecreated && metadata.State() != ft.Protected
		return lastKnown
	}
	for _, s := range u.Instances(record.Pair) {
		if lastKnown.Generation == 0 && provesProtection(record, *guest, s) { // no leader has recorded the guest's state yet
			lastKnown.Generation, lastKnown.Settings = s.Generation(), s.Guest.Pair.Settings()
		}
	}
	lastKnown.MetadataRecreated = lastKnown.Protected()
	return lastKnown
}

// NameIfDifferent returns the value for LastKnownGuest.Name, which is empty if the guest has the same name as its pair. The
// status uses it for a guest that no host reports.
func NameIfDifferent(name, pair string) string {
	if name == pair {
		return ""
	}
	return name
}

// provesProtection reports whether the instance s shows that a guest without metadata is still meant to be protected. An
// outdated replica alone is no evidence, because it may remain from a protection that has ended. It counts if an agent keeps
// the guest paused, which no agent does for an unprotected guest.
func provesProtection(record *reported.Record, guest, s reported.Instance) bool {
	current := !s.StoredState().Outdated() && !record.Outdated(s.Generation())
	pausedByAgent := guest.Guest.State == ft.GuestPaused && guest.Guest.Stopped == ft.StopNone
	return current || pausedByAgent || isLeftByFailover(record, s)
}

// isLeftByFailover reports whether an instance is the primary from before the guest's last failover. If the target has lost its
// metadata, only this instance still has the guest's settings.
func isLeftByFailover(record *reported.Record, s reported.Instance) bool {
	f := record.Failover
	if f == nil || f.Phase != ft.FailoverDone {
		return false
	}
	return f.From == s.Host.Host && f.UUID == s.Guest.UUID && reported.IsPrimary(s.Guest)
}

// restoreMetadata takes the next step for a guest that has lost its metadata. It first has the ledger outdate all replicas up to the
// generation newest, so that none of them can take over with old data. Only then does it ask the host to rewrite the metadata.
func (u *Updater) restoreMetadata(record *reported.Record, guest *reported.Instance, newest int) {
	host := guest.Host.Host
	if record.Diskless { // the replica is newer than the guest's images, and must not be outdated
		return
	}
	if record.OutdatedSet().Gapless() < newest { // some generation up to newest is not outdated yet
		u.Propose(ledger.Entry{Kind: ledger.EntryStandalone, Instance: &ft.LeaseHolder{Pair: record.Pair, UUID: guest.Guest.UUID, Host: host, Generation: newest}})
		return
	}
	if !record.CanRestoreMetadata(u.Now, guest) || !reported.IsReporting(guest.Host) {
		return
	}
	if guest.Guest.PairError != "" || reported.SecondaryMoveInProgress(u.Run, record.Pair) != nil {
		return
	}
	if _, sent := u.State.Restoring[record.Pair]; sent {
		return
	}
	var replica ft.HostID
	for _, s := range u.Instances(record.Pair) {
		if s.StoredState().CanTakeOver() && s.Generation() == newest {
			replica = s.Host.Host
		}
	}
	u.State.Restoring[record.Pair] = u.Now
	u.Request(leader.Action{Restore: &leader.Restore{Guest: *reported.InstanceOf(*guest), Metadata: record.Settings().RecreatedMetadata(record.Pair, newest, replica)}})
}

// HasUrgentChanges reports whether a host's report has changes that must reach the ledger before that host or the leader is lost. Such
// changes are: a protected guest has stopped, is waiting to start or runs again; its host shuts down; its secondaries or disks have changed; it has
// lost its metadata; a verification has a result; or a replica has begun to miss heartbeats.
func HasUrgentChanges(before, now ft.Report) bool {
	type urgentFacts struct {
		stop                ft.Stop
		due, withdrawn      bool
		rollingBack         bool
		leftBehind          bool
		generation, current int
		standalone          bool
		verified, differed  bool
		disks               *ft.DiskChanges
		off                 *ft.OffGuest
	}
	primaries := func(r ft.Report) map[string]urgentFacts {
		all := map[string]urgentFacts{}
		for _, g := range r.Guests {
			if reported.IsMirroredOrCOLO(&g) && g.Pair.Role == ft.RolePrimary {
				var disks *ft.DiskChanges
				if g.Health != nil {
					disks = g.Health.Disks
				}
				all[g.UUID] = urgentFacts{
					stop:        g.Stop(),
					due:         g.StartDue,
					leftBehind:  slices.Contains(r.LeftBehind, g.UUID),
					withdrawn:   g.StartFailure != nil,
					rollingBack: g.RollingBack,
					generation:  reported.GenerationOf(&g),
					current:     len(reported.Instance{Guest: &g}.SetMembers().Current()),
					standalone:  g.Health != nil && g.Health.Protection == ft.ProtectionUnprotected,
					verified:    g.Verification.Complete(),
					differed:    g.Verification.Differed(),
					disks:       disks,
					off:         g.Off,
				}
			}
		}
		return all
	}
	return contact.MissesHeartbeats(now) || !reflect.DeepEqual(primaries(before), primaries(now))
}

// terminationEvents returns an event if the ledger is about to learn that a host has terminated its guest after a breakdown. stop is
// what the ledger will record.
func terminationEvents(record *reported.Record, guest *reported.Instance, stop ft.Stop) []ft.Event {
	if stop != ft.StopCrashed || record.LastKnown.Stopped == stop {
		return nil
	}
	if guest == nil || guest.Guest.Breakdown == ft.BreakdownNone {
		return nil
	}
	host := guest.Host.Host
	what := reasons.TerminatedAfterBreakdown.With(guest.Guest.Called(), guest.Guest.Breakdown.Text(host)).String()
	return []ft.Event{{Kind: ft.EventFailover, Pair: record.Pair, Host: host, Text: what}}
}

// Distrust returns the entries that flag every mirrored guest as Unwatched after the ledger was recovered. The recovered ledger
// may be missing the entries that outdated replicas, so an automatic failover could otherwise lose writes.
func Distrust(records []ft.FailoverRecord) (entries []ledger.Entry) {
	var changes []ft.LastKnownChange
	for _, record := range records {
		if lastKnown := record.LastKnown; !record.Replicated && !lastKnown.Settings.Mechanism.Has(ft.LockStep) {
			lastKnown.Unwatched = true
			changes = append(changes, ft.LastKnownChange{Pair: record.Pair, UUID: record.UUID, LastKnown: lastKnown})
		}
	}
	for chunk := range slices.Chunk(changes, leader.PairsPerEntryMax) {
		entries = append(entries, ledger.Entry{Kind: ledger.EntryObserved, LastKnown: chunk})
	}
	return append(entries, ledger.Entry{Kind: ledger.EntryObserved, Recovered: true})
}

// isLeftBehind returns the next value of ft.LastKnownGuest.LeftBehind. The host also lists a guest that an administrator has
// paused, which a failover must not set running.
func isLeftBehind(previous ft.LastKnownGuest, guest *reported.Instance) bool {
	return slices.Contains(guest.Host.LeftBehind, guest.Guest.UUID) && (previous.LeftBehind || !previous.Stopped.Intentional())
}

// recordPauseInSwitchover returns the change to a guest's last known state if an administrator has paused or resumed the guest
// during its switchover. Other changes are recorded only after the switchover, but by then a crash may have hidden the pause.
func (u *Updater) recordPauseInSwitchover(record *reported.Record, guest *reported.Instance) []ft.LastKnownChange {
	if guest == nil || !record.Failover.Switch {
		return nil
	}
	lastKnown := record.LastKnown
	if lastKnown.Host != guest.Host.Host || !guest.Guest.State.Active() {
		return nil
	}
	if lastKnown.Stopped == guest.Guest.Stopped {
		return nil
	}
	lastKnown.Stopped, lastKnown.Since = guest.Guest.Stopped, u.Now.Truncate(time.Second)
	return []ft.LastKnownChange{{Pair: record.Pair, UUID: record.UUID, LastKnown: lastKnown}}
}

// isStoppedWithHost returns the next value of LastKnownGuest.StoppedWithHost, which says that the guest was stopped by the shutdown of
// its host. The flag is cleared when the host reports again after its boot, because from then on the host itself reports the
// guest as due to start.
func isStoppedWithHost(previous ft.LastKnownGuest, stop ft.Stop, host *ft.HostView) bool {
	if !stop.IsOff() || !host.ShutsDown {
		return false
	}
	return previous.StoppedWithHost || !previous.Stopped.IsOff()
}
