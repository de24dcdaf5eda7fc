package restores

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/archives"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// A restore writes a restore point from an archive (a backup server) back to a host of the cluster. It either rolls an existing
// guest back, or creates a new guest (RestoreRequest.New). ftctl sends it in three steps: prepare, finish and close. This file
// has the leader's checks for each step, refuses the requests that would break a rollback, and adds the restores in progress to
// the status.

var restoreActions = []wire.RestoreAction{wire.RestorePrepare, wire.RestoreFinish, wire.RestoreContinue, wire.RestoreAbort, wire.RestoreRecord, wire.RestoreClose, wire.RestoreRemove}

// CheckRestore returns an error unless a restore request is safe. To overwrite a guest, the request must give both its name and
// its UUID, and the host that has its data. A new guest must not have the name or UUID of another guest. These checks ensure
// that data from an archive can never overwrite a guest that the administrator has not named.
func CheckRestore(now time.Time, s leader.State, v *ft.View, r wire.RestoreRequest) error {
	d := NewChecker(&assess.Cluster{Now: now, State: s, View: v})
	host := v.Host(r.Host)
	isOnDeadHost := host != nil && host.State == ft.StateDead
	switch {
	case !ft.IsUUID(r.UUID), r.ID == "", !slices.Contains(restoreActions, r.Do):
		return reasons.RestoreMalformed.With().Fault(ft.FaultInput)
	case r.Do == wire.RestoreRemove:
		return checkRemovable(host, r)
	case isOnDeadHost && !r.New && r.Do != wire.RestoreClose:
		if r.Source.RecoveryInstance != "" {
			return refuse(reasons.ReturnHostLost.With(r.Guest, r.Host, r.Source.RecoveryInstance))
		}
		return refuse(reasons.RestoreHostLost.With(r.Guest, r.Host))
	case !reported.IsReporting(host):
		return refuse(reasons.RestoreHostSilent.With(r.Guest, r.Host))
	}
	if err := checkKeepsMembers(host, r); err != nil {
		return err
	}
	switch {
	case r.Do == wire.RestoreClose, r.Do == wire.RestoreAbort, r.Do == wire.RestoreRecord:
		return nil
	case r.Do == wire.RestoreContinue && r.New: // The request to finish was checked, and the guest may be defined by now.
		return nil
	case s.Ledger.ArchiveReports.Archives[r.Source.Archive] == nil:
		return refuse(reasons.RestoreArchiveUnknown.With(r.Guest, strconv.Quote(r.Source.Archive)))
	case !archives.IsInInvitation(&s.Ledger, s.Ledger.ArchiveReports.Archives[r.Source.Archive].Opened, r.Source.UUID):
		return refuse(reasons.RestoreNotInvited.With(r.Guest, r.Source.Archive))
	case r.New:
		return cmp.Or(allowedhosts.CheckRestore(&s.Ledger, v, r), d.CheckNewGuest(r))
	}
	g := host.Guest(r.UUID)
	switch {
	case g == nil || g.Name != r.Guest || r.Source.UUID != r.UUID:
		return refuse(reasons.RestoreWrongGuest.With(r.Guest, r.Source.UUID, r.Host))
	case g.Pair == nil:
		return nil
	case g.Stopped == ft.StopSaved:
		return savedMemoryError(r, g.ImageMissing)
	case s.Ledger.FailoverRecord(g.Pair.Name).Diskless:
		return refuse(reasons.RestoreDiskFailed.With(r.Guest, r.Host))
	}
	// The guest must be on the requested host, and in a state in which it may be shut down.
	switch primaryHost, _, err := assess.PrimaryHost(now, s, v, g.Pair.Name, wire.PowerShutdown); {
	case err != nil:
		return err
	case primaryHost != r.Host:
		return refuse(reasons.RestoreGuestMoved.With(r.Guest, primaryHost))
	}
	if survey := d.SurveyCopies(r.UUID, reported.DomainsOf(v, r.UUID)); len(survey.usable) == 0 { // its own host has lost the images
		return survey.checkSilentHosts(r)
	}
	return nil
}

// savedMemoryError returns the refusal for a guest with saved memory, which would not match the disks of a restore point.
func savedMemoryError(r wire.RestoreRequest, cannotStart bool) error {
	if cannotStart {
		return refuse(reasons.RestoreUnusableMemory.With(r.Guest, r.Host))
	}
	return refuse(reasons.RestoreSavedMemory.With(r.Guest, r.Host))
}

// refuse returns the refusal of a request that has changed nothing.
func refuse(why ft.Reason) error { return why.Fault(ft.FaultRefused).Unapplied() }

// CheckNoRollback returns an error if a rollback would fail because a guest is moved, resized or unprotected. That is so while
// its host fetches the data, from the guest's shutdown to its start, and for as long as its disks are partly written. A rollback
// that has only fetched data and waits for a command is no obstacle.
func CheckNoRollback(v *ft.View, host ft.HostID, uuid string) error {
	r := rollbackOn(v, host, uuid)
	// A shutdown of the host interrupts the transfer anyway, so the guest may leave.
	isFetching := r.Stage == ft.RestoreFetching && !r.Halted && !v.Host(host).ShutsDown
	mustNotStart := r.Mixed || r.IsBarred()
	if isFetching || r.IsFinishing() || mustNotStart {
		return rollbackFault(r)
	}
	return nil
}

// CheckPowerDuringRollback returns an error if a rollback is stopping a guest or has yet to start it again. Before that, the guest
// may be stopped and started freely, because the transfer can take hours and does not depend on the guest's state.
func CheckPowerDuringRollback(v *ft.View, host ft.HostID, uuid string) error {
	if r := rollbackOn(v, host, uuid); r.IsFinishing() || r.IsBarred() {
		return rollbackFault(r)
	}
	return nil
}

// rollbackOn returns the rollback of a guest that a host reports, or the zero value. The last report of a dead host does not count.
func rollbackOn(v *ft.View, host ft.HostID, uuid string) ft.RestoreProgress {
	hv := v.Host(host)
	if hv == nil || hv.State == ft.StateDead {
		return ft.RestoreProgress{}
	}
	for _, r := range hv.Restores {
		if r.UUID == uuid && !r.New {
			return r
		}
	}
	return ft.RestoreProgress{}
}

// rollbackFault returns the refusal of a request that conflicts with a rollback.
func rollbackFault(r ft.RestoreProgress) error {
	source := phrase.RestoreSource(r.Source)
	switch {
	case r.Mixed && (r.IsStuck() || !r.IsFinishing()):
		return refuse(reasons.RollbackPartlyWritten.With(r.Guest, source, r.Host))
	case r.IsBarred():
		return refuse(reasons.RollbackAwaitsMembers.With(r.Guest, source, r.Host))
	case r.Stage == ft.RestoreFetching:
		return refuse(reasons.RollbackFetching.With(r.Guest, source, r.Host))
	}
	return refuse(reasons.RollbackRunning.With(r.Guest, source, r.Host))
}

// PublishRestores adds the restores that the hosts report to a status. It replaces the usual advice for these guests, so that
// no operator is led to start a guest during its restore.
func PublishRestores(s *overview.Status, all []ft.RestoreProgress) {
	s.Restores = slices.SortedStableFunc(slices.Values(all), func(a, b ft.RestoreProgress) int {
		return text.CompareNatural(a.Guest+" "+string(a.Host), b.Guest+" "+string(b.Host))
	})
	for _, r := range s.Restores {
		if i := slices.IndexFunc(s.Guests, func(g overview.GuestStatus) bool { return g.UUID == r.UUID && g.Host == r.Host }); i >= 0 && r.IsFinishing() {
			describeRestore(&s.Guests[i], r)
		}
		if r.Mixed && r.Error != "" { // Mixed: the disks are partly overwritten
			message := reasons.RestoreWriteFails.With(r.Guest, r.Host, r.Error)
			s.Alarms = append(s.Alarms, ft.Alarm{Code: ft.AlarmRestore, Pair: r.Guest, Host: r.Host, Text: message.String()})
		}
	}
}

// describeRestore names a restore in the status of its guest. A lack of voters has nothing to do with the restore, so its remedy stays.
func describeRestore(guest *overview.GuestStatus, r ft.RestoreProgress) {
	reason := reasons.BeingRestored.With(r.Source.Archive)
	if guest.State == overview.ServiceRunning && guest.IfLost.Impact == overview.ImpactNoMajority {
		guest.SetReason(ft.JoinReasons("; ", reason, guest.Explanation.Reason))
		return
	}
	guest.SetReason(reason)
	guest.Help = overview.Command{}
	if guest.State == overview.ServiceDown {
		guest.SetRecovery(overview.RecoveryStatus{Recovery: overview.RecoveryAutomatic}, reasons.StartsAfterRestore.With())
	}
}
