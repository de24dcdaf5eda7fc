package planner

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/reserve"
)

// ExplanationVersion is the version of Explanation that this program writes.
const ExplanationVersion = 1

// Outcome says what the plan does for a pair.
type Outcome uint8

// The outcomes.
const (
	OutcomeFine  Outcome = iota // nothing is wrong, and the pair stays
	OutcomeMoves                // the plan moves its secondary
	OutcomeStuck                // something is wrong, and the plan does not fix it
)

func (o Outcome) String() string { return [...]string{"fine", "moves", "stuck"}[o] }

// MarshalText returns the same text as String.
func (o Outcome) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// Explanation is the answer of `ftctl explain GUEST`: what is wrong with a pair,
// where its secondary could go, and what the plan for the whole cluster does with it.
type Explanation struct {
	Version   int               `json:"version"`
	Pair      string            `json:"pair"`             // the pair's name
	Level     ft.Level          `json:"level"`            // the level at which its instances must differ
	Keys      []string          `json:"keys,omitempty"`   // other labels in which the instances must also differ
	Status    ft.PairCompliance `json:"status"`           // its status now
	Reason    string            `json:"reason,omitempty"` // why it has that status
	Primary   *ft.Instance      `json:"primary"`          // the primary instance; null if no host has it
	Secondary *ft.Instance      `json:"secondary"`        // the secondary instance; null if there is none
	// The additional replicas; left out if there are none. For a guest with several replicas, `hosts` refers to the one that is
	// moved or created first.
	Others []overview.InstanceStatus `json:"others,omitempty"`
	// The fault domain of the primary's host at the pair's level. Empty if the host is unknown or has no label.
	PrimaryDomain   ft.Domain    `json:"primary_domain"`
	SecondaryDomain ft.Domain    `json:"secondary_domain"` // fault domain of the secondary's host
	Demand          ft.Resources `json:"demand"`           // what the secondary needs on its host
	// CacheMiB is the part of Demand that is a COLO secondary's copy of its guest's memory.
	CacheMiB int64 `json:"cache_mib,omitempty"`
	// `fine`: the pair stays where it is; `moves`: the plan moves its secondary; `stuck`: something is wrong, and the plan does
	// not fix it.
	Outcome Outcome `json:"outcome"`
	// What happens to the pair now, or why nothing does, in a sentence.
	Now string `json:"now"`
	// Problem is what the plan leaves unsolved for this pair. Left out if nothing is.
	Problem *ft.Problem `json:"problem,omitempty"`
	Plan    PlanRef     `json:"plan"`  // the plan for the whole cluster
	Moves   []PairMove  `json:"moves"` // the moves of its secondary, in their order
	// RankedBy says how Hosts are ranked.
	RankedBy string `json:"ranked_by"`
	// The hosts that can take the secondary, by rank, then the other hosts by name.
	Hosts []Candidate `json:"hosts"`
}

// PlanRef describes the plan that an explanation is about.
type PlanRef struct {
	ID       string      `json:"id"`               // the plan's id
	Approach ft.Approach `json:"approach"`         // the approach that found its moves
	Reason   string      `json:"reason,omitempty"` // why auto chose this approach
	Moves    int         `json:"moves"`            // number of its moves, for all pairs
}

// PairMove is a move of the pair, with the reasons for its destination and its time.
type PairMove struct {
	ft.Move
	WhyThere string `json:"why_there"` // why it goes to that host
	// The IDs of all moves that must finish before this one starts, directly or indirectly.
	Before   []int  `json:"before"`
	WaitsFor []Wait `json:"waits_for"` // the moves that this one waits for directly
}

// Wait is a move that another waits for, and why.
type Wait struct {
	ID   int    `json:"id"`   // the move's id in the plan
	Move string `json:"move"` // the move in a few words, such as `vm-1s host-b -> host-c`
	Why  string `json:"why"`  // why the move must finish first
}

// Explain explains what the plan that Plan makes with the same options does for a pair. It returns Plan's
// errors, or an error if there is no such pair.
func Explain(s ft.Snapshot, pair string, o Options) (Explanation, error) {
	plan, err := Plan(s, o)
	if err != nil {
		return Explanation{}, err
	}
	if s, err = withDrains(s, o.Drain); err != nil {
		return Explanation{}, err
	}
	s = s.Natural()
	table, reserves := searchTable(s, usingReserve)
	o.reserves = reserves
	w := newWorld(table, o)
	p, found := w.pair(pair)
	if !found {
		names := make([]string, len(s.Pairs))
		for i := range s.Pairs {
			names[i] = s.Pairs[i].Name
		}
		return Explanation{}, fmt.Errorf("no protected guest %q: %s", pair, text.Suggest(pair, names, "ftctl guests lists them"))
	}
	x := explainer{snapshot: s, table: w.table, world: w, pair: p, o: o, plan: &plan}
	if w.snap.Pairs[p].HasSet() {
		x.selectReplica()
	}
	return x.explanation(), nil
}

// explainer builds the Explanation for one pair.
type explainer struct {
	snapshot ft.Snapshot     // the cluster as it is
	table    *fdmatrix.Table // the result of searchTable for it
	world    *world          // the cluster before the plan; selectReplica may make another replica the secondary
	// the index of the pair to explain
	pair int
	o    Options
	plan *ft.Plan
}

// selectReplica selects the replica for which hosts are evaluated, if the guest has several. It takes the one that the plan moves or
// adds first. If the plan has no such move, it takes the one that most urgently should move.
func (x *explainer) selectReplica() {
	o := x.o
	o.turn = &turn{settle: true}
	host := x.table.Rows[x.pair].Secondary
	if due := o.turn.replicasToMove(x.table, x.pair, o); len(due) > 0 {
		host = due[0]
	}
	for _, m := range slices.Backward(x.plan.Moves) {
		if m.Pair != x.world.snap.Pairs[x.pair].Name {
			continue
		}
		// A move without a source adds a replica, which has no host yet.
		host = -1
		if m.From != "" {
			host, _ = x.world.host(m.From)
		}
	}
	table, reserves := searchTable(withSecondaryOn(fdmatrix.Build(x.snapshot), x.pair, host).Snapshot, usingReserve)
	o.reserves = reserves
	x.world = newWorld(table, o)
}

func (x *explainer) explanation() Explanation {
	t, row := x.table, x.table.Rows[x.pair]
	pair := &t.Snapshot.Pairs[x.pair]
	e := Explanation{
		Version: ExplanationVersion, Pair: pair.Name, Level: row.Level, Keys: row.Keys(), Status: row.Status, Reason: t.Why(x.pair),
		Primary: pair.Primary, Secondary: pair.FirstSecondary(),
		PrimaryDomain: t.Layer(row.Level).Name(row.Primary), SecondaryDomain: t.Layer(row.Level).Name(row.Secondary),
		Demand: x.world.demand(x.pair), CacheMiB: pair.CacheMiB,
		Plan:  PlanRef{ID: x.plan.ID, Approach: x.plan.Approach, Reason: x.plan.Reason, Moves: len(x.plan.Moves)},
		Moves: []PairMove{},
	}
	for i, h := range row.Others {
		e.Others = append(e.Others, overview.InstanceStatus{Instance: pair.FixedSecondaries()[i], FaultDomain: t.Layer(row.Level).Name(h)})
	}
	e.Hosts, e.RankedBy = x.candidates()
	for i := range x.plan.Unresolved {
		if x.plan.Unresolved[i].Pair == pair.Name {
			e.Problem = &x.plan.Unresolved[i]
		}
	}
	for i := range x.plan.Moves {
		if x.plan.Moves[i].Pair == pair.Name {
			e.Moves = append(e.Moves, x.explainMove(i, e.Hosts))
		}
	}
	if e.Problem == nil {
		e.Problem = x.shortageIn(Apply(x.snapshot, *x.plan))
	}
	e.Outcome, e.Now = x.outcome(&e)
	return e
}

// shortageIn returns the problem that the guest could not start after a failure of the given cluster, or nil if it could. Plans do
// not list that problem with "each-replica", or during a drain.
func (x *explainer) shortageIn(cluster ft.Snapshot) *ft.Problem {
	for _, s := range reserve.Of(cluster).Shortages() {
		if s.Pair == x.snapshot.Pairs[x.pair].Name {
			return new(shortageProblem(s))
		}
	}
	return nil
}

// outcome returns what the plan does for the pair, and a sentence that says what happens next or why nothing does.
func (x *explainer) outcome(e *Explanation) (Outcome, string) {
	switch {
	case len(e.Moves) > 0:
		return OutcomeMoves, x.describeStart(&e.Moves[0])
	case e.Problem != nil:
		return OutcomeStuck, e.Problem.Reason
	}
	if lost := x.world.table.UnreachableInstance(x.pair); lost != "" {
		return OutcomeFine, fmt.Sprintf("it is placed correctly, but %s; nothing is moved until that host responds", lost)
	}
	for _, s := range x.plan.Staying {
		if s.Pair == e.Pair {
			return OutcomeFine, fmt.Sprintf("its replica can stay; the guest is on %s, which is draining: %s", s.Host, s.Remedy)
		}
	}
	if short := x.shortageIn(x.snapshot); short != nil {
		return OutcomeFine, short.Reason + ", until the plan has moved other replicas"
	}
	if x.world.snap.Pairs[x.pair].Pinned {
		return OutcomeFine, "it is placed correctly, and it is pinned"
	}
	return OutcomeFine, "it is placed correctly, and no other guest needs its place"
}

// candidates returns the verdict on every host.
func (x *explainer) candidates() ([]Candidate, string) {
	w, p := x.world, x.pair
	price, by := x.pricing()
	verdict := func(h int) (ft.Exclusion, string) { return w.obstacle(p, h) }
	// The pair has no secondary, so the hosts are evaluated for a new one.
	if w.table.Rows[p].Secondary < 0 {
		c := newScene(w.table, w.reserves)
		constraints := c.constraints(p)
		limit := c.lowestCloseness(p, constraints)
		verdict = func(h int) (ft.Exclusion, string) {
			e, why := c.obstacle(p, h, constraints)
			if e == ft.ExcludedNot && c.copiesOf(p).closeness(h) > limit {
				return ft.ExcludedDomain, c.copiesOf(p).describeNeighbour(h)
			}
			return e, why
		}
	}
	hosts := byPrice(w.snap.Hosts, verdict, price)
	free := func(h int) ft.Resources {
		if w.reserves == nil {
			return w.free[h]
		}
		return withCompute(w.free[h], keepingReserve(&w.reserves.Hosts[h]).Max(ft.Compute{}))
	}
	return candidates(w.table, w.table.Rows[p].Need, hosts, free), by
}

// pricing returns the function by which the approach ranks hosts for this pair alone, where less is better. by describes that
// ranking for the operator.
func (x *explainer) pricing() (price func(h int) float64, by string) {
	w := x.world
	ra := func(h int) float64 { return -w.snap.Policy.Weights.RA(w.free[h]) }
	switch x.o.Approach {
	case ft.ApproachMove:
		return ra, "available resources (RA)"
	case ft.ApproachSwap:
		return ra, "available resources (RA); swap itself looks for a partner, not for free capacity"
	case ft.ApproachAuto, ft.ApproachOptimal:
	}
	if r := w.reserves; r != nil {
		fill := func(h int) float64 {
			rated := r.rate(&r.pairs[x.pair], r.source(x.pair), h)
			return rated.fill + float64(boolToInt(!rated.fits))
		}
		return fill, "how much capacity the hosts would have left after a failover"
	}
	m, need := newMeasure(w, x.goal()), amountsOf(w.need[x.pair])
	by = "how evenly the hosts would be loaded"
	if x.goal() == keepLoad {
		by = "how little the load of the hosts changes"
	}
	return func(h int) float64 {
		left := amountsOf(w.free[h])
		return m.rise(&need, &left, h)
	}, by
}

// obstacle returns the reason why a pair's secondary cannot move to a host now.
func (w *world) obstacle(p, h int) (ft.Exclusion, string) {
	row := w.table.Rows[p]
	if h == row.Secondary {
		return ft.ExcludedHere, "current location"
	}
	r := copiesWithout(w.table, p, row.Secondary)
	if e, why := r.exclusion(h); e != ft.ExcludedNot {
		return e, why
	}
	if len(row.Others) > 0 && !w.suits(p, h) {
		return ft.ExcludedDomain, r.describeNeighbour(h)
	}
	if why := describeShortage(w.need[p], w.free[h], w.snap.Hosts[h].Capacity); why != "" {
		return ft.ExcludedCapacity, why
	}
	if !w.reserves.fits(p, h) && !w.misplaced(p) { // Only a secondary that must leave its host may cause a shortage of the reserve.
		return ft.ExcludedCapacity, w.reserves.describeShortage(p, h)
	}
	if name := w.rules.forbids(p, h); name != "" {
		return ft.ExcludedRule, w.ruleText(p, h, name)
	}
	if name := w.rules.brokenRuleOn(p, h); name != "" && w.repairRules && !w.misplaced(p) {
		return ft.ExcludedRule, fmt.Sprintf("rule %s would be broken there", name)
	}
	return ft.ExcludedNot, ""
}

// ruleText says how moving the secondary of pair p to host h would break the named rule, and with which other pairs.
func (w *world) ruleText(p, h int, name string) string {
	r := w.rules.named(p, name)
	if r.missesLabel(h) {
		return fmt.Sprintf("is missing a label that rule %s needs", name)
	}
	if r.anti {
		return fmt.Sprintf("would break anti-affinity rule %s with %s", name, someOf(w.membersInDomain(p, name, r.domainOf[h])))
	}
	return fmt.Sprintf("would be separated from %s, which breaks affinity rule %s", someOf(w.membersInDomain(p, name, r.domainOf[w.secondaryHost[p]])), name)
}

// membersInDomain returns the names of the members of a rule that have an instance in a fault domain. p is one of the
// rule's members.
func (w *world) membersInDomain(p int, rule string, domain int) []string {
	counts := w.rules
	var names []string
	for _, i := range counts.rulesOf[p] {
		r := &counts.rules[i]
		if r.name != rule {
			continue
		}
		for _, q := range counts.membersOf[i] {
			in := func(h int) bool { return h >= 0 && r.domainOf[h] == domain }
			there := in(counts.secondaryHost[q]) || slices.ContainsFunc(counts.rows[q].Others, in)
			if r.includesPrimaries && in(counts.rows[q].Primary) {
				there = true
			}
			switch {
			case q != p && there:
				names = append(names, w.snap.Pairs[q].Name)
			case q == p && counts.ownPrimaryIn(r, p, domain):
				names = append(names, phrase.ByKind(w.snap.Pairs[p].Mechanism, "the guest itself", "its own primary"))
			}
		}
	}
	return names
}
