package records

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
)

// When a mirrored or COLO guest crashes on a live host, the leader chooses a remedy: restart it there, fail it over to its replica,
// wait for an operator, or give up. The leader does not restart the guest itself. It stores the remedy in the guest's last
// known state in the ledger (the replicated cluster state). The guest's host queries the leader every second about a primary
// that is down, and finds the remedy in the answer. DESIGN.md lists the rules under "A guest that crashes".

// crashPolicy chooses the remedy for a guest that has crashed.
type crashPolicy struct {
	*assess.Cluster
}

// newCrashPolicy returns a crashPolicy for one moment of the cluster.
func newCrashPolicy(c *assess.Cluster) *crashPolicy {
	return &crashPolicy{Cluster: c}
}

// crashesOf returns the crash history and remedy that the ledger should store for a guest. The zero value resets the history.
func (c *crashPolicy) crashesOf(record *reported.Record, guest *reported.Instance) ft.Crashes {
	lastKnown, g := record.LastKnown, guest.Guest
	crashes, stop := lastKnown.Crashes, lastKnown.StopOf(*g)
	switch {
	case !reported.IsReporting(guest.Host), g.State == ft.GuestIncoming: // nothing current is known, or the guest is starting
		return crashes
	case g.Pair == nil:
		return ft.Crashes{}
	case record.Diskless, guest.StoredState() == ft.Diskless: // the local images are stale, so the guest is failed over instead of restarted
		return ft.Crashes{}
	case g.State.Active():
		if lastKnown.Host == guest.Host.Host && lastKnown.Stopped == ft.StopNone && c.Ago(lastKnown.Since) >= assess.CrashResetDelay {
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
	case g.StartDue, c.Assess(record.Pair).SurvivesInSecondary():
		crashes.Remedy = ft.RemedyNone
		return crashes
	}
	remedy, isNew := c.chooseCrashRemedy(record, guest)
	if !isNew {
		return crashes
	}
	crashes.Remedy = remedy
	crashes.At = c.Now.Truncate(time.Millisecond)
	if crashes.Host == "" {
		crashes.Host = guest.Host.Host
	}
	crashes.Restarts += leader.OneIf(remedy == ft.RemedyRestart)
	return crashes
}

// restartEvents returns an event if the next crash record orders a restart or gives up on the guest. A restart order that is
// repeated because the guest has not run since is not a new crash, and creates no event.
func restartEvents(record *reported.Record, guest *reported.Instance, next ft.Crashes) []ft.Event {
	isNews := next.Remedy == ft.RemedyRestart || next.Remedy == ft.RemedyGivenUp
	if !isNews || next.Remedy == record.LastKnown.Crashes.Remedy {
		return nil
	}
	name, host := guest.Guest.Called(), guest.Host.Host
	event := ft.Event{
		Kind: ft.EventFailover, Pair: record.Pair, Host: host, Remedy: next.Remedy, Guest: name, From: host,
		Text: reasons.RestartedAfterCrash.With(name, host).String(),
	}
	if next.Remedy == ft.RemedyGivenUp {
		event.Outcome = ft.OutcomeFailed
		event.Text = reasons.GivenUpAfterCrashes.With(name, host).String()
	}
	return []ft.Event{event}
}

// chooseCrashRemedy returns what to do about a guest that is down after a crash, and whether that is a new decision.
func (c *crashPolicy) chooseCrashRemedy(record *reported.Record, guest *reported.Instance) (r ft.Remedy, isNew bool) {
	crashes := record.LastKnown.Crashes
	repeated := crashes.Restarts >= assess.RestartsBeforeFailover
	switch {
	case crashes.Remedy == ft.RemedyGivenUp, c.State.AwaitsArchives:
		return crashes.Remedy, false
	case !c.State.Automatic(c.Now), !assess.WhyNoAutomaticStart(&c.State.Ledger, guest.Guest.UUID).IsZero():
		return ft.RemedyOperator, crashes.Remedy != ft.RemedyOperator
	case (crashes.Remedy == ft.RemedyRestart || crashes.Remedy == ft.RemedyFailover) && c.Ago(crashes.At) < assess.RemedyTimeout:
		return crashes.Remedy, false
	case assess.HasCrashedEverywhere(crashes, guest.Host.Host):
		return ft.RemedyGivenUp, true
	case crashes.Remedy != ft.RemedyFailover && c.shouldFailOver(record, guest, repeated):
		return ft.RemedyFailover, true
	case crashes.Restarts >= assess.RestartsMax:
		return ft.RemedyGivenUp, true
	}
	return ft.RemedyRestart, true
}

// shouldFailOver reports whether a crashed guest should be failed over instead of restarted, because it has crashed repeatedly,
// its host has terminated it after a breakdown, a restart would leave out a disk, or a guest with a higher priority needs the
// memory. In the first three cases it is enough that the replica may be current, because the last report of its host may predate
// the crash. That host then has RemedyTimeout to confirm it, before a restart outdates the replica.
func (c *crashPolicy) shouldFailOver(record *reported.Record, guest *reported.Instance, repeated bool) bool {
	if !guest.Has(ft.DiskReplica) {
		return false
	}
	if repeated || guest.Guest.Breakdown != ft.BreakdownNone || len(guest.Guest.LiveOnly) > 0 {
		return hasCurrentReplica(*guest, record) && !guest.StaysForSharedDisks(guest.Guest)
	}
	return c.takesMemoryFromHigherPriority(record, guest) && c.Assess(record.Pair).ReplicaCanStart()
}

// hasCurrentReplica reports whether a primary relies on a replica that the ledger has not outdated. The primary's own generation
// does not tell: it is that of its newest replica, which it may have dropped while it keeps an older one.
func hasCurrentReplica(primary reported.Instance, record *reported.Record) bool {
	isCurrent := func(r ft.Replica) bool { return !record.Outdated(r.Generation) }
	return primary.StoredState().HasReplica() && slices.ContainsFunc(primary.Metadata().Replicas().Current(), isCurrent)
}

// takesMemoryFromHigherPriority reports whether restarting a guest would take memory on its host that a guest with a higher priority uses, or needs
// for its own restart.
func (c *crashPolicy) takesMemoryFromHigherPriority(record *reported.Record, guest *reported.Instance) bool {
	higher := slices.DeleteFunc(slices.Clone(guest.Host.Guests), func(g ft.Guest) bool {
		return !reported.IsPrimary(&g) || c.State.Ledger.FailoverRecord(g.Pair.Name).Start.Priority <= record.Start.Priority
	})
	host := reported.HostByName(c.View, guest.Host.Host)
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
	return contested && free < guest.Guest.Demand.MemoryMiB
}
