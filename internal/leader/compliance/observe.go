package compliance

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
	"ftagent/internal/planner"
)

// The ledger (the replicated cluster state) keeps a history of each pair's compliance, that is, of whether a protected guest
// and its secondaries are placed as the fault-domain policy requires. This file compares that history with the current
// placement, and records the differences. The automatic mode uses the history to tell how long a violation has lasted.

// Record records in the ledger which pairs and groups have changed their compliance status.
func Record(r *round.Round) {
	if !r.View.Unsettled.IsZero() || r.Now.Sub(r.State.Observed) < leader.ComplianceInterval && !r.State.Observed.IsZero() {
		return
	}
	r.State.Observed = r.Now
	table := r.PlacementTable()
	recordCrowded(r, table)
	// Shut-off guests are judged as the status shows them, not as the planner sees them.
	if slices.ContainsFunc(table.Snapshot.Pairs, func(p ft.Pair) bool { return p.Off != nil }) {
		table = fdmatrix.Build(table.Snapshot.Shown())
	}
	if groups := groupChanges(r.Cluster, table); len(groups) > 0 {
		defer r.Propose(ledger.Entry{Kind: ledger.EntryObserved, Groups: groups})
	}
	changes, summary := complianceChanges(r.State.Ledger.Compliance, table), table.Compliance()
	changes = slices.DeleteFunc(changes, func(c ft.PairChange) bool { // in a switchover the reports disagree for a moment
		record := r.State.Ledger.FailoverRecord(c.Pair)
		return record.FailoverInProgress() && record.Failover.Switch && c.Status == ft.PairUnknown
	})
	for i := range changes {
		if c := &changes[i]; c.Status == ft.PairUnknown && isStoppedOnPurpose(r.Cluster, c.Pair) {
			c.Stopped = true
			c.Reason = ""
		}
	}
	for p := range table.Rows { // A guest that is off on purpose counts neither for nor against compliance.
		if table.Rows[p].Status == ft.PairUnknown && isStoppedOnPurpose(r.Cluster, table.Snapshot.Pairs[p].Name) {
			summary.Pairs--
			summary.Unknown--
		}
	}
	samples := r.State.Ledger.Compliance.Samples
	if len(changes) == 0 && len(samples) > 0 && samples[len(samples)-1].Compliance == summary {
		return
	}
	r.Propose(ledger.Entry{Kind: ledger.EntryObserved, Pairs: changes, Summary: &summary})
}

// isStoppedOnPurpose reports whether an administrator has shut a guest off, and all hosts with a copy of it are alive.
func isStoppedOnPurpose(c *assess.Cluster, pair string) bool {
	record := c.State.Ledger.FailoverRecord(pair)
	instances := c.Instances(pair)
	own := reported.Find(instances, ft.Instance{Host: record.Host, UUID: record.UUID})
	if !own.IsReported() || slices.ContainsFunc(instances, func(s reported.Instance) bool { return !s.HostIsAlive() }) {
		return false
	}
	stop := record.LastKnown.StopOf(*own.Guest)
	return stop.IsOff() && stop.Intentional() && !stop.Accidental()
}

// recordCrowded updates State.CrowdedSince, which lists the pairs whose replicas could be farther apart. The ledger does not store
// it, because crowded pairs may still be compliant.
func recordCrowded(r *round.Round, table *fdmatrix.Table) {
	since := map[string]time.Time{}
	for p := range table.Rows {
		if name := table.Snapshot.Pairs[p].Name; planner.Crowded(table, p) {
			since[name] = cmp.Or(r.State.CrowdedSince[name], r.Now)
		}
	}
	r.State.CrowdedSince = since
}

// complianceChanges compares the ledger's compliance history with the current pairs, both sorted by name, and returns at most PairsPerEntryMax
// differences. It gives a reason only for pairs that the history knows, because a new pair creates no event.
func complianceChanges(r ft.ComplianceHistory, table *fdmatrix.Table) []ft.PairChange {
	var out []ft.PairChange
	recorded, current := r.Pairs, table.Snapshot.Pairs
	for i, p := 0, 0; (i < len(recorded) || p < len(current)) && len(out) < leader.PairsPerEntryMax; {
		var side int // negative: the pair is only in the history; positive: it is new; zero: it is in both
		switch {
		case i == len(recorded):
			side = 1
		case p == len(current):
			side = -1
		default:
			side = cmp.Compare(recorded[i].Pair, current[p].Name)
		}
		switch {
		case side < 0:
			out = append(out, ft.PairChange{Pair: recorded[i].Pair, Gone: true})
			i++
		case side > 0:
			out = append(out, ft.PairChange{Pair: current[p].Name, Status: table.Rows[p].Status, Primary: reported.PrimaryAt(&current[p])})
			p++
		default:
			status, host := table.Rows[p].Status, reported.PrimaryAt(&current[p])
			if recorded[i].Status != status || host != "" && host != recorded[i].Primary {
				c := ft.PairChange{Pair: current[p].Name, Status: status}
				if recorded[i].Status != status {
					c.Reason, c.Mirrored = table.Why(p), current[p].Mechanism.Has(ft.DiskReplica)
				}
				if called := current[p].Called(); called != c.Pair {
					c.Called = called
				}
				if host != recorded[i].Primary {
					c.Primary = host
				}
				out = append(out, c)
			}
			i++
			p++
		}
	}
	return out
}

// groupChanges lists the groups whose compliance differs from what the ledger (the cluster state) has recorded. The ledger uses
// the same types for groups as for pairs, so Pair holds a group's name.
func groupChanges(c *assess.Cluster, table *fdmatrix.Table) (out []ft.PairChange) {
	known := map[string]ft.PairCompliance{}
	for _, x := range c.State.Ledger.Compliance.Groups {
		known[x.Pair] = x.Status
	}
	for g := range table.Snapshot.Groups {
		current := c.GroupJudge().Judge(&table.Snapshot.Groups[g])
		if recorded, ok := known[current.Name]; !ok || recorded != current.Status {
			out = append(out, ft.PairChange{Pair: current.Name, Status: current.Status, Reason: current.Reason})
		}
		delete(known, current.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(known)) {
		out = append(out, ft.PairChange{Pair: name, Gone: true})
	}
	return out
}
