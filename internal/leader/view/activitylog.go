package view

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader/reported"
)

// recordActivityLog adds two facts to the protection status of a mirrored guest: when a replica was last resynced from an
// activity log, and how much would have to be resynced if the guest's host crashed now.
func recordActivityLog(p *ft.Pair, protection *ft.PairProtection, all []reported.Instance, primary *reported.Instance) {
	for _, instance := range all {
		if at := instance.Metadata().LogResync; at > 0 && time.Unix(at, 0).After(protection.LogResync) {
			protection.LogResync = time.Unix(at, 0).UTC()
		}
	}
	if primary == nil || !primary.HostIsAlive() || !primary.Guest.State.Active() {
		return
	}
	if health := primary.Guest.Health; health != nil && health.Log != nil && !protection.Shared {
		protection.Log, protection.CrashCost = health.Log, new(ft.CrashCostOf(health.Log, p.CopyGiB))
	}
}
