package assess

import (
	"errors"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// A mirrored guest can break down without crashing: its QEMU hangs, or it has received an I/O error (see ft.Breakdown). Its host
// then asks the leader whether it may terminate the process. Afterwards the host reports the guest as crashed, and records/crash.go
// applies. The permission needs no entry in the ledger, the replicated cluster state, because the guest may crash at any time anyway.

// CheckTermination returns nil if an automatic failover that loses nothing would follow the termination of the primary's process.
// Otherwise the process is left alone, because it may still recover. The primary must be active.
func (a *Assessment) CheckTermination() error {
	switch {
	case a.primary.Guest.Lingers:
		return errors.New("its killed QEMU may still write to its shared disks")
	case a.primary.Guest.Breakdown == ft.BreakdownHangInJob:
		return errors.New("it may be busy with a dump, a save, a snapshot or the start of a backup")
	case !a.TargetIsRequired(), !a.target.GetsHeartbeats(), !a.target.State(a.record).CanTakeOver():
		return errors.New("it has no replica in sync")
	case !a.target.IsReady():
		return fmt.Errorf("%s could not start it", a.target.Host.Host)
	case a.primary.Guest.Transient:
		return errors.New("it is transient")
	case HasCrashedEverywhere(a.record.LastKnown.Crashes, a.primaryHost):
		return errors.New("it has crashed repeatedly")
	case a.state.AwaitsArchives, WhyNoAutomaticStart(&a.state.Ledger, a.primary.Guest.UUID) != "":
		return errors.New("it may be running on an archive")
	case !a.state.Automatic(a.now):
		return errors.New("failover.mode is not auto, or the cluster is paused")
	}
	if why := leader.JoinReasons(reasonOf(a.checkCluster(), a.checkMemory()), a.riskOfChangedDisks(), a.intendedStopText()); why != "" {
		return errors.New(why)
	}
	return nil
}

// HasBrokenDown reports whether the guest's process has broken down, and has not been terminated yet.
func (a *Assessment) HasBrokenDown() bool {
	return a.PrimaryActive() && a.primary.Guest.Breakdown != ft.BreakdownNone
}
