package leader

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
)

// A placement rule, from the configuration, keeps the secondaries of several protected guests in different fault domains
// (anti-affinity) or in the same one (affinity). Depending on its scope, it applies to their primaries instead, or to both. Its
// members are the names of pairs, or patterns for them.

// rulesOf returns the placement rules for the snapshot, with their members reduced to existing pairs. Other names cause alarms
// instead of errors, because a rule may be written before its pairs exist.
func rulesOf(rules []ft.Rule, pairs []ft.Pair) ([]ft.Rule, []ft.Alarm) {
	var out []ft.Rule
	var alarms []ft.Alarm
	for _, r := range rules {
		var missing []string
		members := make([]string, 0, len(r.Members))
		for _, m := range r.Members {
			if _, known := slices.BinarySearchFunc(pairs, m, func(p ft.Pair, name string) int { return cmp.Compare(p.Name, name) }); known {
				members = append(members, m)
			} else if i := slices.IndexFunc(pairs, func(p ft.Pair) bool { return p.Called() == m }); i >= 0 && !slices.Contains(r.Members, pairs[i].Name) {
				members = append(members, pairs[i].Name) // matched by guest name, for example for the successor of a deleted guest
			} else if !ft.IsPattern(m) {
				missing = append(missing, m)
			}
		}
		members = withMatchingPairs(members, r.Members, pairs)
		if len(missing) > 0 {
			alarms = append(alarms, ft.Alarm{Code: ft.AlarmRule, Text: fmt.Sprintf("rule %s names guests that are not protected now: %s", r.Name, strings.Join(missing, ", "))})
		}
		r.Members = members
		if len(members) > 0 {
			out = append(out, r)
		}
	}
	return out, alarms
}

// withMatchingPairs adds to a rule's members the pairs that a pattern among its entries matches.
func withMatchingPairs(members []string, entries ft.GuestPatterns, pairs []ft.Pair) []string {
	if !slices.ContainsFunc(entries, ft.IsPattern) {
		return members
	}
	named := members
	for i := range pairs {
		if p := &pairs[i]; entries.Matches(p.Called()) && !slices.Contains(named, p.Name) {
			members = append(members, p.Name)
		}
	}
	return members
}

// checkRules returns a message if the move m would violate a placement rule more than before, and otherwise an empty string. It
// uses the planner's criteria: an anti-affinity rule gets worse with more other members in the fault domain, and an affinity
// rule with fewer. For anti-affinity, the members that are being moved by one of inProgress also count at their destination.
func checkRules(v *ft.View, inProgress []ft.Move, m ft.Move) string {
	for _, r := range v.Snapshot.Rules {
		if m.Kind == ft.KindShrink || r.Scope == ft.ScopePrimary || !slices.Contains(r.Members, m.Pair) {
			continue
		}
		if p := ft.PairByName(v.Snapshot.Pairs, m.Pair); p != nil && !fdmatrix.AppliesToSecondaries(&r, p) {
			continue
		}
		domainOfHost := map[ft.HostID]ft.Domain{}
		for h, d := range ft.KnownDomains(v.Snapshot.Hosts, max(r.Level, ft.LevelHost)) {
			domainOfHost[v.Snapshot.Hosts[h].Name] = d
		}
		source, dest := domainOfHost[m.From], domainOfHost[m.To]
		if source == dest && source != "" {
			continue
		}
		if source != "" && dest == "" && len(r.Members) > 1 {
			return fmt.Sprintf("%s is missing a label that rule %s needs", m.To, r.Name)
		}
		atSource, atDest := 0, 0
		count := func(h ft.HostID) {
			d := domainOfHost[h]
			atSource += oneIf(d != "" && d == source)
			atDest += oneIf(d != "" && d == dest)
		}
		for _, name := range r.Members {
			p := ft.PairByName(v.Snapshot.Pairs, name)
			if p == nil || name == m.Pair || !fdmatrix.AppliesToSecondaries(&r, p) {
				continue
			}
			for _, instance := range p.Secondaries {
				count(instance.Host)
			}
			if p.Primary != nil && r.Scope == ft.ScopeBoth {
				count(p.Primary.Host)
			}
			for _, o := range inProgress {
				arrivesAtDest := o.Pair == name && dest != "" && domainOfHost[o.To] == dest
				atDest += oneIf(arrivesAtDest && r.Type == ft.RuleAntiAffinity)
			}
		}
		getsCloser := r.Type == ft.RuleAntiAffinity && atDest > atSource
		getsFarther := r.Type == ft.RuleAffinity && atDest < atSource
		if getsCloser || getsFarther {
			return fmt.Sprintf("rule %s (%v) would be violated more than it is now", r.Name, r.Type)
		}
	}
	return ""
}
