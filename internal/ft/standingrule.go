package ft

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The limits of standing rules.
const (
	// DefaultRuleWait lets a provisioning tool finish a guest, or delete it again, before its disks are copied.
	DefaultRuleWait = 5 * time.Minute
	// RuleWaitMin is long enough for a host to report that a new guest is transient.
	RuleWaitMin = 10 * time.Second
	RuleWaitMax = 7 * 24 * time.Hour
	// StandingRulesMax limits the number of rules, because computing the status compares each guest with each rule.
	StandingRulesMax = 64
)

// StandingRule makes the leader mirror each guest whose name matches a pattern, including guests that are defined later.
type StandingRule struct {
	Pattern  string `json:"pattern"`            // Pattern is a shell-style pattern with `*`, `?` and `[a-z]`. It also identifies the rule.
	Replicas int    `json:"replicas,omitempty"` // Replicas is the number of replicas that each guest gets. The default is protect.replicas.
	Priority int    `json:"priority,omitempty"` // the priority that each guest gets; the default is 0
	WaitS    int64  `json:"wait_s"`             // seconds from when a guest is first seen running until its protection begins
	// The hosts and labels to which each guest and its replicas are restricted. Omitted if all hosts are allowed.
	AllowedHosts AllowedHosts `json:"allowed_hosts,omitempty"`
	NoClients    bool         `json:"no_clients,omitempty"` // no client needs the addresses of the guests that the rule protects
	AuditInfo
}

// Wait returns how long the rule waits before it protects a new guest.
func (r StandingRule) Wait() time.Duration { return time.Duration(r.WaitS) * time.Second }

// Options returns the options that the rule gives each guest that it protects.
func (r StandingRule) Options() Options {
	return Options{Start: StartOrder{Priority: r.Priority}, Hosts: GuestHosts{Allowed: r.AllowedHosts, NoClients: r.NoClients}}
}

// WithOptions returns the rule with other options. It ignores those that a rule cannot have, such as a preferred host.
func (r StandingRule) WithOptions(o Options) StandingRule {
	r.Priority = o.Start.Priority
	r.AllowedHosts = o.Hosts.Allowed
	r.NoClients = o.Hosts.NoClients
	return r
}

// String names the rule in a sentence.
func (r StandingRule) String() string {
	if r.Pattern == AllGuests {
		return "the rule for all guests"
	}
	return "the rule " + r.Pattern
}

// Check returns an error if the rule is not valid.
func (r StandingRule) Check() error {
	if err := CheckPattern(r.Pattern); err != nil {
		return err
	}
	switch {
	case r.Replicas < 0 || r.Replicas > MaxReplicas:
		return fmt.Errorf("%d replicas: want 1 to %d", r.Replicas, MaxReplicas)
	case r.Priority < -PriorityMax || r.Priority > PriorityMax:
		return fmt.Errorf("priority %d: want %d to %d", r.Priority, -PriorityMax, PriorityMax)
	case r.WaitS < int64(RuleWaitMin/time.Second) || r.WaitS > int64(RuleWaitMax/time.Second):
		return fmt.Errorf("a wait of %d s: want %v to %v", r.WaitS, RuleWaitMin, RuleWaitMax)
	}
	return r.AllowedHosts.Check()
}

// HasSettingsOf reports whether two rules protect the same guests in the same way, whoever has set them.
func (r StandingRule) HasSettingsOf(other StandingRule) bool {
	sameHosts := r.Options().Hosts.ChangeTo(other.Options().Hosts) == HostsSpec{}
	sameProtection := r.Replicas == other.Replicas && r.Priority == other.Priority && sameHosts
	return r.Pattern == other.Pattern && r.WaitS == other.WaitS && sameProtection
}

// Matches reports whether the rule's pattern matches the name of a guest.
func (r StandingRule) Matches(name string) bool { return MatchesPattern(r.Pattern, name) }

var wildcards = regexp.MustCompile(`[*?]|\[[^]]*]`)

// moreSpecific orders rules from the most to the least specific: first by the number of literal characters in their patterns,
// and then by how few stars they have.
func moreSpecific(a, b StandingRule) int {
	literals := func(r StandingRule) int { return len(wildcards.ReplaceAllString(r.Pattern, "")) }
	stars := func(r StandingRule) int { return strings.Count(r.Pattern, "*") }
	return cmp.Or(literals(b)-literals(a), stars(a)-stars(b), len(b.Pattern)-len(a.Pattern), strings.Compare(a.Pattern, b.Pattern))
}

// StandingRules are the rules of a cluster, the most specific first.
type StandingRules []StandingRule

// For returns the rule that applies to a guest's name.
func (all StandingRules) For(name string) (StandingRule, bool) {
	return all.first(func(r StandingRule) bool { return r.Matches(name) })
}

// ByPattern returns the rule that has a pattern.
func (all StandingRules) ByPattern(pattern string) (StandingRule, bool) {
	return all.first(func(r StandingRule) bool { return r.Pattern == pattern })
}

func (all StandingRules) first(matches func(StandingRule) bool) (StandingRule, bool) {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return all[i], true
	}
	return StandingRule{}, false
}

// With returns a new list that contains rule, replacing any rule with the same pattern.
func (all StandingRules) With(rule StandingRule) StandingRules {
	next := append(all.Without(rule.Pattern), rule)
	slices.SortFunc(next, moreSpecific)
	return next
}

// Without returns a new list without the rule that has the given pattern.
func (all StandingRules) Without(pattern string) StandingRules {
	return slices.DeleteFunc(slices.Clone(all), func(r StandingRule) bool { return r.Pattern == pattern })
}

// RuleStage is the progress of a standing rule with one guest. overview.RuleProgress explains the values.
type RuleStage string

// The stages.
const (
	RuleLeftOut RuleStage = "left-out"
	RuleWaiting RuleStage = "waiting"
	RuleCopying RuleStage = "copying"
	RuleRefused RuleStage = "refused"
	RuleExempt  RuleStage = "exempt"
)
