package view

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// A host whose agent this version does not support keeps its guests and replicas. It gets no new replica, and its guests are not
// moved, because it could misunderstand the orders.

// recordRelay records which failover rules apply to a mirrored guest, and what it is waiting for before its replica can be
// created or moved.
func (c *pairMaker) recordRelay(p *ft.Pair, view *ft.PairView, primary *reported.Instance) {
	if primary == nil || !primary.Has(ft.DiskReplica) {
		return
	}
	protection := &view.Protection
	metadata := primary.Metadata()
	host := primary.Host.Host
	protection.Required = metadata.ReplicaRequired
	protection.RequireWatchdog = metadata.RequireWatchdog
	view.OnSharedStorage = reported.OnSharedStorage(primary.Guest)
	if primary.Host.Unsupported {
		p.Waits = reasons.AwaitsHostUpgrade.With(host).String()
	}
}
