package planner

import (
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// scene is a model of the cluster in which pairs (protected guests) get new secondaries (replicas), either now or after a
// simulated failure. Unlike world, the model for moving existing secondaries, it can handle pairs without a secondary, and
// promoted secondaries. p and q are indices of pairs, and h is that of a host.
type scene struct {
	*ranking                   // of the hosts, including the new secondaries so far
	table                      *fdmatrix.Table
	world                      *world    // the initial state; never changed
	primaryHost, secondaryHost []int     // per pair: the hosts of its primary and its secondary, or -1
	others                     [][]int   // the hosts of each pair's further replicas
	down                       []bool    // per host: whether it is dead, or has failed in the drill
	partners                   partners  // nil if new replicas are not spread over partners
	reserves                   *reserves // nil unless the table is a projection; see reserve.go
	*domainViews                         // relative to each primary's current host
}

// newScene returns the scene for a result of searchTable.
func newScene(t *fdmatrix.Table, r *reserves) *scene {
	w := newWorld(t, Options{})
	w.reserves = r
	c := &scene{table: t, world: w, reserves: r, primaryHost: make([]int, len(t.Rows)), secondaryHost: make([]int, len(t.Rows)), down: make([]bool, len(w.free)), domainViews: newDomainViews(t)}
	c.others = make([][]int, len(t.Rows))
	for p, row := range t.Rows {
		c.primaryHost[p] = row.Primary
		c.secondaryHost[p] = row.Secondary
		c.others[p] = row.Others
	}
	left := make([]amounts, len(w.free))
	for h := range left {
		left[h] = amountsOf(w.free[h])
		c.down[h] = t.Snapshot.Hosts[h].State == ft.StateDead
	}
	c.ranking = newRanking(newMeasure(w, levelLoad), left, w.open)
	return c
}

// assign puts a pair's secondary on a host; unassign removes it.
func (c *scene) assign(p, h int) {
	x := loadOf(c.world.need[p])
	c.take(h, &x)
	c.secondaryHost[p] = h
	c.countPartner(p, h, 1)
}

func (c *scene) unassign(p int) {
	x := loadOf(c.world.need[p])
	c.give(c.secondaryHost[p], &x)
	c.countPartner(p, c.secondaryHost[p], -1)
	c.secondaryHost[p] = -1
}

// copiesOf returns the copies of pair p other than the secondary that is being placed.
func (c *scene) copiesOf(p int) *otherCopies {
	return &otherCopies{c.table, p, c.primaryHost[p], c.others[p]}
}

// suits reports whether host h is open, and whether a secondary there would leave pair p with a replica outside its primary's
// fault domain.
func (c *scene) suits(p, h int) bool {
	if c.down[h] || !c.world.open[h] || c.primaryHost[p] < 0 {
		return false
	}
	if len(c.others[p]) > 0 {
		return c.copiesOf(p).admits(h)
	}
	of, _ := c.forPair(p, c.primaryHost[p], -1)
	return of[h] >= 0 && of[c.primaryHost[p]] >= 0 && of[h] != of[c.primaryHost[p]]
}

// obstacle returns the reason why a host cannot take a new secondary of a pair.
func (c *scene) obstacle(p, h int, constraints []constraint) (ft.Exclusion, string) {
	if c.down[h] && c.table.Snapshot.Hosts[h].State == ft.StateAlive {
		// The host has failed only in the drill.
		return ft.ExcludedDown, "lost"
	}
	if e, why := c.copiesOf(p).exclusion(h); e != ft.ExcludedNot {
		return e, why
	}
	return c.shortage(p, h, constraints)
}

// shortage returns the reason why a host cannot take a new secondary, considering only capacity and placement rules.
func (c *scene) shortage(p, h int, constraints []constraint) (ft.Exclusion, string) {
	if why := describeShortage(c.world.need[p], c.free[h].resources(), c.table.Snapshot.Hosts[h].Capacity); why != "" {
		return ft.ExcludedCapacity, why
	}
	if c.reserves.mustFit(p) && !c.reserves.fits(p, h) {
		return ft.ExcludedCapacity, c.reserves.describeShortage(p, h)
	}
	for i := range constraints {
		if constraints[i].forbids(h) {
			return ft.ExcludedRule, constraints[i].why(h)
		}
	}
	return ft.ExcludedNot, ""
}

// constraint is the constraint that a placement rule puts on a new secondary, given where the instances of the other members
// are now.
type constraint struct {
	rule           *rule
	members        map[int][]string // per fault domain of the rule's level: the other members in it
	requiredDomain int              // for affinity: the required domain, or -1 if any will do
}

// constraints returns the requirements of a pair's rules.
func (c *scene) constraints(p int) []constraint {
	counts := c.world.rules
	out := make([]constraint, 0, len(counts.rulesOf[p]))
	for _, i := range counts.rulesOf[p] {
		r := &counts.rules[i]
		x := constraint{rule: r, members: map[int][]string{}, requiredDomain: -1}
		count := map[int]int{}
		for _, q := range counts.membersOf[i] {
			var instances []int
			if q != p {
				instances = append(append(instances, c.secondaryHost[q]), c.others[q]...)
			}
			primaryCounts := c.primaryHost[q] != c.secondaryHost[q]
			if q == p {
				primaryCounts = counts.ownPrimaryCounts(r, p)
			}
			if r.includesPrimaries && primaryCounts {
				instances = append(instances, c.primaryHost[q])
			}
			for _, h := range instances {
				if h < 0 {
					continue
				}
				d := r.domainOf[h]
				x.members[d] = append(x.members[d], c.table.Snapshot.Pairs[q].Name)
				count[d]++
				winsTie := count[d] == count[x.requiredDomain] && d < x.requiredDomain
				fullest := x.requiredDomain < 0 || count[d] > count[x.requiredDomain] || winsTie
				if !r.anti && fullest {
					x.requiredDomain = d
				}
			}
		}
		out = append(out, x)
	}
	return out
}

// forbids reports whether a secondary on a host would break the rule.
func (x *constraint) forbids(h int) bool {
	d := x.rule.domainOf[h]
	if x.rule.missesLabel(h) {
		return true
	}
	if x.rule.anti {
		return len(x.members[d]) > 0
	}
	return x.requiredDomain >= 0 && d != x.requiredDomain
}

// why says how a secondary on a host would break the rule.
func (x *constraint) why(h int) string {
	if x.rule.missesLabel(h) {
		return fmt.Sprintf("is missing a label that rule %s needs", x.rule.name)
	}
	if x.rule.anti {
		return fmt.Sprintf("would break anti-affinity rule %s with %s", x.rule.name, someOf(x.members[x.rule.domainOf[h]]))
	}
	return fmt.Sprintf("would break affinity rule %s: %s elsewhere", x.rule.name, areOf(x.members[x.requiredDomain]))
}

// someOf lists the first few names, sorted and without duplicates: "vm-2, vm-3 and 4 more".
func someOf(names []string) string {
	const most = 3
	names = slices.Compact(slices.SortedFunc(slices.Values(names), text.CompareNatural))
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most-1], ", "), len(names)-most+1)
	}
	return strings.Join(names, ", ")
}

// areOf lists names with the matching verb: "vm-1 is", or "vm-1, vm-2 are".
func areOf(names []string) string {
	if slices.Max(names) == slices.Min(names) {
		return names[0] + " is"
	}
	return someOf(names) + " are"
}
