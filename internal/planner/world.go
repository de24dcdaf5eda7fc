package planner

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// world is the planner's model of the cluster: its state after all hops (planned moves) so far have finished, one after
// another. A pair is a protected guest, with a primary that runs and a secondary (replica) that plans may move. Hosts (h) and
// pairs (p) are indices into the snapshot in natural order, which also breaks ties: host-2 comes before host-10.
//
// Three checks decide whether a pair's secondary may go to a host: suits (the host is open, labelled and in another fault
// domain than the primary), fits (the host has enough free resources) and rules.forbids (the move would make a placement rule
// worse). put makes a move, and takeBack undoes it.
type world struct {
	table *fdmatrix.Table
	// the cluster before the plan
	snap          *ft.Snapshot
	secondaryHost []int          // per pair: the host of its secondary, or -1
	free          []ft.Resources // free resources of each host
	need          []ft.Resources // demand of each pair's secondary
	open          []bool         // whether each host accepts guests
	domainOf      [][]int        // per pair: the fault domain of each host, relative to the primary's host
	viewID        []int          // per pair: the ID of its entry in domainOf; see domainViews
	movable       []bool         // whether each pair's secondary may be moved at all
	frozen        []bool         // per pair: whether its replica must stay in place in this planning pass; see the type turn
	moved         []bool         // per pair: whether this plan already moves its secondary
	drainOnly     bool           // plan only for secondaries on draining hosts
	evacuate      []bool         // hosts that all secondaries must leave (optimal only)
	rules         *ruleCounts
	repairRules   bool   // whether to move secondaries to repair broken rules
	tied          []bool // per pair: whether it can only move together with others; nil until findTied has run
	hops          []hop
	reserves      *reserves   // nil unless the world is a projection; see reserve.go
	preferredHost map[int]int // per pair: the preferred host for its new secondary; see replanWithNew and setPreferredHosts
	// preferredByCaller is true if preferredHost comes from Options.Preferred, rather than from replanWithNew.
	preferredByCaller bool
	cachedFacts       *facts                     // cached result of the method facts
	infeasibilities   map[amounts]*infeasibility // by demand: proofs that it cannot move; see infeasible_scattered.go
	examined          int                        // number of placements examined, if the exact search completed; otherwise 0
	round             int                        // iterations of the approach so far

	lastMoved struct {
		hops  int
		pairs []int
	} // cache of movedByDomain, valid while the number of hops is the same
}

// hop is the planner's internal form of a move: the secondary of a pair goes from one host to another.
type hop struct {
	pair, from, to int
	round          int // the iteration that added it, from 1
	kind           ft.MoveKind
	with           int // the other pair of a swap, or -1 if there is none
	reason         reason
	// repairsReserve is true if the hop waits for all earlier hops out of its destination, because it may need their reserve.
	repairsReserve bool
}

// reason says why a guest is moved. Its fields become Reason and Brief of ft.Move.
type reason struct{ full, brief string }

// because returns a reason that begins with the name of a pair.
func because(pair, format string, args ...any) reason {
	brief := fmt.Sprintf(format, args...)
	return reason{pair + " " + brief, brief}
}

// leavesDrained is the brief reason for leaving a host that is draining.
const leavesDrained = "leaves a draining host"

func newWorld(t *fdmatrix.Table, o Options) *world {
	w := &world{
		table: t, snap: &t.Snapshot,
		secondaryHost: make([]int, len(t.Rows)),
		free:          make([]ft.Resources, len(t.Snapshot.Hosts)),
		need:          make([]ft.Resources, len(t.Rows)),
		open:          make([]bool, len(t.Snapshot.Hosts)),
		evacuate:      make([]bool, len(t.Snapshot.Hosts)),
		domainOf:      make([][]int, len(t.Rows)),
		viewID:        make([]int, len(t.Rows)),
		movable:       make([]bool, len(t.Rows)),
		frozen:        make([]bool, len(t.Rows)),
		moved:         make([]bool, len(t.Rows)),
		repairRules:   o.RepairRules,
		drainOnly:     o.DrainOnly,
		preferredHost: map[int]int{},
		reserves:      o.reserves,
	}
	for h := range w.free {
		w.free[h], w.open[h] = w.snap.Hosts[h].Free, w.snap.Hosts[h].Open()
		w.evacuate[h] = w.snap.Hosts[h].Draining && o.usesOptimal()
	}
	w.rules = newRuleCounts(t)
	views := newDomainViews(t)
	for p := range t.Rows {
		w.secondaryHost[p], w.need[p] = t.Rows[p].Secondary, w.snap.Pairs[p].Demand
	}
	w.reserves.follow(w.secondaryHost)
	for p, row := range t.Rows {
		w.domainOf[p], w.viewID[p] = views.forPair(p, row.Primary, row.Secondary)
		switch pair := &w.snap.Pairs[p]; {
		// An instance is missing, so there is nothing to move.
		case row.Primary < 0 || row.Secondary < 0:
		case o.turn != nil && o.turn.fixedHost[pair.Name] == pair.FirstSecondary().Host, len(row.Others) > 0 && (o.turn == nil || o.Protect.Only):
			w.frozen[p] = true
		case len(row.Others) > 0:
			w.confine(p, o.turn.settle, views)
		}
		w.movable[p] = !w.frozen[p] && w.mayMove(p)
	}
	for g := range w.snap.Groups { // Only groupSearch moves members of groups, because only it checks that the group stays safe.
		for i := range w.snap.Groups[g].Members {
			if p := w.pairOfSecondary(&w.snap.Groups[g].Members[i]); p >= 0 {
				w.movable[p] = false
			}
		}
	}
	return w
}

// domainViews computes and caches views. A view lists the fault domain of every host relative to one primary's host. Hosts with
// equal relevant labels share one view, and in most clusters all hosts do.
type domainViews struct {
	table *fdmatrix.Table
	byKey map[viewKey]int // index in all
	all   [][]int

	anyHostUnable bool                // whether any host cannot run some kind of pair
	able          map[ableViewKey]int // index in all
	confined      map[string]int      // index in all of the views that world.confine builds
}

// viewKey holds everything that determines a view.
type viewKey struct {
	level  ft.Level
	keys   string // the other labels that count
	labels ft.Labels
	host   int // set if the host's own labels do not determine its fault domain; else -1
}

func newDomainViews(t *fdmatrix.Table) *domainViews {
	some := slices.ContainsFunc(t.Snapshot.Hosts, func(h ft.Host) bool { return h.Unable != ft.Unable{} })
	return &domainViews{table: t, byKey: map[viewKey]int{}, anyHostUnable: some, able: map[ableViewKey]int{}, confined: map[string]int{}}
}

// relativeTo returns the fault domain of every host relative to the given host, and the ID of that view. ID 0 stands for the level's
// unmodified list.
func (l *domainViews) relativeTo(need fdmatrix.Need, host int) ([]int, int) {
	level, layer := need.Level, l.table.Layer(need.Level)
	if layer.Lacks == nil && !need.HasOtherLabels() || host < 0 {
		return layer.Of, 0
	}
	key := viewKey{level: level, keys: need.Names(), labels: l.table.Snapshot.Hosts[host].Labels.Above(level), host: -1}
	if layer.Lacks != nil && layer.Lacks[host] != ft.LevelUnset || level == ft.LevelHost {
		key.host = host
	}
	i, ok := l.byKey[key]
	if !ok {
		i = len(l.all)
		l.byKey[key], l.all = i, append(l.all, l.table.DomainsRelativeTo(need, host))
	}
	return l.all[i], i + 1
}

// host returns the index of a host, if there is one with this name.
func (w *world) host(name ft.HostID) (h int, found bool) {
	return slices.BinarySearchFunc(w.snap.Hosts, name, func(h ft.Host, name ft.HostID) int { return text.CompareNatural(h.Name, name) })
}

// pair returns the index of a pair, if there is one with this name.
func (w *world) pair(name string) (p int, found bool) {
	return slices.BinarySearchFunc(w.snap.Pairs, name, func(p ft.Pair, name string) int { return text.CompareNatural(p.Name, name) })
}

// mayMove reports whether a plan may move a pair's secondary at all.
func (w *world) mayMove(p int) bool {
	if w.whyImmovable(p) != ft.ProblemUnset || w.snap.Pairs[p].Pinned {
		return false
	}
	// A drain-only plan leaves a violation alone unless its secondary is on a draining host.
	return !w.drainOnly || !w.nonCompliant(p) || w.isPartOfDrain(p)
}

// whyImmovable returns the reason, other than a pin, why a pair's secondary cannot be live-migrated to any host. It returns
// ProblemUnset if there is none.
func (w *world) whyImmovable(p int) ft.ProblemCode {
	row := w.table.Rows[p]
	switch row.Placed {
	case ft.PairConflict:
		return ft.ProblemConflict
	case ft.PairUnprotected:
		return ft.ProblemUnprotected
	case ft.PairUnknown:
		if row.Primary < 0 || row.Secondary < 0 {
			return ft.ProblemHostDown
		}
		return ft.ProblemUnlabelled
	case ft.PairCompliant, ft.PairNonCompliant:
	}
	// If the primary's host is not responding, the secondary may be the only copy left, so it is not moved either.
	if w.snap.Hosts[row.Secondary].State != ft.StateAlive || w.snap.Hosts[row.Primary].State != ft.StateAlive {
		return ft.ProblemHostDown
	}
	if w.snap.Pairs[p].Waits != "" {
		return ft.ProblemImmovable
	}
	return ft.ProblemUnset
}

// nonCompliant reports whether a pair is non-compliant now.
func (w *world) nonCompliant(p int) bool {
	row := w.table.Rows[p]
	switch row.Placed {
	case ft.PairCompliant, ft.PairNonCompliant:
		if w.frozen[p] {
			return row.Placed == ft.PairNonCompliant
		}
		return w.inPrimaryDomain(p, w.secondaryHost[p])
	case ft.PairUnknown, ft.PairUnprotected, ft.PairConflict:
	}
	return false
}

// inPrimaryDomain reports whether a host is in the fault domain of a pair's primary.
func (w *world) inPrimaryDomain(p, host int) bool {
	at := w.domainOf[p][w.table.Rows[p].Primary]
	return at >= 0 && w.domainOf[p][host] == at
}

// suits reports whether a host is a valid place for a pair's secondary, ignoring capacity and rules: the host is open and in
// another fault domain than the primary, and therefore not the primary's host.
func (w *world) suits(p, host int) bool {
	of := w.domainOf[p]
	return of[host] >= 0 && of[host] != of[w.table.Rows[p].Primary] && w.open[host]
}

func (w *world) fits(p, host int) bool { return w.need[p].Fits(w.free[host]) }

// domain returns the fault domain of a pair's secondary at the policy's level. It returns -1 if the host has no label at that
// level.
func (w *world) domain(p int) int { return w.table.Policy().Of[w.secondaryHost[p]] }

// put moves a secondary in the model only. It records no hop.
func (w *world) put(p, to int) {
	from := w.secondaryHost[p]
	w.free[from] = w.free[from].Add(w.need[p])
	w.free[to] = w.free[to].Sub(w.need[p])
	w.rules.put(p, from, to)
	w.secondaryHost[p] = to
}

// takeBack undoes moves made with put, the last one first.
func (w *world) takeBack(moves []step) {
	for i := len(moves) - 1; i >= 0; i-- {
		w.put(int(moves[i].pair), int(moves[i].from))
	}
}

// addHop moves a secondary and records the hop in the current round. with is the other pair of a swap, or -1.
func (w *world) addHop(p, to int, kind ft.MoveKind, with int, reason reason) {
	w.hops = append(w.hops, hop{pair: p, from: w.secondaryHost[p], to: to, round: w.round, kind: kind, with: with, reason: reason})
	w.put(p, to)
	w.moved[p] = true
}

// unbalanced lists the non-compliant pairs that may be moved, by the fault domain of their secondary, then by
// name ([0048], [0051]).
func (w *world) unbalanced() [][]int {
	out := make([][]int, len(w.table.Policy().Domains))
	for p := range w.secondaryHost {
		if w.movable[p] && w.nonCompliant(p) {
			if d := w.domain(p); d >= 0 {
				out[d] = append(out[d], p)
			}
		}
	}
	return out
}
