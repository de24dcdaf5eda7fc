package operation

import (
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// Exposure is the forecast of how rolling maintenance (ftctl maintain) affects a guest that has a single replica. A maintenance
// round takes the hosts down in batches. Before each batch, the guest's replica is moved to another host if possible. Otherwise
// the replica goes down with its host, and is resynced when the host returns.
type Exposure struct {
	Guest string
	// UnprotectedDuring lists the hosts during whose maintenance the guest is unprotected, because no other host can take its replica.
	UnprotectedDuring []ft.HostID
	CopyGiB           int64 // CopyGiB is the total data that is copied to move the replica to other hosts.
	// ResyncGiB is the total data that is resynced when the hosts in UnprotectedDuring return. It assumes the worst case, in
	// which each resync copies all of the guest's data.
	ResyncGiB int64
	// Degraded is true if the guest is short of capacity for a while, although it has a replica. See MarkDegraded.
	Degraded bool
}

// AssumedDown is the downtime per host that a forecast assumes. The real time depends on the program that the operator gives
// ftctl maintain to patch and reboot each host.
const AssumedDown = 10 * time.Minute

// Unprotected estimates how long the guest is unprotected during the whole round, not counting its resyncs. Each host counts
// with its downtime, plus the time for which the round then waits to see that the host stays healthy (HealthyFor).
func (e Exposure) Unprotected() time.Duration {
	return time.Duration(len(e.UnprotectedDuring)) * (AssumedDown + HealthyFor)
}

// LeavesNoVoterToSpare reports whether the cluster would lose its majority if one more voter failed while the hosts of the
// batch are down. It returns false for clusters with fewer than three voters.
func LeavesNoVoterToSpare(s *ft.Status, batch []ft.HostID) bool {
	if s.Failover == nil || len(s.Failover.Voters) < 3 {
		return false
	}
	all := s.Failover.Voters
	remaining := len(slices.DeleteFunc(slices.Clone(all), func(v ft.HostID) bool { return slices.Contains(batch, v) }))
	afterOneMoreFailure := remaining - 1
	return 2*afterOneMoreFailure <= len(all) // A majority is more than half of all voters.
}

// Forecast simulates a maintenance round with the hosts' current free capacity. For each batch of hosts, it switches their
// guests over, and asks the planner to move the replicas away. It returns one Exposure for each pair in singles, which lists
// the guests that have a single replica (see SingleReplicaPairs).
func Forecast(s ft.Snapshot, singles []string, batches [][]ft.HostID) ([]Exposure, error) {
	all := make([]Exposure, len(singles))
	byPair := map[string]*Exposure{}
	for i, name := range singles {
		// The pair name is a fallback. The loop below replaces it with the guest's display name (Called).
		all[i].Guest = name
		byPair[name] = &all[i]
	}
	for _, batch := range batches {
		// The pairs whose secondaries are in the batch once their primaries have been switched over.
		var affected []ft.Pair
		s = WithSetsPinned(s)
		for i := range s.Pairs {
			p := &s.Pairs[i]
			if byPair[p.Name] == nil || p.Primary == nil || len(p.Secondaries) == 0 {
				continue
			}
			byPair[p.Name].Guest = p.Called()
			if slices.Contains(batch, p.Primary.Host) {
				former := *p.Primary
				p.Primary = p.FirstSecondary()
				p.SetFirstSecondary(former)
			}
			if slices.Contains(batch, p.FirstSecondary().Host) {
				affected = append(affected, *p)
			}
		}
		if len(affected) == 0 {
			continue
		}
		plan, err := planDrain(s, batch)
		if err != nil {
			return nil, err
		}
		for _, p := range affected {
			e := byPair[p.Name]
			if slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.Pair == p.Name }) {
				e.CopyGiB += p.CopyGiB
			} else {
				e.UnprotectedDuring = append(e.UnprotectedDuring, p.FirstSecondary().Host)
				e.ResyncGiB += p.CopyGiB
			}
		}
		s = planner.Apply(s, plan)
	}
	return all, nil
}

// planDrain returns the plan that the leader would make to drain some hosts.
func planDrain(s ft.Snapshot, hosts []ft.HostID) (ft.Plan, error) {
	options := planner.Options{Approach: ft.ApproachAuto, DrainOnly: true}
	for _, h := range hosts {
		options.Drain = append(options.Drain, string(h))
	}
	return planner.Plan(s, options)
}
