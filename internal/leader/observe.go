package leader

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/planner"
)

// The ledger (the replicated cluster state) keeps a history of each pair's compliance, that is, of whether a protected guest
// and its secondaries are placed as the fault-domain policy requires. This file compares that history with the current
// placement, and records the differences. The automatic mode uses the history to tell how long a violation has lasted.

const (
	// complianceInterval is the minimum time between two ledger entries with the pairs' compliance.
	complianceInterval = 5 * time.Second
	// pairsPerEntryMax is the maximum number of pairs in an entry, so that the first entries of a large cluster
	// are small enough for the log: 4,000 pairs are 250 KB.
	pairsPerEntryMax = 4000
)

// recordCompliance records in the ledger which pairs and groups have changed their compliance status.
func (d *decision) recordCompliance() {
	if d.view.Unsettled != "" || d.now.Sub(d.state.Observed) < complianceInterval && !d.state.Observed.IsZero() {
		return
	}
	d.state.Observed = d.now
	table := d.placementTable()
	d.recordCrowded(table)
	// Shut-off guests are judged as the status shows them, not as the planner sees them.
	if slices.ContainsFunc(table.Snapshot.Pairs, func(p ft.Pair) bool { return p.Off != nil }) {
		table = fdmatrix.Build(table.Snapshot.Shown())
	}
	if groups := d.groupChanges(table); len(groups) > 0 {
		defer d.propose(ledger.Entry{Kind: ledger.EntryObserved, Groups: groups})
	}
	changes, summary := complianceChanges(d.state.Ledger.Compliance, table), table.Compliance()
	changes = slices.DeleteFunc(changes, func(c ft.PairChange) bool { // in a switchover the reports disagree for a moment
		record := d.state.Ledger.FailoverRecord(c.Pair)
		return record.FailoverInProgress() && record.Failover.Switch && c.Status == ft.PairUnknown
	})
	for i := range changes {
		if c := &changes[i]; c.Status == ft.PairUnknown && d.isStoppedOnPurpose(c.Pair) {
			c.Stopped = true
			c.Reason = ""
		}
	}
	for p := range table.Rows { // A guest that is off on purpose counts neither for nor against compliance.
		if table.Rows[p].Status == ft.PairUnknown && d.isStoppedOnPurpose(table.Snapshot.Pairs[p].Name) {
			summary.Pairs--
			summary.Unknown--
		}
	}
	samples := d.state.Ledger.Compliance.Samples
	if len(changes) == 0 && len(samples) > 0 && samples[len(samples)-1].Compliance == summary {
		return
	}
	d.propose(ledger.Entry{Kind: ledger.EntryObserved, Pairs: changes, Summary: &summary})
}

// isStoppedOnPurpose reports whether an administrator has shut a guest off, and all hosts with a copy of it are alive.
func (d *decision) isStoppedOnPurpose(pair string) bool {
	record := d.state.Ledger.FailoverRecord(pair)
	instances := d.instances(pair)
	own := findInstance(instances, ft.Instance{Host: record.Host, UUID: record.UUID})
	if !own.isReported() || slices.ContainsFunc(instances, func(s reportedInstance) bool { return !s.hostIsAlive() }) {
		return false
	}
	stop := record.LastKnown.StopOf(*own.guest)
	return stop.IsOff() && stop.Intentional() && !stop.Accidental()
}

// recordCrowded updates State.CrowdedSince, which lists the pairs whose replicas could be farther apart. The ledger does not store
// it, because crowded pairs may still be compliant.
func (d *decision) recordCrowded(table *fdmatrix.Table) {
	since := map[string]time.Time{}
	for p := range table.Rows {
		if name := table.Snapshot.Pairs[p].Name; planner.Crowded(table, p) {
			since[name] = cmp.Or(d.state.CrowdedSince[name], d.now)
		}
	}
	d.state.CrowdedSince = since
}

// placementTable returns the placement table of the view, built once per Step.
func (d *decision) placementTable() *fdmatrix.Table {
	if d.table == nil {
		d.table = fdmatrix.Build(d.view.Snapshot)
	}
	return d.table
}

// complianceChanges compares the ledger's compliance history with the current pairs, both sorted by name, and returns at most pairsPerEntryMax
// differences. It gives a reason only for pairs that the history knows, because a new pair creates no event.
func complianceChanges(r ft.ComplianceHistory, table *fdmatrix.Table) []ft.PairChange {
	var out []ft.PairChange
	recorded, current := r.Pairs, table.Snapshot.Pairs
	for i, p := 0, 0; (i < len(recorded) || p < len(current)) && len(out) < pairsPerEntryMax; {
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
			out = append(out, ft.PairChange{Pair: current[p].Name, Status: table.Rows[p].Status, Primary: primaryAt(&current[p])})
			p++
		default:
			status, host := table.Rows[p].Status, primaryAt(&current[p])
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
