package planner_test

import (
	"cmp"
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/planner"
)

// reading is a snapshot in numbers, interpreted by the documented rules and without code of the planner:
// where each secondary may go, and how far each placement rule is kept.
type reading struct {
	s        ft.Snapshot // with the hosts in Options.Drain marked as draining
	o        planner.Options
	pairs    map[string]int
	hosts    map[ft.HostID]int
	prim     []int // per pair: the host of its primary; -1: none
	sec      []int // per pair: the host of its secondary at the start
	capacity []ft.Resources
	of       [][]int // per pair and host: 0 in its primary's fault domain, 1 in another, -1 a label is missing
	rules    []readRule
}

type readRule struct {
	ft.Rule
	of      []int  // per host, at the rule's level
	lacks   []bool // a label is missing, so no secondary goes there
	hidden  []bool // a label is missing, so nobody can tell whether the rule is kept there
	members []int
}

func read(t failer, s ft.Snapshot, o planner.Options) *reading {
	t.Helper()
	r := &reading{s: s, o: o, pairs: map[string]int{}, hosts: map[ft.HostID]int{}}
	r.s.Hosts = slices.Clone(s.Hosts)
	for _, selector := range o.Drain {
		drained, err := planner.Select(s, selector)
		if err != nil {
			t.Fatalf("%v", err)
		}
		sorted := s.Sorted()
		for _, d := range drained {
			for h := range r.s.Hosts {
				if r.s.Hosts[h].Name == sorted.Hosts[d].Name {
					r.s.Hosts[h].Draining = true
				}
			}
		}
	}
	for h := range r.s.Hosts {
		r.hosts[r.s.Hosts[h].Name] = h
		r.capacity = append(r.capacity, r.s.Hosts[h].Free)
	}
	at := func(instance *ft.Instance) int {
		if instance == nil {
			return -1
		}
		return r.hosts[instance.Host]
	}
	for p := range s.Pairs {
		pair := &s.Pairs[p]
		r.pairs[pair.Name] = p
		r.prim, r.sec = append(r.prim, at(pair.Primary)), append(r.sec, at(pair.FirstSecondary()))
		r.of = append(r.of, r.seen(r.prim[p], pair.Level(s.Policy)))
		if h := r.sec[p]; h >= 0 {
			r.capacity[h] = r.capacity[h].Add(pair.Demand)
		}
	}
	for _, rule := range s.Rules {
		x := readRule{Rule: rule, of: r.layer(max(rule.Level, ft.LevelHost)), lacks: make([]bool, len(s.Hosts))}
		for h, d := range ft.KnownDomains(s.Hosts, max(rule.Level, ft.LevelHost)) {
			if d == "" {
				x.of[h], x.lacks[h] = 1000+h, len(rule.Members) > 1 // its own domain
			}
		}
		for _, m := range rule.Members {
			x.members = append(x.members, r.pairs[m])
		}
		x.hidden = slices.Clone(x.lacks)
		if !slices.Contains(x.lacks, false) { // nothing to choose
			clear(x.lacks)
		}
		r.rules = append(r.rules, x)
	}
	return r
}

// seen returns the fault domains of the hosts as seen from one host; -1: from none.
func (r *reading) seen(from int, level ft.Level) []int {
	out := make([]int, len(r.s.Hosts))
	for h := range out {
		out[h] = -1
		if from < 0 {
			continue
		}
		if yes, known := apart(&r.s.Hosts[from], &r.s.Hosts[h], level); known {
			out[h] = 0
			if yes {
				out[h] = 1
			}
		}
	}
	return out
}

// apart reports whether two hosts are in different fault domains. Going from the widest label down, both must
// have the first label in which they differ. If they differ in none, both must have one at the level itself.
func apart(a, b *ft.Host, level ft.Level) (yes, known bool) {
	yes, known = apartOnTheLadder(a, b, level)
	if yes && known { // in the tests, clusters have such labels only if the policy uses them
		for _, key := range a.Labels.More.Keys() {
			if v := a.Labels.More.Values(key); len(v) == 1 && slices.Equal(v, b.Labels.More.Values(key)) {
				yes = false
			}
		}
	}
	return yes, known
}

func apartOnTheLadder(a, b *ft.Host, level ft.Level) (yes, known bool) {
	if level == ft.LevelHost || a.Name == b.Name {
		return a.Name != b.Name, a.Domain(level) != ""
	}
	labels := func(h *ft.Host) []string {
		all := []string{h.Labels.Datacenter, h.Labels.Pod, h.Labels.Rack, h.Labels.Chassis}
		return all[:int(ft.LevelDatacenter-level)+1]
	}
	x, y := labels(a), labels(b)
	for i := range x {
		if x[i] != y[i] {
			return true, x[i] != "" && y[i] != ""
		}
	}
	return false, x[len(x)-1] != ""
}

func (r *reading) layer(level ft.Level) []int {
	ids, out := map[ft.Domain]int{"": -1}, make([]int, len(r.s.Hosts))
	var names []ft.Domain
	for h := range out {
		names = append(names, r.s.Hosts[h].Domain(level))
	}
	sorted := slices.Clone(names)
	slices.Sort(sorted)
	for _, d := range sorted {
		if _, known := ids[d]; !known {
			ids[d] = len(ids) - 1
		}
	}
	for h := range out {
		out[h] = ids[names[h]]
	}
	return out
}

// free returns the free resources of each host if the secondaries are on the hosts in at.
func (r *reading) free(at []int) []ft.Resources {
	out := slices.Clone(r.capacity)
	for p, h := range at {
		if h >= 0 {
			out[h] = out[h].Sub(r.s.Pairs[p].Demand)
		}
	}
	return out
}

// compliant reports whether the instances of a pair are in different domains if its secondary is on the given host. known is
// false if an instance or a label is missing.
func (r *reading) compliant(p, host int) (yes, known bool) {
	if host < 0 || r.prim[p] < 0 || r.s.Pairs[p].Conflict != "" {
		return false, false
	}
	a, b := r.of[p][r.prim[p]], r.of[p][host]
	return a != b, a >= 0 && b >= 0
}

// movable reports whether a secondary may be moved at all.
func (r *reading) movable(p int) bool {
	_, known := r.compliant(p, r.sec[p])
	return known && !r.s.Pairs[p].Pinned && r.s.Hosts[r.sec[p]].State == ft.StateAlive && r.s.Hosts[r.prim[p]].State == ft.StateAlive
}

// goes reports whether a secondary may move from one host to another, ignoring capacity and rules. A non-compliant pair may
// wait in its primary's domain.
func (r *reading) goes(p, from, to int) bool {
	was, _ := r.compliant(p, from)
	is, known := r.compliant(p, to)
	return from != to && r.s.Hosts[to].Open() && known && to != r.prim[p] && (is || !was) && !r.unsure(p, from, to)
}

// unsure reports whether the destination lacks a label that a rule of the pair needs, and its present host does not.
func (r *reading) unsure(p, from, to int) bool {
	return slices.ContainsFunc(r.rules, func(x readRule) bool {
		return x.Scope != ft.ScopePrimary && x.lacks[to] && !x.lacks[from] && slices.Contains(x.members, p)
	})
}

// broken counts the combinations of two instances that break a rule: together for anti-affinity, apart for affinity. An
// instance on an unlabelled host is together only with others on that host. The two instances of a pair count like any others,
// except that affinity cannot ask for what the pair's separation forbids.
func (r *reading) broken(rule *readRule, at []int) int {
	return r.amongPairs(rule, at) + r.amongInstances(rule, at)
}

// measures returns how far each rule is broken, among pairs and among all instances. Neither number may grow.
func (r *reading) measures(at []int) []int {
	out := make([]int, 0, 2*len(r.rules))
	for i := range r.rules {
		n := r.amongPairs(&r.rules[i], at)
		out = append(out, n, n+r.amongInstances(&r.rules[i], at))
	}
	return out
}

func (r *reading) amongInstances(rule *readRule, at []int) int {
	n := 0
	for _, p := range rule.members {
		if two := r.instances(rule, p, at); len(two) == 2 && r.own(rule, p) {
			n += clash(rule, two[0], two[1])
		}
	}
	return n
}

func (r *reading) amongPairs(rule *readRule, at []int) int {
	n := 0
	for i, p := range rule.members {
		for _, a := range r.instances(rule, p, at) {
			for _, q := range rule.members[:i] {
				for _, b := range r.instances(rule, q, at) {
					n += clash(rule, a, b)
				}
			}
		}
	}
	return n
}

func (r *reading) own(rule *readRule, p int) bool {
	return rule.Type == ft.RuleAntiAffinity || rule.Level > r.s.Pairs[p].Level(r.s.Policy)
}

func clash(rule *readRule, a, b int) int {
	if together := a == b; together == (rule.Type == ft.RuleAntiAffinity) {
		return 1
	}
	return 0
}

// instances returns the domains of those instances of a member that a rule covers.
func (r *reading) instances(rule *readRule, p int, at []int) []int {
	out := make([]int, 0, 2)
	if rule.Scope != ft.ScopePrimary && at[p] >= 0 {
		out = append(out, rule.of[at[p]])
	}
	if rule.Scope != ft.ScopeSecondary && r.prim[p] >= 0 {
		out = append(out, rule.of[r.prim[p]])
	}
	return out
}

// breaks reports whether a pair's secondary is one of those that break a rule. For anti-affinity, another
// instance is in its domain. For affinity, most instances are in another domain; the secondary itself counts
// if others are in its domain. Ties go to the first domain.
func (r *reading) breaks(rule *readRule, p int, at []int) bool {
	if !slices.Contains(rule.members, p) || at[p] < 0 || rule.Scope == ft.ScopePrimary {
		return false
	}
	here, count := rule.of[at[p]], map[int]int{}
	for _, q := range rule.members {
		for i, d := range r.instances(rule, q, at) {
			if q == p && (i == 0 || !r.own(rule, p)) {
				continue
			}
			count[d]++
		}
	}
	if rule.Type == ft.RuleAntiAffinity {
		return count[here] > 0
	}
	if count[here] > 0 {
		count[here]++
	}
	best := -1
	for d, n := range count {
		if n > 0 && (best < 0 || n > count[best] || n == count[best] && d < best) {
			best = d
		}
	}
	return best >= 0 && best != here
}

// wrong reports whether a secondary must leave its host.
func (r *reading) wrong(p int, at []int) bool {
	return r.misplaced(p, at) || r.o.RepairRules && r.breaksAny(p, at)
}

// misplaced reports whether a secondary must leave its host regardless of rules.
func (r *reading) misplaced(p int, at []int) bool {
	yes, known := r.compliant(p, at[p])
	return !known || !yes || r.s.Hosts[at[p]].Draining
}

func (r *reading) breaksAny(p int, at []int) bool {
	for i := range r.rules {
		if r.breaks(&r.rules[i], p, at) {
			return true
		}
	}
	return false
}

// lenient reports whether a rule may be broken temporarily, as long as it is no worse at the end.
func (r *reading) lenient(rule *readRule) bool {
	return r.o.RepairRules && rule.Type == ft.RuleAffinity
}

// countWrong counts the secondaries that must leave their host: because of their fault domain or a drain,
// which takes precedence, and because of a rule alone.
func (r *reading) countWrong(at []int) (n wrongs) {
	for p := range at {
		if r.misplaced(p, at) {
			n.misplaced++
		} else if r.wrong(p, at) {
			n.ruled++
		}
	}
	return n
}

type wrongs struct{ misplaced, ruled int }

func (a wrongs) compare(b wrongs) int {
	return cmp.Or(a.misplaced-b.misplaced, a.ruled-b.ruled)
}

// end returns the hosts of the secondaries after a plan.
func (r *reading) end(plan ft.Plan) []int {
	at := slices.Clone(r.sec)
	for _, m := range plan.Moves {
		at[r.pairs[m.Pair]] = r.hosts[m.To]
	}
	return at
}

// The instances of a rule are counted by hand here, because all other tests rely on that.
func TestReadingOfRules(t *testing.T) {
	instance := func(name, host string) *ft.Instance { return &ft.Instance{Domain: name, Host: ft.HostID(host)} }
	s := ft.Snapshot{Version: 1, Policy: ft.DefaultPolicy()}
	for _, name := range []string{"a1", "a2", "b1", "none"} {
		h := ft.Host{Name: ft.HostID(name)}
		if name != "none" {
			h.Labels.Rack = name[:1]
		}
		s.Hosts = append(s.Hosts, h)
	}
	s.Pairs = []ft.Pair{
		{Name: "x", Primary: instance("xp", "b1"), Secondaries: []ft.Instance{*instance("xs", "a1")}},
		{Name: "y", Primary: instance("yp", "a1"), Secondaries: []ft.Instance{*instance("ys", "a2")}},
		{Name: "z", Primary: instance("zp", "none"), Secondaries: []ft.Instance{*instance("zs", "b1")}},
	}
	tests := []struct {
		kind  ft.RuleType
		scope ft.Scope
		level ft.Level
		want  int
	}{
		{ft.RuleAntiAffinity, ft.ScopeSecondary, ft.LevelHost, 0},
		{ft.RuleAntiAffinity, ft.ScopeSecondary, ft.LevelRack, 1}, // xs, ys
		{ft.RuleAntiAffinity, ft.ScopeBoth, ft.LevelHost, 2},      // xp zs, xs yp
		{ft.RuleAntiAffinity, ft.ScopeBoth, ft.LevelRack, 4},      // xs ys yp: 3, and xp zs
		{ft.RuleAffinity, ft.ScopeSecondary, ft.LevelRack, 2},
		{ft.RuleAffinity, ft.ScopePrimary, ft.LevelRack, 3},
		{ft.RuleAffinity, ft.ScopeBoth, ft.LevelRack, 9}, // 9 of 12, because the policy keeps a pair's instances in different racks
		{ft.RuleAffinity, ft.ScopeBoth, ft.LevelPod, 13}, // no host has a pod: only xs yp, and xp zs share a host
		{ft.RuleAntiAffinity, ft.ScopeBoth, ft.LevelPod, 2},
	}
	for _, test := range tests {
		s.Rules = []ft.Rule{{Name: "r", Type: test.kind, Scope: test.scope, Level: test.level, Members: []string{"x", "y", "z"}}}
		r := read(t, s, planner.Options{})
		if got := r.broken(&r.rules[0], r.sec); got != test.want {
			t.Errorf("%v %v %v: %d, want %d", test.kind, test.scope, test.level, got, test.want)
		}
	}
}
