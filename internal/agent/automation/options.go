package automation

import (
	"cmp"
	"time"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
)

// This file converts between a guest's options and their published forms.

// optionsChangeOf returns the change that a desired protection asks for.
func optionsChangeOf(want published.Protection) ft.OptionsChange {
	return ft.OptionsChange{
		Start: ft.StartSpec{Priority: want.Priority, After: want.StartAfter},
		Hosts: ft.HostsSpec{Allowed: (*ft.AllowedHosts)(want.AllowedHosts), Preferred: (*ft.HostID)(want.PreferredHost), NoClients: want.NoClients},
	}
}

// publishOptions sets the options of a published guest.
func publishOptions(guest *published.Guest, o ft.Options, displayName func(pair string) string) {
	guest.Priority = o.Start.Priority
	guest.StartAfter = append([]string{}, o.Start.Awaited(displayName)...)
	guest.AllowedHosts = append([]string{}, o.Hosts.Allowed...)
	guest.PreferredHost = string(o.Hosts.Preferred)
	guest.NoClients = o.Hosts.NoClients
}

func ruleOf(pattern string, o published.RuleOptions) ft.StandingRule {
	return ft.StandingRule{
		Pattern: pattern, Replicas: valueOf(o.Replicas), Priority: o.Priority, AllowedHosts: o.AllowedHosts, NoClients: o.NoClients,
		WaitS: cmp.Or(valueOf(o.DelayS), int64(ft.DefaultRuleWait/time.Second)),
	}
}

func publishedRule(rule ft.StandingRule) published.Rule {
	options := published.RuleOptions{Priority: rule.Priority, DelayS: &rule.WaitS, AllowedHosts: rule.AllowedHosts, NoClients: rule.NoClients}
	if rule.Replicas > 0 {
		options.Replicas = &rule.Replicas
	}
	return published.Rule{Pattern: rule.Pattern, RuleOptions: options}
}
