package status

import (
	"cmp"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/leader/rules"
)

// recordRules adds to each guest's status what the standing rules do about the guest.
func (b *publisher) recordRules(guests []ft.GuestStatus) {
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
			guest.Rule = &ft.RuleProgress{Pattern: rule.Pattern, Stage: ft.RuleCopying}
		}
	}
}

func (b *publisher) recordMatch(guest *ft.GuestStatus, m rules.Match) {
	guest.Rule = &ft.RuleProgress{Pattern: m.Rule.Pattern}
	var reason string
	switch {
	case m.Recorded.Stage == ft.RuleExempt:
		guest.Rule.Stage, reason = ft.RuleExempt, fmt.Sprintf("ftctl unprotect exempted it from %v", m.Rule)
	case m.LeftOut != "":
		guest.Rule.Stage, reason = ft.RuleLeftOut, fmt.Sprintf("%v skips it, because %s", m.Rule, m.LeftOut)
	case m.Recorded.Stage == ft.RuleRefused:
		guest.Rule.Stage, reason = ft.RuleRefused, fmt.Sprintf("%v cannot protect it; %s", m.Rule, m.Recorded.Why)
		guest.Detail = cmp.Or(guest.Detail, m.Recorded.Remedy)
	default:
		guest.Rule.Stage, reason = ft.RuleWaiting, fmt.Sprintf("%v will protect it %s", m.Rule, cmp.Or(rules.NewMatcher(b.cluster).WaitsFor(m), "when its turn comes"))
	}
	guest.Reason = cmp.Or(guest.Reason, reason) // why a guest is down matters more
}
