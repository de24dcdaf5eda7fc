package summary

import (
	"cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// A standing rule protects all guests whose names match a pattern, including guests that are defined later. This file reports
// how far the rules have got with each guest.

// StageOf returns how far a standing rule has progressed in protecting a guest. It is empty if no rule has work to do for the
// guest.
func StageOf(g *overview.GuestStatus) ft.RuleStage {
	return cmp.Or(g.Rule, &overview.RuleProgress{}).Stage
}

// AtStage returns the guests whose standing rule is at the given stage.
func AtStage(s *overview.Status, stage ft.RuleStage) []*overview.GuestStatus {
	return Where(s, func(g *overview.GuestStatus) bool { return StageOf(g) == stage })
}

// FirstCopyByRule reports whether a standing rule is creating the first replica of a guest.
func FirstCopyByRule(g *overview.GuestStatus) bool { return StageOf(g) == ft.RuleCopying }

// refusedByRules returns a warning for each guest that matches a rule and cannot be protected.
func refusedByRules(s *overview.Status) (all []ft.Condition) {
	for _, g := range AtStage(s, ft.RuleRefused) {
		text := joined(g.Name+" is not protected; "+g.Reason, "; ", g.Detail)
		all = append(all, ft.Condition{Key: ruleKey(g), Kind: ft.ConditionGuests, Host: g.Host, Text: text})
	}
	return all
}
