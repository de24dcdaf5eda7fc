package status

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/rules"
)

// recordRules adds to each guest's status what the standing rules do about the guest.
func (b *publisher) recordRules(guests []overview.GuestStatus) {
	l := &b.cluster.State.Ledger
	b.status.Alarms = append(b.status.Alarms, restrictedRuleAlarms(b.cluster)...)
	matches := map[string]rules.Match{}
	for _, m := range rules.NewMatcher(b.cluster).Matches() {
		matches[m.Guest.UUID] = m
	}
	for i := range guests {
		guest := &guests[i]
		if m, matched := matches[guest.UUID]; matched && guest.Kind == "" { // the guest has no protection of any kind
			b.recordMatch(guest, m)
			continue
		}
		if guest.Pair == "" || l.RuleGuests[guest.UUID].Stage != ft.RuleCopying {
			continue
		}
		if rule, exists := l.Rules.For(guest.Name); exists {
			guest.Rule = &overview.RuleProgress{Pattern: rule.Pattern, Stage: ft.RuleCopying}
		}
	}
}

func (b *publisher) recordMatch(guest *overview.GuestStatus, m rules.Match) {
	guest.Rule = &overview.RuleProgress{Pattern: m.Rule.Pattern}
	var reason ft.Reason
	switch {
	case m.Recorded.Stage == ft.RuleExempt:
		guest.Rule.Stage, reason = ft.RuleExempt, reasons.ExemptFromRule.With(m.Rule)
	case !m.LeftOut.IsZero():
		guest.Rule.Stage, reason = ft.RuleLeftOut, reasons.SkippedByRule.With(m.Rule, m.LeftOut)
	case m.Recorded.Stage == ft.RuleRefused:
		guest.Rule.Stage, reason = ft.RuleRefused, reasons.RefusedByRule.With(m.Rule, m.Recorded.Why)
		guest.SetDetail(ft.FirstReason(guest.Explanation.Detail, ft.Verbatim(m.Recorded.Remedy)))
	default:
		guest.Rule.Stage, reason = ft.RuleWaiting, ft.FirstReason(rules.NewMatcher(b.cluster).WhyWaits(m), reasons.RuleAwaitsTurn.With(m.Rule))
	}
	guest.SetReason(ft.FirstReason(guest.Explanation.Reason, reason)) // why a guest is down matters more
}
