package assess

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// A mirrored guest can break down without crashing: its QEMU hangs, or it has received an I/O error (see ft.Breakdown). Its host
// then asks the leader whether it may terminate the process. Afterwards the host reports the guest as crashed, and records/crash.go
// applies. The permission needs no entry in the ledger, the replicated cluster state, because the guest may crash at any time anyway.

// CheckTermination returns nil if an automatic failover that loses nothing would follow the termination of the primary's process.
// Otherwise the process is left alone, because it may still recover. The primary must be active.
func (a *Assessment) CheckTermination() error {
	switch {
	case a.primary.Guest.Lingers:
		return reasons.KilledProcessLingers.With()
	case a.primary.Guest.Breakdown == ft.BreakdownHangInJob:
		return reasons.MayBeBusyWithJob.With()
	case !a.TargetIsRequired(), !a.target.GetsHeartbeats(), !a.target.State(a.record).CanTakeOver():
		return reasons.NoReplicaInSync.With()
	case !a.target.IsReady():
		return reasons.TargetCouldNotStart.With(a.target.Host.Host)
	case a.primary.Guest.Transient:
		return reasons.IsTransient.With()
	case HasCrashedEverywhere(a.record.LastKnown.Crashes, a.primaryHost):
		return reasons.CrashedRepeatedly.With()
	case a.state.AwaitsArchives, !WhyNoAutomaticStart(&a.state.Ledger, a.primary.Guest.UUID).IsZero():
		return reasons.MayRunOnArchive.With()
	case !a.state.Automatic(a.now):
		return reasons.FailoversNotAutomatic.With()
	}
	if why := ft.JoinReasons("; ", reasonOf(a.checkCluster(), a.checkMemory()), a.riskOfChangedDisks(), a.riskOfIntendedStop()); !why.IsZero() {
		return why
	}
	return nil
}

// HasBrokenDown reports whether the guest's process has broken down, and has not been terminated yet.
func (a *Assessment) HasBrokenDown() bool {
	return a.PrimaryActive() && a.primary.Guest.Breakdown != ft.BreakdownNone
}
