package ui

import (
	"cmp"
	"slices"
	"strconv"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// RulePreview prints what a standing rule would do for the existing guests.
func (p *Page) RulePreview(v *wire.RuleChanged) {
	if len(v.Guests) == 0 {
		p.Linef("%v has nothing to copy now", v.Rule)
	} else {
		p.Protectable(v.Guests)
	}
	p.Linef("")
	name := func(g *wire.LeftOutGuest) string { return g.Guest }
	for _, c := range byCause(v.LeftOut, name, func(g *wire.LeftOutGuest) string { return g.Why }) {
		p.Parf(10, "%s  %s: %s", p.paint(styleHead, "LEFT OUT"), phrase.SomeOf(c.names), c.first.Why)
	}
}

// StandingRules prints the standing rules, followed by the given guests, which the rules have not protected.
func (p *Page) StandingRules(s *overview.Status, guests []overview.GuestStatus) {
	if len(s.Rules) == 0 {
		p.Linef("no rules: run ftctl rule set --all to protect every new guest")
		return
	}
	columns := []string{"PATTERN", "REPLICAS", "PRIORITY", "DELAY", "SET BY", "AT"}
	restricts := slices.ContainsFunc(s.Rules, func(r ft.StandingRule) bool { return len(r.AllowedHosts) > 0 })
	if restricts {
		columns = append(columns, "ALLOWED HOSTS")
	}
	namesClients := slices.ContainsFunc(s.Rules, func(r ft.StandingRule) bool { return r.NoClients })
	if namesClients {
		columns = append(columns, "NO CLIENTS")
	}
	t := p.grid(columns...)
	t.alignRight("REPLICAS", "PRIORITY", "DELAY")
	for _, r := range s.Rules {
		cells := []string{r.Pattern, strconv.Itoa(cmp.Or(r.Replicas, s.DefaultReplicas, 1)), strconv.Itoa(r.Priority), r.Wait().String(), r.By, phrase.Clock(r.At)}
		if restricts {
			cells = append(cells, cmp.Or(r.AllowedHosts.String(), "all"))
		}
		if namesClients {
			cells = append(cells, strconv.FormatBool(r.NoClients))
		}
		t.row(cells...)
	}
	t.print()
	if len(guests) > 0 {
		p.Linef("")
		p.guestTable(s, guests, s.GuestCount.Warn)
	}
}

// ruleProgress names the guests that a standing rule is about to protect, and those that are exempt from the rules.
func (p *Page) ruleProgress(s *overview.Status) {
	if all := summary.AtStage(s, ft.RuleWaiting); len(all) > 0 {
		p.Parf(4, "a rule will protect %s", phrase.SomeOf(summary.Names(all)))
	}
	if all := summary.AtStage(s, ft.RuleExempt); len(all) > 0 {
		p.Parf(4, "ftctl unprotect has exempted %s from the rules", phrase.SomeOf(summary.Names(all)))
	}
}
