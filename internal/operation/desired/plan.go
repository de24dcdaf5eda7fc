package desired

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Plan has the differences between a file and a cluster, and the requests that remove them.
type Plan struct {
	Changes  []Change
	Warnings []string
	// Skipped lists the lines that differ from the cluster but cannot be applied yet, such as that of a guest that does not exist.
	Skipped Problems

	Settings wire.ConfigRequest
	// SettingsLine is the line of the first setting that changes, or 0 if none does.
	SettingsLine int
	// Exemptions and RemovedRules keep the standing rules from protecting guests, and SetRules makes them protect more.
	Exemptions, RemovedRules, SetRules []RuleStep
	// ExemptPatterns holds the patterns for exempt guests that the cluster has after the change.
	ExemptPatterns ft.GuestPatterns
	// Unprotected lists the guests whose protection ends.
	Unprotected []GuestStep
	// Guests lists the guests whose protection begins or changes. A guest comes after the guests that start before it, so that
	// changing the start orders in this sequence never creates a cycle.
	Guests []GuestStep
	// Groups and Pairs list their removals first and their additions last, so that a guest is free before another group takes it.
	Groups []GroupStep
	Pairs  []PairStep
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
	// matches holds the guests that each pattern in a list of guests matches.
	matches map[string][]*wire.ConfiguredGuest
	// matched counts the guests that the patterns in the lists have stood for so far.
	matched int
	// isExempted has the UUIDs of the guests whose exemption is planned.
	isExempted      map[string]bool
	inGroup, inPair takenBy
}

// Compare returns the plan that makes a cluster with the given hosts match a file. The plan is valid only if there are no
// problems. The leader may still refuse its requests.
func Compare(file File, current wire.Configuration, hosts []ft.Host) (Plan, Problems) {
	c := &comparison{file: file, current: current, hosts: hosts, index: indexGuests(current.Guests), rules: current.Rules}
	c.Changes = []Change{}
	c.matches = map[string][]*wire.ConfiguredGuest{}
	c.isExempted = map[string]bool{}
	c.inGroup = takenBy{}
	c.inPair = takenBy{}
	c.compareSettings()
	c.compareRules()
	c.findListedGuests()
	c.compareExemptions()
	c.compareGuests()
	c.compareGroups()
	c.comparePairs()
	c.Skipped = c.Skipped.Sorted()
	slices.SortStableFunc(c.Changes, func(a, b Change) int { return cmp.Compare(a.Line, b.Line) })
	return c.Plan, c.problems.Sorted()
}

// hasGivenUp reports whether the file has so many problems that its remaining lists are not compared.
func (c *comparison) hasGivenUp() bool {
	return len(c.problems) >= problemsMax || c.matched > matchedMax
}

func (c *comparison) warnf(format string, args ...any) {
	c.Warnings = append(c.Warnings, text.Shorten(fmt.Sprintf(format, args...), problemTextMax))
}

func (c *comparison) compareSettings() {
	c.Settings.Set = map[string]string{}
	for _, setting := range c.file.Settings {
		before := c.current.Settings[setting.Key]
		if isSameValue(before, setting.Value) {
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

// isSameValue reports whether two values in TOML notation mean the same. The order of a list matters for no cluster setting.
func isSameValue(a, b string) bool {
	first, isList := config.DecodeClusterValue(a).([]any)
	second, _ := config.DecodeClusterValue(b).([]any)
	if !isList || len(first) == 0 {
		return a == b
	}
	isMissing := func(item any) bool { return !slices.Contains(second, item) }
	return len(first) == len(second) && !slices.ContainsFunc(first, isMissing)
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
	count := len(c.rules)
	for _, step := range c.SetRules {
		if _, exists := c.current.Rules.ByPattern(step.Request.Set.Pattern); !exists {
			count++
		}
	}
	if count > ft.StandingRulesMax && len(c.SetRules) > 0 {
		c.problems.addf(c.SetRules[len(c.SetRules)-1].Line, "the cluster would have %d rules, but the limit is %d", count, ft.StandingRulesMax)
		return
	}
	for _, step := range c.SetRules {
		c.rules = c.rules.With(*step.Request.Set)
	}
}

// compareRule plans the creation or change of a rule. Unlike with "ftctl rule set", a value that is omitted stays as it is.
func (c *comparison) compareRule(rule Rule, before ft.StandingRule, exists bool) {
	change := Change{Type: "rule", Name: rule.Pattern, Action: Modify, Line: rule.Line}
	if !exists {
		change.Action = Add
		before.WaitS = int64(ft.DefaultRuleWait / time.Second)
	}
	after := ft.StandingRule{Pattern: rule.Pattern, Replicas: rule.Replicas.Or(before.Replicas), WaitS: int64(rule.Delay.Or(before.Wait()) / time.Second)}
	after = after.WithOptions(rule.Options.Change.Applied(before.Options()))
	old, wanted := exportRule(before), exportRule(after)
	change.compare("replicas", old.Replicas, wanted.Replicas)
	change.compare("priority", old.Priority, wanted.Priority)
	change.compare("delay", old.Delay, wanted.Delay)
	change.compare("allowed_hosts", old.AllowedHosts, wanted.AllowedHosts)
	change.compareOptions(before.Options(), after.Options())
	if len(change.Values) == 0 {
		return
	}
	c.SetRules = append(c.SetRules, RuleStep{rule.Line, wire.RuleRequest{Set: &after}})
	c.Changes = append(c.Changes, change)
}
