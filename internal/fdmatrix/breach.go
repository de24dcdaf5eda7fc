package fdmatrix

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// findBreaches returns the pairs that break a placement rule ([0030]), based on where all halves are.
// The planner tracks the same while it changes a plan, and its tests check that both agree.
func (t *Table) findBreaches() map[int]breach {
	if len(t.Snapshot.Rules) == 0 {
		return nil
	}
	pairs := map[string]int{} // the members, by name
	for _, r := range t.Snapshot.Rules {
		for _, name := range r.Members {
			pairs[name] = -1
		}
	}
	for p := range t.Snapshot.Pairs {
		if _, member := pairs[t.Snapshot.Pairs[p].Name]; member {
			pairs[t.Snapshot.Pairs[p].Name] = p
		}
	}
	out, rules := map[int]breach{}, slices.Clone(t.Snapshot.Rules)
	slices.SortFunc(rules, func(a, b ft.Rule) int { return text.CompareNatural(a.Name, b.Name) })
	for i := range rules {
		r := t.newRule(&rules[i], pairs)
		for _, p := range r.members {
			if why := r.breach(p); why != "" && (out[p].rule == "" || out[p].unsure()) {
				out[p] = breach{rule: r.Name, why: why}
			} else if h := r.hidden(p); h >= 0 && out[p].rule == "" {
				out[p] = breach{rule: r.Name, host: h, label: r.t.Layer(r.Level).Lacks[h]}
			}
		}
	}
	return out
}

// breach is a rule that a pair breaks, and how.
type breach struct {
	rule, why string
	host      int
	label     ft.Level // the host lacks it, so nobody can tell; LevelUnset: the rule is broken
}

func (b breach) unsure() bool { return b.label != ft.LevelUnset }

// Breach returns a placement rule that a pair breaks, and how; empty: it breaks none, as far as is known.
func (t *Table) Breach(p int) (rule, why string) {
	if b := t.breaches[p]; !b.unsure() {
		return b.rule, b.why
	}
	return "", ""
}

// Unsure returns a placement rule that a pair may break, and the host and label that are missing to tell; empty: none.
func (t *Table) Unsure(p int) (rule string, host int, label ft.Level) {
	if b := t.breaches[p]; b.unsure() {
		return b.rule, b.host, b.label
	}
	return "", -1, ft.LevelUnset
}

// rule counts the halves of its members by fault domain.
type rule struct {
	*ft.Rule
	t         *Table
	of        []int  // per host: its fault domain
	lacks     []bool // per host: a label is missing that the rule needs; nil: none is
	members   []int
	primaries map[int]int
	counted   map[int]int // the halves that are relevant for a secondary
}

func (t *Table) newRule(from *ft.Rule, pairs map[string]int) *rule {
	layer := t.Layer(max(from.Level, ft.LevelHost))
	r := &rule{Rule: from, t: t, primaries: map[int]int{}, counted: map[int]int{}}
	r.of, r.lacks = layer.Rule()
	for _, name := range from.Members {
		p := pairs[name]
		if p < 0 {
			continue
		}
		r.members = append(r.members, p)
		if h := t.Rows[p].Primary; h >= 0 {
			r.primaries[r.of[h]]++
			if r.Scope == ft.ScopeBoth && Binds(from, &t.Snapshot.Pairs[p]) {
				r.counted[r.of[h]]++
			}
		}
		for _, h := range r.secondaries(p) {
			r.counted[r.of[h]]++
		}
	}
	return r
}

// secondaries returns the hosts of those of a member to which the rule applies.
func (r *rule) secondaries(p int) []int {
	if !Binds(r.Rule, &r.t.Snapshot.Pairs[p]) {
		return nil
	}
	return r.t.Rows[p].Secondaries()
}

// breach returns how a pair breaks the rule, or "".
func (r *rule) breach(p int) string {
	row, kind := r.t.Rows[p], r.t.Snapshot.Pairs[p].Mechanism
	if row.Primary >= 0 && r.Scope != ft.ScopeSecondary {
		at := r.of[row.Primary]
		if r.Type == ft.RuleAntiAffinity && r.primaries[at] > 1 || r.Type == ft.RuleAffinity && at != fullest(r.primaries) {
			return r.says("primary", row.Primary)
		}
	}
	if row.Secondary < 0 || !Binds(r.Rule, &r.t.Snapshot.Pairs[p]) {
		return ""
	}
	at, others := r.of[row.Secondary], r.others(p)
	if r.Type == ft.RuleAntiAffinity {
		for _, h := range row.Secondaries() {
			if others(r.of[h]) > 0 {
				return r.says(phrase.Secondary(kind), h)
			}
		}
		return ""
	}
	meeting := map[int]int{}
	for d := range r.counted {
		if n := others(d); n > 0 {
			meeting[d] = n
			if d == at {
				meeting[d]++ // the secondary itself counts where there are others
			}
		}
	}
	if len(meeting) > 0 && at != fullest(meeting) {
		return r.says(phrase.Secondary(kind), row.Secondary)
	}
	return ""
}

// hidden returns a host that lacks a label, because of which nobody can tell whether a pair keeps the rule; -1: none does.
func (r *rule) hidden(p int) int {
	if r.lacks == nil || len(r.members) < 2 {
		return -1
	}
	if h := r.t.Rows[p].Primary; h >= 0 && r.Scope != ft.ScopeSecondary && r.lacks[h] {
		return h
	}
	for _, h := range r.secondaries(p) {
		if r.lacks[h] {
			return h
		}
	}
	return -1
}

// others returns a function that counts the halves in a fault domain that are relevant for a pair's
// secondary. For affinity, the pair's own primary does not count if the pair's separation forbids the
// two to be together.
func (r *rule) others(p int) func(domain int) int {
	row := r.t.Rows[p]
	return func(domain int) int {
		n := r.counted[domain]
		for _, h := range row.Secondaries() {
			if r.of[h] == domain {
				n--
			}
		}
		if r.Scope == ft.ScopeBoth && row.Primary >= 0 && r.of[row.Primary] == domain && r.Type == ft.RuleAffinity && r.Level <= row.Level {
			n--
		}
		return n
	}
}

func (r *rule) says(half string, host int) string {
	with := "with that of another member"
	if r.Type == ft.RuleAffinity {
		with = "away from those of the others"
	}
	return fmt.Sprintf("its %s on %s is %s", half, r.t.Snapshot.Hosts[host].Name, with)
}

// fullest returns the domain with the most halves. Of several, it returns the first.
func fullest(count map[int]int) int {
	best := -1
	for d, n := range count {
		if best < 0 || n > count[best] || n == count[best] && d < best {
			best = d
		}
	}
	return best
}
