package status

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
)

// Shown returns the view, the leader's picture of the cluster, as operators see it. It omits dead hosts that an operator has
// removed with ftctl forget and that nothing depends on any more. Never base a decision on the result, because failovers need
// the last reports of those hosts.
func Shown(now time.Time, s leader.State, v ft.View) ft.View {
	v = assess.JoinSwaps(now, s, v)
	retired := retiredHosts((&assess.Cluster{Now: now, State: s, View: &v}))
	if len(retired) == 0 {
		return v
	}
	v.Hosts = slices.DeleteFunc(slices.Clone(v.Hosts), func(h ft.HostView) bool { return retired[h.Host] })
	v.Snapshot.Hosts = slices.DeleteFunc(slices.Clone(v.Snapshot.Hosts), func(h ft.Host) bool { return retired[h.Name] })
	v.Alarms = slices.DeleteFunc(slices.Clone(v.Alarms), func(a ft.Alarm) bool { return retired[a.Host] })
	return v
}

// retiredHosts returns the forgotten hosts of the view that have no vote, and on which no guest relies.
func retiredHosts(c *assess.Cluster) map[ft.HostID]bool {
	retired := map[ft.HostID]bool{}
	for _, h := range c.View.Hosts {
		if h.State == ft.StateDead && c.IsForgotten(h.Host) && !h.Votes {
			// Guests that a partial view does not have may rely on the host.
			retired[h.Host] = c.View.Whole == nil || c.View.Whole.View.Host(h.Host) == nil
		}
	}
	if len(retired) == 0 {
		return nil
	}
	for i := range c.View.Snapshot.Pairs {
		for _, h := range hostsOfPair(c, &c.View.Snapshot.Pairs[i]) {
			delete(retired, h)
		}
	}
	for _, g := range c.View.Snapshot.Groups {
		for _, m := range g.Members {
			delete(retired, m.Host)
		}
	}
	return retired
}

// hostsOfPair returns the hosts on which the reports or the ledger place a guest and its current replicas.
func hostsOfPair(cl *assess.Cluster, p *ft.Pair) []ft.HostID {
	record := cl.Record(p.Name)
	hosts := []ft.HostID{record.Ownership.PrimaryHost, cl.Assess(p.Name).PrimaryHost()}
	for _, c := range record.Ownership.Copies {
		if c.IsCurrent() {
			hosts = append(hosts, c.Host)
		}
	}
	if record.FailoverInProgress() {
		hosts = append(hosts, record.Failover.From, record.Failover.To)
	}
	for _, instance := range []*ft.Instance{p.Primary, p.Off} {
		if instance != nil {
			hosts = append(hosts, instance.Host)
		}
	}
	for _, h := range p.Secondaries {
		hosts = append(hosts, h.Host)
	}
	return hosts
}
