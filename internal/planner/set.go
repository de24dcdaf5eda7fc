package planner

import (
	"fmt"
	"math"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// This file decides where a replica may go if its guest has several, which are then called a set. Their hosts should be as far
// apart as possible. Closeness scores how much a host shares with the hosts of the guest's other copies, and 0 is best. The
// searches move one replica per guest in each planning pass (turn). See "Sets of replicas" in DESIGN.md.

// otherCopies describes the copies of a guest that stay in place while one of its replicas is being placed: the running guest
// and its other replicas.
type otherCopies struct {
	table *fdmatrix.Table
	// the index of the guest's pair, and of the host on which it runs
	pair, primary int
	others        []int // the hosts of the other replicas
}

// copiesWithout returns the copies of pair p other than its replica on the host without.
func copiesWithout(t *fdmatrix.Table, p, without int) otherCopies {
	return otherCopies{t, p, t.Rows[p].Primary, except(t.Rows[p].Secondaries(), without)}
}

// except returns a copy of hosts without h.
func except(hosts []int, h int) []int {
	return slices.DeleteFunc(slices.Clone(hosts), func(o int) bool { return o == h })
}

// compareWithGuest compares host h with the host on which the guest runs.
func (r *otherCopies) compareWithGuest(h int) ft.Standing {
	return r.table.Compare(r.table.Rows[r.pair].Need, r.primary, h)
}

// hasReplicaOutside reports whether one of the other replicas is on a live host outside the guest's fault domain.
func (r *otherCopies) hasReplicaOutside() bool {
	return slices.ContainsFunc(r.others, func(h int) bool {
		return r.table.Snapshot.Hosts[h].State == ft.StateAlive && r.compareWithGuest(h) == ft.StandingApart
	})
}

// admits reports whether the replica may be on host h at all. The host may be in the guest's fault domain only if another
// replica is outside it. ft.Pair.Allows accepts every move to a host that admits accepts.
func (r *otherCopies) admits(h int) bool {
	if h == r.primary || slices.Contains(r.others, h) || cannotRun(r.table, r.pair, h) {
		return false
	}
	standing := r.compareWithGuest(h)
	return standing == ft.StandingApart || standing == ft.StandingTogether && r.hasReplicaOutside()
}

// exclusion returns the reason why host h cannot take the replica, ignoring capacity and rules. Unlike pairExclusion, it takes the
// guest's other replicas into account.
func (r *otherCopies) exclusion(h int) (ft.Exclusion, string) {
	e, why := pairExclusion(r.table, r.pair, h, r.primary)
	switch {
	case slices.Contains(r.others, h):
		return ft.ExcludedHere, "it has a replica here"
	case e == ft.ExcludedDomain && r.admits(h):
		return ft.ExcludedNot, ""
	}
	return e, why
}

// closeness scores how close host h is to the guest's other copies. It returns 0 if h shares a fault domain with none of them.
func (r *otherCopies) closeness(h int) int {
	need := r.table.Rows[r.pair].Need
	sum := r.table.Closeness(need, r.primary, h)
	for _, o := range r.others {
		if r.table.Snapshot.Hosts[o].State != ft.StateDead {
			sum += r.table.Closeness(need, o, h)
		}
	}
	return sum
}

// anywhere is greater than every closeness. As a limit, it allows any host.
const anywhere = math.MaxInt32

// lowestCloseness returns the lowest closeness among the open hosts that admit the replica and for which allowed returns true.
// It returns anywhere if there is no such host.
func (r *otherCopies) lowestCloseness(allowed func(h int) bool) int {
	least := anywhere
	for h := 0; h < len(r.table.Snapshot.Hosts) && least > 0; h++ {
		if r.table.Snapshot.Hosts[h].Open() && allowed(h) && r.admits(h) {
			least = min(least, r.closeness(h))
		}
	}
	return least
}

// idealCloseness returns the lowest closeness among the hosts that would be large enough for the replica if they were empty.
func (r *otherCopies) idealCloseness() int {
	s := &r.table.Snapshot
	return r.lowestCloseness(func(h int) bool { return s.Pairs[r.pair].Demand.Fits(s.Hosts[h].Capacity) })
}

// Crowded reports whether a plan would try to move the copies of a guest with several replicas farther apart. Such a guest may
// still be compliant.
func Crowded(t *fdmatrix.Table, p int) bool {
	row := t.Rows[p]
	if len(row.Others) == 0 || row.Primary < 0 {
		return false
	}
	return slices.ContainsFunc(row.Secondaries(), func(h int) bool {
		r := copiesWithout(t, p, h)
		return r.closeness(h) > 0 && r.closeness(h) > r.idealCloseness()
	})
}

// For a replica of a set, the searches see only two artificial fault domains: acceptable hosts and all others. The guest's own
// host is in hostUnfit, so "outside the primary's domain" means "acceptable".
const (
	hostUnfit = iota
	hostFit
)

// confine builds the view of fault domains for the replica of pair p that this turn may move. The acceptable hosts are those
// that are as far from the other copies as possible. If settle is true, only hosts with enough free capacity now determine how
// far that is.
func (w *world) confine(p int, settle bool, l *domainViews) {
	current := w.secondaryHost[p]
	r := copiesWithout(w.table, p, current)
	limit := r.lowestCloseness(func(h int) bool { return w.demand(p).Fits(w.snap.Hosts[h].Capacity) })
	currentCloseness := r.closeness(current)
	exposed := w.table.Rows[p].Placed == ft.PairNonCompliant
	mustLeave := exposed || w.onDisallowedHost(p)
	mayStay := !mustLeave && !w.evacuate[current]
	// A replica that may stay is not worth a shortage of the reserve.
	affordable := func(h int) bool { return !mayStay || h == current || w.reserves.fits(p, h) }
	if settle {
		limit = r.lowestCloseness(func(h int) bool { return w.fits(p, h) && w.rules.forbids(p, h) == "" && affordable(h) })
	}
	// A replica that may stay never moves closer to the other copies.
	if mayStay {
		limit = min(limit, currentCloseness)
	}
	fit := make([]byte, len(w.free))
	movesFarther := currentCloseness > limit
	for h := range fit {
		if movesFarther && !affordable(h) {
			continue
		}
		if r.closeness(h) <= limit && r.admits(h) {
			fit[h] = hostFit
		}
	}
	if !mustLeave && (w.evacuate[current] || currentCloseness <= limit) {
		fit[current] = hostFit
	}
	i, known := l.confined[string(fit)]
	if !known {
		of := make([]int, len(fit))
		for h, d := range fit {
			of[h] = int(d)
		}
		i = len(l.all)
		l.confined[string(fit)], l.all = i, append(l.all, of)
	}
	w.domainOf[p], w.viewID[p] = l.all[i], i+1
}

// describeNeighbour names the copy of the guest with which host h shares a fault domain: "in rack r1, as the guest".
func (r *otherCopies) describeNeighbour(h int) string {
	need := r.table.Rows[r.pair].Need
	for _, o := range r.others {
		if r.compareWithGuest(h) != ft.StandingTogether && r.table.Closeness(need, o, h) > 0 {
			return fmt.Sprintf("in %s, as the replica on %s", r.table.SharedDomain(need, o, h), r.table.Snapshot.Hosts[o].Name)
		}
	}
	return fmt.Sprintf("in %s, as the guest", r.table.SharedDomain(need, r.primary, h))
}

// describeCrowding says what is wrong with the host of the replica that this turn may move.
func (w *world) describeCrowding(p int) string {
	r := copiesWithout(w.table, p, w.table.Rows[p].Secondary)
	return "has a replica " + r.describeNeighbour(w.secondaryHost[p])
}

// whyNoHost says why no host takes a replica of a guest that has others. obstacle is the verdict on a host.
func (w *world) whyNoHost(p int, obstacle func(h int) (ft.Exclusion, string), capacity func(h int) ft.Resources) ft.Problem {
	nearest := nearestOf(len(w.free), w.need[p], func(h int) bool {
		e, _ := obstacle(h)
		return e == ft.ExcludedNot || e == ft.ExcludedCapacity || e == ft.ExcludedRule
	}, capacity)
	if nearest < 0 {
		return ft.Problem{Code: ft.ProblemNoFaultDomain, Reason: "no other open host can take a replica", Remedy: "open or add a host, or request fewer replicas"}
	}
	name := w.snap.Hosts[nearest].Name
	e, why := obstacle(nearest)
	if e == ft.ExcludedRule {
		return ft.Problem{Code: ft.ProblemRule, Reason: fmt.Sprintf("%s has enough capacity, but %s", name, why), Remedy: "relax the rule, or make capacity available on another host"}
	}
	if e == ft.ExcludedCapacity {
		return ft.Problem{
			Code:   ft.ProblemNoCapacity,
			Reason: fmt.Sprintf("no suitable host has enough capacity; nearest is %s (%s)", name, why),
			Remedy: fmt.Sprintf("make capacity available on %s, or add a host", name),
		}
	}
	return ft.Problem{Code: ft.ProblemNoCapacity, Reason: "no replica elsewhere can trade places with it", Remedy: fmt.Sprintf("host %s has enough capacity: use approach move or auto", name)}
}

// whyNoHost says why no host can take an additional replica of pair p.
func (c *scene) whyNoHost(p int) ft.Problem {
	constraints := c.constraints(p)
	return c.world.whyNoHost(p, func(h int) (ft.Exclusion, string) { return c.obstacle(p, h, constraints) }, func(h int) ft.Resources { return c.free[h].resources() })
}

// describeReplicaCount describes how many replicas a guest has that is to get one more: "no secondary", or "1 of 2 replicas".
func describeReplicaCount(p *ft.Pair) string {
	if len(p.FixedSecondaries()) == 0 {
		return "no " + phrase.Secondary(p.Mechanism)
	}
	return fmt.Sprintf("%d of %d replicas", len(p.FixedSecondaries()), p.Wanted())
}
