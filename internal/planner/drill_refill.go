package planner

import (
	"slices"

	"ftagent/internal/ft"
)

// restoreProtection is the second step of a failure drill. It gives the surviving pairs (protected guests) new secondaries
// until each has the requested number or no host is found. Each round adds one secondary per pair. It writes the outcome to the
// pairs' entries, which entryOf returns, and to out. It restores the scene's free capacity before it returns.
func (d *drill) restoreProtection(pairs []int, entryOf func(p int) *DrillPair, out *DrillResult) {
	cluster, sum := d.scene, &out.Summary
	hasAllReplicas := func(p int) bool { return len(cluster.others[p]) >= cluster.world.snap.Pairs[p].Wanted() }
	var made []hop
	for todo := slices.DeleteFunc(slices.Clone(pairs), hasAllReplicas); len(todo) > 0; todo = slices.DeleteFunc(todo, hasAllReplicas) {
		d.protect(todo)
		start, ends := sum.ProtectedAgainS, d.copyEndTimes(todo)
		// Pairs that got no host in this round are not tried again.
		todo = slices.DeleteFunc(todo, func(p int) bool { return cluster.secondaryHost[p] < 0 })
		for _, p := range todo {
			entry, h := entryOf(p), cluster.secondaryHost[p]
			end := start + float64(ends[p])/1000
			if entry.NewSecondary == "" {
				entry.NewSecondary, entry.ProtectedAfterS = cluster.world.snap.Hosts[h].Name, end
			} else {
				entry.NewOthers = append(entry.NewOthers, cluster.world.snap.Hosts[h].Name)
			}
			sum.ProtectedAgainS = max(sum.ProtectedAgainS, end)
			made = append(made, hop{pair: p, to: h})
			// The new secondary joins the other replicas, so that the next round can place one more.
			cluster.secondaryHost[p], cluster.others[p] = -1, append(cluster.others[p], h)
		}
	}
	var unprotected []int
	for _, p := range pairs {
		switch {
		case len(cluster.others[p]) == 0, cluster.world.snap.Pairs[p].HasSet() && !cluster.copiesOf(p).hasReplicaOutside():
			entryOf(p).Why = d.whyUnprotected(p).Why
			unprotected = append(unprotected, p)
		case !hasAllReplicas(p):
			entryOf(p).Why = cluster.whyNoHost(p).Reason
			sum.Fewer++
		}
	}
	sum.ProtectedAgain, sum.NotProtected = len(pairs)-len(unprotected), len(unprotected)
	out.MissingOn = d.missingCapacity(unprotected)
	out.Missing = totalCapacity(out.MissingOn)
	sum.ShortOfReserve = d.countShortOfReserve(pairs)
	for _, h := range made {
		cluster.give(h.to, new(loadOf(cluster.world.need[h.pair])))
		if cluster.reserves != nil {
			cluster.reserves.remove(h.pair, h.to)
		}
	}
}

// NewHosts returns the hosts of all new secondaries.
func (l *DrillPair) NewHosts() []ft.HostID {
	if l.NewSecondary == "" {
		return nil
	}
	return append([]ft.HostID{l.NewSecondary}, l.NewOthers...)
}
