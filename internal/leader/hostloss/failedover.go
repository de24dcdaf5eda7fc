package hostloss

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

// RecordLastHeartbeats records when a replica last received a heartbeat from each host that has not reported since, because a
// replica forgets this when it takes over. The heartbeat dates the start of an outage better than the host's last report, which
// can be a whole cluster.interval older.
func (p *Prober) RecordLastHeartbeats() {
	heartbeats := map[ft.HostID]time.Time{}
	keep := func(host ft.HostID, seen time.Time) {
		if p.View.Host(host) != nil && seen.After(LastReportOf(p.Cluster, host)) {
			heartbeats[host] = leader.LaterOf(heartbeats[host], seen)
		}
	}
	for host, heartbeat := range p.State.LastHeartbeats {
		keep(host, heartbeat)
	}
	for i := range p.View.Protected {
		a := p.Assess(p.View.Protected[i].Pair)
		if !a.TargetIsRequired() || a.Record().FailoverInProgress() {
			continue
		}
		// DisconnectedFor is how long the replica had been without a heartbeat when its host reported, which was Age ago.
		if health := a.Target().Health(); health.DisconnectedFor > 0 && !health.NoHeartbeatSeen {
			keep(a.PrimaryHost(), p.Now.Add(-a.Target().Host.Age-health.DisconnectedFor))
		}
	}
	p.State.LastHeartbeats = heartbeats
}

// LastReportOf returns when a host last reported to this leader, or the zero time if it never has.
func LastReportOf(c *assess.Cluster, host ft.HostID) time.Time {
	if view := c.View.Host(host); view != nil && view.ReportVersion != (ft.ReportVersion{}) {
		return c.Now.Add(-view.Age)
	}
	return time.Time{}
}
