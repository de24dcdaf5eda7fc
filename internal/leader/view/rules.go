package view

import (
	"cmp"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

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
			alarms = append(alarms, ft.Alarm{Code: ft.AlarmRule, Text: reasons.RuleNamesUnprotected.With(r.Name, strings.Join(missing, ", ")).String()})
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
