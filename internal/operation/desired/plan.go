package desired

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Plan has the differences between a file and a cluster, and the requests that remove them.
type Plan struct {
	Changes  []Change
	Warnings []string

	Settings wire.ConfigRequest
	// SettingsLine is the line of the first setting that changes, or 0 if none does.
	SettingsLine int
	// Exemptions and RemovedRules keep the standing rules from protecting guests, and SetRules makes them protect more.
	Exemptions, RemovedRules, SetRules []RuleStep
	// Unprotected lists the guests whose protection ends.
	Unprotected []GuestStep
	// Guests lists the guests whose protection begins or changes. A guest comes after the guests that start before it, so that
	// changing the start orders in this sequence never creates a cycle.
	Guests []GuestStep
}

// RuleStep is one request about the standing rules.
type RuleStep struct {
	Line    int
	Request wire.RuleRequest
}

// comparison is the state of one call of Compare.
type comparison struct {
	Plan
	file     File
	current  wire.Configuration
	hosts    []ft.Host
	index    guestIndex
	problems Problems
	// rules holds the standing rules that the cluster has after the change.
	rules ft.StandingRules
	// listed maps the UUID of each guest in the file to its entry.
	listed map[string]Guest
}

// Compare returns the plan that makes a cluster with the given hosts match a file. The plan is valid only if there are no
// problems. The leader may still refuse its requests.
func Compare(file File, current wire.Configuration, hosts []ft.Host) (Plan, Problems) {
	c := &comparison{file: file, current: current, hosts: hosts, index: indexGuests(current.Guests), rules: current.Rules}
	c.Changes = []Change{}
	c.compareSettings()
	c.compareRules()
	c.findListedGuests()
	c.compareExemptions()
	c.compareGuests()
	slices.SortStableFunc(c.Changes, func(a, b Change) int { return cmp.Compare(a.Line, b.Line) })
	return c.Plan, c.problems.Sorted()
}

func (c *comparison) warnf(format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...))
}

func (c *comparison) compareSettings() {
	c.Settings.Set = map[string]string{}
	for _, setting := range c.file.Settings {
		before := c.current.Settings[setting.Key]
		if before == setting.Value {
			continue
		}
		change := Change{Type: "setting", Name: setting.Key, Action: Modify, Line: setting.Line}
		change.Values = []ValueChange{{Key: "value", Before: settingText(before), After: settingText(setting.Value)}}
		if before == "" {
			change.Action = Add
		}
		if setting.Value == "" {
			change.Action = Remove
			c.Settings.Unset = append(c.Settings.Unset, setting.Key)
		} else {
			c.Settings.Set[setting.Key] = setting.Value
		}
		c.Changes = append(c.Changes, change)
		c.SettingsLine = cmp.Or(c.SettingsLine, setting.Line)
	}
}

// settingText returns a value in TOML notation without its quotes, if it is a string.
func settingText(value string) string {
	if unquoted, isString := config.DecodeClusterValue(value).(string); isString {
		return unquoted
	}
	return value
}

func (c *comparison) compareRules() {
	for _, rule := range c.file.Rules {
		before, exists := c.current.Rules.ByPattern(rule.Pattern)
		switch {
		case !rule.Absent:
			c.compareRule(rule, before, exists)
		case exists:
			c.rules = c.rules.Without(rule.Pattern)
			c.RemovedRules = append(c.RemovedRules, RuleStep{rule.Line, wire.RuleRequest{Remove: rule.Pattern}})
			c.Changes = append(c.Changes, Change{Type: "rule", Name: rule.Pattern, Action: Remove, Line: rule.Line, Note: "its guests stay protected"})
		}
	}
	if len(c.rules) > ft.StandingRulesMax && len(c.SetRules) > 0 {
		c.problems.addf(c.SetRules[len(c.SetRules)-1].Line, "the cluster would have %d rules, but the limit is %d", len(c.rules), ft.StandingRulesMax)
	}
}

// compareRule plans the creation or change of a rule. Unlike with "ftctl rule set", a value that is omitted stays as it is.
func (c *comparison) compareRule(rule Rule, before ft.StandingRule, exists bool) {
	change := Change{Type: "rule", Name: rule.Pattern, Action: Modify, Line: rule.Line}
	if !exists {
		change.Action = Add
		before.WaitS = int64(ft.DefaultRuleWait / time.Second)
	}
	after := ft.StandingRule{
		Pattern: rule.Pattern, Replicas: rule.Replicas.Or(before.Replicas), Priority: rule.Priority.Or(before.Priority),
		WaitS: int64(rule.Delay.Or(before.Wait()) / time.Second), AllowedHosts: rule.AllowedHosts.Or(before.AllowedHosts),
		NoClients: rule.NoClients.Or(before.NoClients),
	}
	old, wanted := exportRule(before), exportRule(after)
	change.compare("replicas", old.Replicas, wanted.Replicas)
	change.compare("priority", old.Priority, wanted.Priority)
	change.compare("delay", old.Delay, wanted.Delay)
	change.compare("allowed_hosts", old.AllowedHosts, wanted.AllowedHosts)
	if old.NoClients != wanted.NoClients {
		change.compare("no_clients", old.NoClients, wanted.NoClients)
	}
	if len(change.Values) == 0 {
		return
	}
	c.rules = c.rules.With(after)
	c.SetRules = append(c.SetRules, RuleStep{rule.Line, wire.RuleRequest{Set: &after}})
	c.Changes = append(c.Changes, change)
}

// compareExemptions plans the exemptions that the file lists. An exemption never ends a protection, so applying an old export
// cannot unprotect a guest.
func (c *comparison) compareExemptions() {
	for _, name := range c.file.Exemptions {
		g := c.findGuest(name.Value, name.Line)
		if g == nil {
			continue
		}
		switch entry, isListed := c.listed[g.UUID]; {
		case isListed && !entry.Absent:
			c.problems.addf(name.Line, "%s cannot be exempt, because line %d protects it", name.Value, entry.Line)
		case !g.IsProtected():
			c.exempt(g, name.Line)
		case !isListed:
			c.problems = append(c.problems, Problem{
				Line: name.Line, Text: name.Value + " cannot be exempt, because it is protected", IsRefusal: true,
				Hint: "remove the exemption from the file, or list the guest under guests with {state: absent} to delete its replicas",
			})
		}
	}
}

// exempt plans the exemption of an unprotected guest from all rules, unless it is exempt or that is already planned.
func (c *comparison) exempt(g *wire.ConfiguredGuest, line int) {
	isPlanned := slices.ContainsFunc(c.Exemptions, func(step RuleStep) bool { return step.Request.Exempt == g.UUID })
	if g.Exempt || isPlanned {
		return
	}
	c.Exemptions = append(c.Exemptions, RuleStep{line, wire.RuleRequest{Exempt: g.UUID}})
	c.Changes = append(c.Changes, Change{Type: "exemption", Name: c.index.nameOf(g.UUID), Action: Add, Line: line})
}
