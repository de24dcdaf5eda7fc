package fdmatrix

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Table is the evaluation of a cluster snapshot. It has one row for each pair (a protected guest with its primary and its
// secondary), plus the fault domains of the hosts and the broken placement rules. The patent application calls it the
// distribution list ([0047], [0095]). It must not be modified after Build returns.
type Table struct {
	// Snapshot is the input of Build. Hosts and pairs are identified by their index in it.
	Snapshot  ft.Snapshot
	Rows      []Row             // in the order of Snapshot.Pairs
	hostIndex map[ft.HostID]int // the index of each host in the snapshot
	layers    [ft.LevelDatacenter + 1]Layer
	columns   columns // of the matrix at the policy's level
	// the hosts, grouped by each label in the policy that is not a level
	keys     []Key
	breaches map[int]breach   // by pair
	keyCache map[string][]Key // cache of keysFor, by label names; nil once the table is built
}

// Row is the placement and status of a pair.
type Row struct {
	Primary   int   // host index, or -1 if it was not seen on any host
	Secondary int   // host index, or -1 if there is none
	Others    []int // the hosts of further replicas
	Need            // the level and labels in which the instances must differ
	// Placed is the status based only on where the instances are. A plan can change it.
	Placed ft.PairCompliance
	// Status is the final status. A pair is compliant only if its instances run on hosts that are not dead, in different fault
	// domains, on allowed hosts, and no placement rule is broken.
	Status ft.PairCompliance
	Lost   overview.Lost // which instances are on dead hosts
}

// Build builds the table for a valid snapshot. An instance on a host that is not in the snapshot counts as missing. The results
// for a host or pair do not depend on the order of hosts and pairs.
func Build(s ft.Snapshot) *Table {
	t := &Table{Snapshot: s}
	for _, level := range ft.Levels() {
		t.layers[level] = newLayer(t.Snapshot.Hosts, level)
	}
	t.columns = newColumns(t.Policy().Domains)
	for _, name := range s.Policy.Keys {
		t.keys = append(t.keys, NewKey(t.Snapshot.Hosts, name))
	}
	t.keyCache = map[string][]Key{}
	t.hostIndex = make(map[ft.HostID]int, len(s.Hosts))
	for h := range t.Snapshot.Hosts {
		t.hostIndex[t.Snapshot.Hosts[h].Name] = h
	}
	t.Rows = make([]Row, len(s.Pairs))
	for p := range t.Rows {
		pair := &t.Snapshot.Pairs[p]
		row := Row{Primary: t.hostOf(pair.Primary), Secondary: t.hostOf(pair.FirstSecondary()), Need: t.needOf(pair)}
		for _, fixed := range pair.FixedSecondaries() {
			if h := t.hostOf(&fixed); h >= 0 {
				row.Others = append(row.Others, h)
			}
		}
		best := t.withBestReplica(row)
		row.Placed, row.Lost = t.placementStatus(pair, best), t.lostInstances(best, pair.Unseen != "")
		t.Rows[p] = row
	}
	t.keyCache = nil
	t.breaches = t.findBreaches()
	for p := range t.Rows {
		t.Rows[p].Status = t.status(p)
	}
	return t
}

// hostOf returns the index of an instance's host. It returns -1 if the instance is nil, or if its host is not in the snapshot.
func (t *Table) hostOf(instance *ft.Instance) int {
	if instance != nil {
		if h, ok := t.hostIndex[instance.Host]; ok {
			return h
		}
	}
	return -1
}

// placementStatus computes Row.Placed.
func (t *Table) placementStatus(pair *ft.Pair, row Row) ft.PairCompliance {
	switch {
	case pair.Conflict != "":
		return ft.PairConflict
	case row.Secondary < 0 && pair.Unseen == "":
		return ft.PairUnprotected
	case row.Secondary < 0 || row.Primary < 0:
		return ft.PairUnknown
	}
	switch t.Compare(row.Need, row.Primary, row.Secondary) {
	case ft.StandingApart:
		return ft.PairCompliant
	case ft.StandingTogether:
		return ft.PairNonCompliant // on the diagonal of the matrix, at the pair's level ([0050])
	case ft.StandingUnknown:
	}
	return ft.PairUnknown
}

// lostInstances returns which instances are on dead hosts. They may still be running, because a dead host cannot be distinguished from a
// partitioned one. A pair counts as lost if no host reports it but an unreachable host may have it (unseen).
func (t *Table) lostInstances(row Row, unseen bool) overview.Lost {
	dead := func(h int) bool { return h >= 0 && t.Snapshot.Hosts[h].State == ft.StateDead }
	switch primary, secondary := dead(row.Primary), dead(row.Secondary); {
	case row.Primary < 0 && row.Secondary < 0 && unseen:
		return overview.LostBoth
	case primary && (secondary || row.Secondary < 0), secondary && row.Primary < 0:
		return overview.LostBoth
	case primary:
		return overview.LostPrimary
	case secondary:
		return overview.LostSecondary
	}
	return overview.LostNothing
}

// status computes Row.Status from the pair's placement, its dead hosts and the placement rules.
func (t *Table) status(p int) ft.PairCompliance {
	switch row := t.Rows[p]; {
	// A conflict takes precedence over everything else.
	case row.Placed == ft.PairConflict:
	case row.Lost != overview.LostNothing:
		return ft.PairUnknown
	case row.Placed == ft.PairCompliant && t.hasDisallowedCopy(p):
		return ft.PairNonCompliant
	case row.Placed == ft.PairCompliant && t.breaches[p].uncheckable():
		return ft.PairUnknown
	case row.Placed == ft.PairCompliant && t.breaches[p].rule != "":
		return ft.PairNonCompliant
	}
	return t.Rows[p].Placed
}

// Layer returns the fault domains at a level.
func (t *Table) Layer(level ft.Level) *Layer { return &t.layers[level] }

// Policy returns the fault domains at the policy's level, which are the rows and columns of the
// matrix.
func (t *Table) Policy() *Layer { return t.Layer(t.Snapshot.Policy.Separation) }

// Compliance counts the pairs by status. A conflict counts as unknown.
func (t *Table) Compliance() ft.Compliance {
	c := ft.Compliance{Pairs: len(t.Rows)}
	for _, row := range t.Rows {
		switch row.Status {
		case ft.PairCompliant:
			c.Compliant++
		case ft.PairNonCompliant:
			c.NonCompliant++
		case ft.PairUnprotected:
			c.Unprotected++
		case ft.PairUnknown, ft.PairConflict:
			c.Unknown++
		}
	}
	return c
}

// Losses counts the dead hosts, and the pairs that have lost one or both instances with them.
func (t *Table) Losses() overview.Losses {
	var l overview.Losses
	for h := range t.Snapshot.Hosts {
		if t.Snapshot.Hosts[h].State == ft.StateDead {
			l.DeadHosts++
		}
	}
	for _, row := range t.Rows {
		switch row.Lost {
		case overview.LostPrimary, overview.LostSecondary:
			l.OneInstance++
		case overview.LostBoth:
			l.Whole++
		case overview.LostNothing:
		}
	}
	return l
}
