package leader

import (
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// A host whose agent this version does not support keeps its guests and replicas. It gets no new replica, and its guests are not
// moved, because it could misunderstand the orders.

// UnsupportedAlarms returns an alarm for each reporting host whose agent this version does not support.
func UnsupportedAlarms(v *ft.View) (alarms []ft.Alarm) {
	for i := range v.Hosts {
		if h := &v.Hosts[i]; h.Unsupported && h.State != ft.StateDead {
			fault := wire.Unsupported(h.Host)
			alarms = append(alarms, ft.Alarm{Code: ft.AlarmVersion, Host: h.Host, Text: fault.Text + "; upgrade it"})
		}
	}
	return alarms
}

// recordRelay records which failover rules apply to a mirrored guest, and what it is waiting for before its replica can be
// created or moved.
func (c *pairMaker) recordRelay(p *ft.Pair, view *ft.PairView, primary *reportedInstance) {
	if primary == nil || !primary.has(ft.DiskReplica) {
		return
	}
	protection := &view.Protection
	metadata := primary.metadata()
	host := primary.host.Host
	protection.Required = metadata.ReplicaRequired
	protection.RequireWatchdog = metadata.RequireWatchdog
	view.OnSharedStorage = onSharedStorage(primary.guest)
	if primary.host.Unsupported {
		p.Waits = fmt.Sprintf("it is waiting until ftagent is upgraded on %s", host)
	}
}

// CheckUpgraded returns a refusal if an agent must be upgraded before the pair can get a replica on the host
// to, or be switched over to it. Otherwise it returns nil.
func CheckUpgraded(v *ft.View, p *ft.Pair, to ft.HostID) *ft.Refusal {
	if p.Waits != "" {
		return &ft.Refusal{Code: ft.RefusedVersion, Detail: fmt.Sprintf("%s cannot be moved, resynced or switched over now: %s", p.Name, p.Waits)}
	}
	if h := v.Host(to); h != nil {
		return ft.Unable{Unsupported: h.Unsupported}.Refusal(to, p.Mechanism)
	}
	return nil
}
