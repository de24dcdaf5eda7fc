package switchover

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
)

// A guest whose local disk has failed is called diskless. It runs on its replica alone, over the network. The leader switches
// it over, which means live-migrating it to the replica's host. It does so in every failover mode, because a switchover does
// not restart the guest, and any further fault would stop it. A guest that has received an I/O error is booted instead (see
// assess/breakdown.go).

// RetryDelay is the delay before a refused switchover of a guest with a failed disk is tried again.
const RetryDelay = 15 * time.Second

// MoveDiskless begins the switchover of each guest whose own disk has failed.
func (st *Starter) MoveDiskless() {
	if !st.View.Majority || !st.PauseText().IsZero() {
		return
	}
	for _, record := range st.State.Ledger.FailoverRecords {
		if !record.Diskless || record.FailoverInProgress() {
			continue
		}
		if last := record.Failover; last != nil && last.End() == ft.EndVoid && st.Ago(last.Ended) < RetryDelay {
			continue
		}
		if a := st.Assess(record.Pair); a.CanSwitch() && !a.HasBrokenDown() && st.cpuAllows(a.ProposedFailover()) {
			f := a.ProposedFailover()
			f.Planned, f.Switch = true, true
			st.Propose(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f, AuditInfo: ft.AuditInfo{Reason: reasons.LeavesFailedDisk.With(f.From).String()}})
		}
	}
}

// cpuAllows reports whether the running guest would survive a switchover on the CPU of its target.
func (st *Starter) cpuAllows(f ft.Failover) bool {
	guest := st.View.ProtectedPair(f.Pair)
	return guest == nil || guest.Protection.FailoverOnly[f.To] == ""
}
