package leader

import (
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
)

// When a mirrored or COLO guest crashes on a live host, the leader chooses a remedy: restart it there, fail it over to its replica,
// wait for an operator, or give up. The leader does not restart the guest itself. It stores the remedy in the guest's last
// known state in the ledger (the replicated cluster state). The guest's host queries the leader every second about a primary
// that is down, and finds the remedy in the answer. DESIGN.md lists the rules under "A guest that crashes".

const (
	// restartsBeforeFailover is the number of restarts on the same host after which the guest is failed over instead. restartsMax is the
	// number after which the leader gives up on a guest that has no replica to fail over to.
	restartsBeforeFailover, restartsMax = 2, 4
	// remedyTimeout is how long a restart may take to appear in a report, or a failover to begin, before the remedy counts as
	// failed.
	remedyTimeout = 10 * time.Second
	// crashResetDelay is how long a guest must run until its crashes are forgotten.
	crashResetDelay = 10 * time.Minute
)

// Automatic reports whether the leader may start or reset guests without an operator.
func (s State) Automatic(now time.Time) bool {
	pause := s.Ledger.Controls.Pause
	return s.Settings.Failover.Mode == FailoverAuto && (pause == nil || pause.Over(now))
}

// crashesOf returns the crash history and remedy that the ledger should store for a guest. The zero value resets the history.
func (d *decision) crashesOf(record *pairOwnership, guest *reportedInstance) ft.Crashes {
	lastKnown, g := record.LastKnown, guest.guest
	crashes, stop := lastKnown.Crashes, lastKnown.StopOf(*g)
	switch {
	case !isReporting(guest.host), g.State == ft.GuestIncoming: // nothing current is known, or the guest is starting
		return crashes
	case g.Pair == nil:
		return ft.Crashes{}
	case record.Diskless, guest.storedState() == ft.Diskless: // the local images are stale, so the guest is failed over instead of restarted
		return ft.Crashes{}
	case g.State.Active():
		if lastKnown.Host == guest.host.Host && lastKnown.Stopped == ft.StopNone && d.ago(lastKnown.Since) >= crashResetDelay {
			return ft.Crashes{}
		}
		crashes.Remedy = ft.RemedyNone
		return crashes
	case stop == ft.StopWithdrawn: // the host could not start it; the crash count continues wherever the guest runs next
		crashes.Remedy = ft.RemedyNone
		return crashes
	case stop != ft.StopCrashed:
		return ft.Crashes{}
	// A guest that is due starts with its host, in the start order. That is no restart, and must not use up its attempts.
	case g.StartDue, d.assess(record.Pair).survivesInSecondary():
		crashes.Remedy = ft.RemedyNone
		return crashes
	}
	remedy, isNew := d.chooseCrashRemedy(record, guest)
	if !isNew {
		return crashes
	}
	crashes.Remedy = remedy
	crashes.At = d.now.Truncate(time.Millisecond)
	if crashes.Host == "" {
		crashes.Host = guest.host.Host
	}
	crashes.Restarts += oneIf(remedy == ft.RemedyRestart)
	return crashes
}

// survivesInSecondary reports whether a COLO guest still has its memory on a live host. A failover keeps that, whereas a restart
// would lose it.
func (a *Assessment) survivesInSecondary() bool {
	if a.target == nil || a.targetIsDiskReplica() {
		return false
	}
	return a.target.hostIsAlive() && a.target.guest.State.Active()
}

// restartEvents returns an event if the next crash record orders a restart or gives up on the guest. A restart order that is
// repeated because the guest has not run since is not a new crash, and creates no event.
func restartEvents(record *pairOwnership, guest *reportedInstance, next ft.Crashes) []ft.Event {
	isNews := next.Remedy == ft.RemedyRestart || next.Remedy == ft.RemedyGivenUp
	if !isNews || next.Remedy == record.LastKnown.Crashes.Remedy {
		return nil
	}
	name, host := guest.guest.Called(), guest.host.Host
	event := ft.Event{
		Kind: ft.EventFailover, Pair: record.Pair, Host: host, Remedy: next.Remedy, Guest: name, From: host,
		Text: fmt.Sprintf("%s crashed on %s, and is being restarted there", name, host),
	}
	if next.Remedy == ft.RemedyGivenUp {
		event.Outcome = ft.OutcomeFailed
		event.Text = fmt.Sprintf("%s crashed on %s repeatedly, and will not be restarted again", name, host)
	}
	return []ft.Event{event}
}

// chooseCrashRemedy returns what to do about a guest that is down after a crash, and whether that is a new decision.
func (d *decision) chooseCrashRemedy(record *pairOwnership, guest *reportedInstance) (r ft.Remedy, isNew bool) {
	crashes := record.LastKnown.Crashes
	repeated := crashes.Restarts >= restartsBeforeFailover
	switch {
	case crashes.Remedy == ft.RemedyGivenUp, d.state.AwaitsArchives:
		return crashes.Remedy, false
	case !d.state.Automatic(d.now), WhyNoAutomaticStart(&d.state.Ledger, guest.guest.UUID) != "":
		return ft.RemedyOperator, crashes.Remedy != ft.RemedyOperator
	case (crashes.Remedy == ft.RemedyRestart || crashes.Remedy == ft.RemedyFailover) && d.ago(crashes.At) < remedyTimeout:
		return crashes.Remedy, false
	case hasCrashedEverywhere(crashes, guest.host.Host):
		return ft.RemedyGivenUp, true
	case crashes.Remedy != ft.RemedyFailover && d.shouldFailOver(record, guest, repeated):
		return ft.RemedyFailover, true
	case crashes.Restarts >= restartsMax:
		return ft.RemedyGivenUp, true
	}
	return ft.RemedyRestart, true
}

// hasCrashedEverywhere reports whether a guest, which is now on the given host, was restarted repeatedly and then failed over. The
// leader gives up on such a guest at its next crash.
func hasCrashedEverywhere(crashes ft.Crashes, host ft.HostID) bool {
	return crashes.Restarts >= restartsBeforeFailover && crashes.Host != host
}

// staysForSharedDisks reports whether a crashed guest must be restarted on its live host because of the shared disks that the
// instance g lists. After a failover, virsh start would open those disks there without asking the leader. A guest that has broken
// down leaves nevertheless, because its host may be at fault. The host reports it as crashed only once its process has exited.
// A guest also leaves if only its replica still has the definition of one of its disks.
func (s reportedInstance) staysForSharedDisks(g *ft.Guest) bool {
	return onSharedStorage(g) && s.guest.Breakdown == ft.BreakdownNone && len(s.guest.LiveOnly) == 0
}

// shouldFailOver reports whether a crashed guest should be failed over instead of restarted, because it has crashed repeatedly,
// its host has terminated it after a breakdown, a restart would leave out a disk, or a guest with a higher priority needs the
// memory. In the first three cases it is enough that the replica may be current, because the last report of its host may predate
// the crash. That host then has remedyTimeout to confirm it, before a restart outdates the replica.
func (d *decision) shouldFailOver(record *pairOwnership, guest *reportedInstance, repeated bool) bool {
	if !guest.has(ft.DiskReplica) {
		return false
	}
	if repeated || guest.guest.Breakdown != ft.BreakdownNone || len(guest.guest.LiveOnly) > 0 {
		return guest.hasCurrentReplica(record) && !guest.staysForSharedDisks(guest.guest)
	}
	return d.takesMemoryFromHigherPriority(record, guest) && d.assess(record.Pair).replicaCanStart()
}

// hasCurrentReplica reports whether a primary relies on a replica that the ledger has not outdated. The primary's own generation
// does not tell: it is that of its newest replica, which it may have dropped while it keeps an older one.
func (s reportedInstance) hasCurrentReplica(record *pairOwnership) bool {
	isCurrent := func(r ft.Replica) bool { return !record.Outdated(r.Generation) }
	return s.storedState().HasReplica() && slices.ContainsFunc(s.metadata().Replicas().Current(), isCurrent)
}

// staysOnHostAfterCrash reports whether the leader leaves a crashed guest on its host instead of failing it over automatically. An operator
// could still fail it over.
func (a *Assessment) staysOnHostAfterCrash() bool {
	return a.crashedWithCurrentReplica() && (a.record.LastKnown.Crashes.Remedy != ft.RemedyFailover || !a.replicaCanStart())
}

// takesMemoryFromHigherPriority reports whether restarting a guest would take memory on its host that a guest with a higher priority uses, or needs
// for its own restart.
func (d *decision) takesMemoryFromHigherPriority(record *pairOwnership, guest *reportedInstance) bool {
	higher := slices.DeleteFunc(slices.Clone(guest.host.Guests), func(g ft.Guest) bool {
		return !isPrimary(&g) || d.state.Ledger.FailoverRecord(g.Pair.Name).Start.Priority <= record.Start.Priority
	})
	host := hostByName(d.view, guest.host.Host)
	if host == nil {
		return false
	}
	free, contested := host.Free.MemoryMiB, false
	for _, g := range higher {
		if !g.State.Active() && g.Stopped == ft.StopCrashed {
			free -= g.Demand.MemoryMiB
		}
		contested = contested || g.State.Active() || g.Stopped == ft.StopCrashed
	}
	return contested && free < guest.guest.Demand.MemoryMiB
}

// replicaCanStart reports whether a failover of a crashed guest would lose nothing, and needs no operator.
func (a *Assessment) replicaCanStart() bool {
	if !a.crashedWithCurrentReplica() || a.checkMemory() != nil {
		return false
	}
	return a.target.isReady() && hasReported(a.target.host) && a.riskOfRestart() == ""
}

// crashedWithCurrentReplica reports whether the guest's host says that the guest has crashed, and a replica with all of its writes can take over.
// A failover from the live host is safe because that host lets no new process write until the ledger has outdated the replica,
// and the ledger accepts either that or the failover.
func (a *Assessment) crashedWithCurrentReplica() bool {
	if a.primary == nil || a.primaryActive() || !isReporting(a.primary.host) {
		return false
	}
	if !a.targetIsRequired() || a.record.Diskless {
		return false
	}
	target := a.target
	stop, _ := a.lastStop()
	if stop != ft.StopCrashed || a.primary.staysForSharedDisks(target.guest) {
		return false
	}
	return target.guest.State.Active() && target.state(a.record).CanTakeOver()
}
