package planner_test

import (
	"encoding/json"
	"math/rand/v2"
	"slices"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/planner"

	"github.com/google/go-cmp/cmp"
)

// failer is the part of testing.T and rapid.T that checkPlan needs.
type failer interface {
	Helper()
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// checked is a plan with its snapshot, indexed by name.
type checked struct {
	s     ft.Snapshot
	plan  ft.Plan
	hosts map[ft.HostID]*ft.Host
	pairs map[string]*ft.Pair
	prior []map[int]bool // per move: the moves that have ended when it starts, in any order
}

// checkPlan checks a plan against the documented rules (docs/formats.md), without using code of the planner.
func checkPlan(t failer, s ft.Snapshot, o planner.Options, plan ft.Plan) {
	t.Helper()
	given := s
	s.Hosts = slices.Clone(s.Hosts)
	for _, selector := range o.Drain {
		hosts, err := planner.Select(s, selector)
		if err != nil {
			t.Fatalf("%v", err)
		}
		for _, h := range hosts {
			s.Hosts[h].Draining = true
		}
	}
	c := checked{s: s, plan: plan, hosts: map[ft.HostID]*ft.Host{}, pairs: map[string]*ft.Pair{}}
	for i := range s.Hosts {
		c.hosts[s.Hosts[i].Name] = &s.Hosts[i]
	}
	for i := range s.Pairs {
		c.pairs[s.Pairs[i].Name] = &s.Pairs[i]
	}
	c.moves(t)
	c.capacity(t)
	c.waves(t)
	c.rules(t)
	c.end(t, o)
	again, err := planner.Plan(planner.Apply(given, plan), o)
	if err != nil {
		t.Fatalf("plan of the result: %v", err)
	}
	if len(again.Moves) > 0 {
		t.Errorf("the plan of the result is not empty: %+v after %+v", again.Moves, plan.Moves)
	}
}

func (c *checked) moves(t failer) {
	at, last := map[string]ft.HostID{}, map[string]int{}
	for i, m := range c.plan.Moves {
		p := c.pairs[m.Pair]
		if m.Kind == ft.KindProtect {
			c.newSecondary(t, i, m)
			continue
		}
		if m.ID != i+1 || p == nil || len(p.Secondaries) == 0 || p.Primary == nil || c.hosts[m.To] == nil || m.Domain != p.FirstSecondary().Domain {
			t.Fatalf("move %d: %+v makes no sense", i, m)
		}
		if at[m.Pair] == "" {
			at[m.Pair] = p.FirstSecondary().Host
		}
		level, to, primary := p.Level(c.s.Policy), c.hosts[m.To], c.hosts[p.Primary.Host]
		switch {
		case at[m.Pair] != m.From || m.From == m.To:
			t.Errorf("move %v: the secondary is on %s", m, at[m.Pair])
		case p.Pinned || p.Conflict != "":
			t.Errorf("move %v: pinned or in conflict", m)
		case !to.Open() || !sure(to, primary, level):
			t.Errorf("move %v: %s is not a destination", m, m.To)
		case m.To == p.Primary.Host || !c.separate(p, to) && (m.Kind != ft.KindRelay || c.separate(p, c.hosts[m.From])):
			t.Errorf("move %v: it would share %s with its primary", m, to.Domain(level))
		case c.hosts[m.From].State != ft.StateAlive || primary.State != ft.StateAlive:
			t.Errorf("move %v: a host of it does not answer", m)
		}
		wait := m.After
		if j, twice := last[m.Pair]; twice {
			if c.plan.Moves[j].Kind != ft.KindRelay {
				t.Errorf("move %v: the one before it is not a relay", m)
			}
			wait = append(slices.Clone(wait), j+1)
		}
		c.waits(t, m, wait)
		at[m.Pair], last[m.Pair] = m.To, i
	}
}

// separate reports whether a host is known to be apart from that of a pair's primary, in all that the pair asks for.
// A host with two values of a label is lost only with both.
func (c *checked) separate(p *ft.Pair, h *ft.Host) bool {
	primary := c.hosts[p.Primary.Host]
	level, keys := asked(c.s, p.SeparateBy, p.Level(c.s.Policy))
	yes, known := apartOnTheLadder(h, primary, level)
	return yes && known && !slices.ContainsFunc(keys, func(key string) bool {
		v := h.Labels.More.Values(key)
		return len(v) == 1 && slices.Equal(v, primary.Labels.More.Values(key))
	})
}

// separate reports whether two hosts are known to be in different fault domains.
func separate(a, b *ft.Host, level ft.Level) bool {
	yes, known := apart(a, b, level)
	return yes && known
}
func sure(a, b *ft.Host, level ft.Level) bool { _, known := apart(a, b, level); return known }

// waits records the moves that have ended when m starts.
func (c *checked) waits(t failer, m ft.Move, wait []int) {
	prior := map[int]bool{}
	for _, id := range wait {
		if id < 1 || id >= m.ID {
			t.Fatalf("move %v: after %v", m, m.After)
		}
		prior[id-1] = true
		for k := range c.prior[id-1] {
			prior[k] = true
		}
	}
	c.prior = append(c.prior, prior)
}

// newSecondary checks a move that creates the secondary of a COLO pair.
func (c *checked) newSecondary(t failer, i int, m ft.Move) {
	p, to := c.pairs[m.Pair], c.hosts[m.To]
	if m.ID != i+1 || p == nil || p.Primary == nil || len(p.Secondaries) > 0 || p.Mechanism != ft.MechanismCOLO || p.Conflict != "" || to == nil ||
		m.From != "" || m.Domain != p.Primary.Domain {
		t.Fatalf("move %d: %+v makes no sense", i, m)
	}
	level, primary := p.Level(c.s.Policy), c.hosts[p.Primary.Host]
	if !to.Open() || m.To == p.Primary.Host || !separate(to, primary, level) || primary.State != ft.StateAlive {
		t.Errorf("move %v: %s is no place for it", m, m.To)
	}
	c.waits(t, m, m.After)
}

// capacity tries, for each host, every set of moves into it that can have started, while only the moves out
// of it that the set had to wait for have ended.
func (c *checked) capacity(t failer) {
	for name, host := range c.hosts {
		var in []int
		for i, m := range c.plan.Moves {
			if m.To == name {
				in = append(in, i)
			}
		}
		if len(in) > 14 {
			t.Fatalf("%d moves into %s: too many to try", len(in), name)
		}
		for set := range 1 << len(in) {
			capacity, ended := host.Free, map[int]bool{}
			for n, i := range in {
				if set&(1<<n) != 0 {
					capacity = capacity.Sub(c.pairs[c.plan.Moves[i].Pair].Demand)
					for k := range c.prior[i] {
						ended[k] = true
					}
				}
			}
			for k := range ended {
				if c.plan.Moves[k].From == name {
					capacity = capacity.Add(c.pairs[c.plan.Moves[k].Pair].Demand)
				}
			}
			if !(ft.Resources{}).Fits(capacity) {
				t.Errorf("%s is over its capacity by %+v when set %b of %v has started", name, capacity, set, in)
				return
			}
		}
	}
}

func (c *checked) waves(t failer) {
	level, limits := c.s.Policy.Separation, c.s.Policy.Limits
	count := map[string]int{}
	for i, m := range c.plan.Moves {
		for k := range c.prior[i] {
			if c.plan.Moves[k].Wave >= m.Wave {
				t.Errorf("move %d in wave %d must wait for move %d in wave %d", m.ID, m.Wave, k+1, c.plan.Moves[k].Wave)
			}
		}
		take := func(what string, limit *int) {
			key := what + " of wave " + string(rune('0'+m.Wave))
			if count[key]++; limit != nil && count[key] > *limit {
				t.Errorf("%s: more than %d", key, *limit)
			}
		}
		from := m.From
		if m.Kind == ft.KindProtect {
			from = c.pairs[m.Pair].Primary.Host // the copy comes from there
		}
		take("all", &limits.Cluster)
		take("out of "+string(from), &limits.HostOut)
		take("into "+string(m.To), &limits.HostIn)
		take("out of domain "+string(c.hosts[from].Domain(level)), limits.DomainOut)
		take("into domain "+string(c.hosts[m.To].Domain(level)), limits.DomainIn)
	}
}

// rules carries out the plan in random orders with random durations. An anti-affinity rule that holds at the
// start must never be broken, not even while a guest is on two hosts. An affinity rule that holds at the
// start must hold at the end.
func (c *checked) rules(t failer) {
	if len(c.s.Rules) == 0 {
		return
	}
	for seed := range uint64(8) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		on := map[string]map[ft.HostID]bool{} // the host of each secondary; two while it moves
		for name, p := range c.pairs {
			if len(p.Secondaries) > 0 {
				on[name] = map[ft.HostID]bool{p.FirstSecondary().Host: true}
			}
		}
		started, ended := map[int]bool{}, map[int]bool{}
		for len(ended) < len(c.plan.Moves) {
			i := rnd.IntN(len(c.plan.Moves))
			m := c.plan.Moves[i]
			switch {
			case ended[i]:
			case started[i]:
				ended[i] = true
				if m.From != "" {
					delete(on[m.Pair], m.From)
				}
			default:
				ready := true
				for k := range c.prior[i] {
					ready = ready && ended[k]
				}
				if ready {
					started[i] = true
					if on[m.Pair] == nil {
						on[m.Pair] = map[ft.HostID]bool{}
					}
					on[m.Pair][m.To] = true
				}
			}
			for _, r := range c.s.Rules {
				if r.Type == ft.RuleAntiAffinity && r.Scope != ft.ScopePrimary && c.clashes(r, nil) == 0 && c.clashes(r, on) > 0 {
					t.Errorf("seed %d: rule %s is broken when moves %v have started", seed, r.Name, started)
					return
				}
			}
		}
		for _, r := range c.s.Rules {
			if r.Type == ft.RuleAffinity && r.Scope == ft.ScopeSecondary && c.spread(r, nil) == 1 && c.spread(r, on) > 1 {
				t.Errorf("seed %d: rule %s is broken at the end", seed, r.Name)
			}
		}
	}
}

// instances calls f with the fault domain of each instance of a rule's members. If on is nil, it uses their
// places at the start.
func (c *checked) instances(r ft.Rule, on map[string]map[ft.HostID]bool, f func(pair string, d ft.Domain)) {
	of := map[ft.HostID]ft.Domain{}
	for i, d := range ft.KnownDomains(c.s.Hosts, max(r.Level, ft.LevelHost)) {
		of[c.s.Hosts[i].Name] = d
	}
	for _, name := range r.Members {
		p := c.pairs[name]
		seen := map[ft.Domain]bool{}
		add := func(h ft.HostID) {
			d := of[h]
			if d == "" {
				d = "?" + ft.Domain(h) // its own domain
			}
			if !seen[d] {
				seen[d] = true
				f(name, d)
			}
		}
		if r.Scope == ft.ScopeBoth && p.Primary != nil {
			add(p.Primary.Host)
		}
		switch {
		case len(p.Secondaries) == 0:
		case on == nil:
			add(p.FirstSecondary().Host)
		default:
			for h := range on[name] {
				add(h)
			}
		}
	}
}

func (c *checked) clashes(r ft.Rule, on map[string]map[ft.HostID]bool) int {
	n, seen := 0, map[ft.Domain]bool{}
	c.instances(r, on, func(_ string, d ft.Domain) {
		if seen[d] {
			n++
		}
		seen[d] = true
	})
	return n
}

func (c *checked) spread(r ft.Rule, on map[string]map[ft.HostID]bool) int {
	seen := map[ft.Domain]bool{}
	c.instances(r, on, func(_ string, d ft.Domain) { seen[d] = true })
	return len(seen)
}

func (c *checked) end(t failer, o planner.Options) {
	t.Helper()
	after := planner.Apply(c.s, c.plan)
	if err := after.Validate(); err != nil {
		t.Fatalf("after the plan: %v", err)
	}
	table, before := fdmatrix.Build(after), fdmatrix.Build(c.s)
	best := o.Approach == ft.ApproachAuto || o.Approach == ft.ApproachOptimal
	must, compliant := map[string]bool{}, map[string]bool{}
	for p, row := range table.Rows {
		name := table.Snapshot.Pairs[p].Name
		switch {
		case row.Status != ft.PairCompliant, best && c.hosts[table.Snapshot.Pairs[p].FirstSecondary().Host].Draining:
			must[name] = true
		default:
			compliant[name] = true
		}
		if before.Rows[p].Placed == ft.PairCompliant && row.Placed != ft.PairCompliant {
			t.Errorf("%s was compliant", name)
		}
	}
	listed := map[string]bool{}
	for _, u := range c.plan.Unresolved {
		if listed[u.Pair] {
			t.Errorf("unresolved %s appears twice", u.Pair)
		}
		listed[u.Pair] = true
		if u.Code == ft.ProblemUnset || u.Reason == "" || u.Remedy == "" {
			t.Errorf("unresolved %s lacks its code, reason or remedy: %+v", u.Pair, u)
		}
		if u.Code == ft.ProblemRule && u.Rule == "" {
			t.Errorf("unresolved %s does not name its rule: %+v", u.Pair, u)
		}
		if !must[u.Pair] && (u.Code != ft.ProblemRule || !best) {
			t.Errorf("unresolved %s is right: %+v", u.Pair, u)
		}
	}
	for name := range must {
		if !listed[name] {
			t.Errorf("%s is not right and not in unresolved", name)
		}
	}
	end := checked{s: after, hosts: c.hosts, pairs: map[string]*ft.Pair{}}
	for i := range after.Pairs {
		end.pairs[after.Pairs[i].Name] = &after.Pairs[i]
	}
	for _, r := range after.Rules {
		if r.Type == ft.RuleAntiAffinity && end.clashes(r, nil) > c.clashes(r, nil) && r.Scope == ft.ScopeSecondary {
			t.Errorf("rule %s is worse at the end", r.Name)
		}
		if best && r.Scope == ft.ScopeSecondary && r.Type == ft.RuleAntiAffinity && end.clashes(r, nil) > 0 &&
			!slices.ContainsFunc(r.Members, func(m string) bool { return listed[m] }) {
			t.Errorf("rule %s is broken, and no member of it is in unresolved", r.Name)
		}
	}
	m := ft.PlanMatrix{Level: c.s.Policy.Separation, Domains: table.Policy().Domains, Before: before.Cells(), After: table.Cells()}
	if d := cmp.Diff(m, c.plan.Matrix); d != "" {
		t.Errorf("matrix (-want +got):\n%s", d)
	}
	if d := cmp.Diff(ft.BeforeAfter{Before: before.Compliance(), After: table.Compliance()}, c.plan.Compliance); d != "" {
		t.Errorf("compliance (-want +got):\n%s", d)
	}
	// The steps contain every move once, and each matrix reflects the moves up to that step.
	var done []int
	for i, step := range c.plan.Steps {
		done = append(done, step.Moves...)
		part := c.plan
		part.Moves = nil
		for _, move := range c.plan.Moves {
			if slices.Contains(done, move.ID) {
				part.Moves = append(part.Moves, move)
			}
		}
		if d := cmp.Diff(fdmatrix.Build(planner.Apply(c.s, part)).Cells(), step.Matrix); d != "" {
			t.Errorf("matrix of step %d (-want +got):\n%s", i, d)
		}
	}
	slices.Sort(done)
	for i := range c.plan.Moves {
		if i >= len(done) || done[i] != i+1 {
			t.Fatalf("steps hold moves %v of %d", done, len(c.plan.Moves))
		}
	}
}

func bytesOf(plan ft.Plan) string {
	b, err := json.Marshal(plan)
	if err != nil {
		panic(err)
	}
	return string(b)
}
