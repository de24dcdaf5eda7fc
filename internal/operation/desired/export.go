package desired

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"ftagent/internal/base/text"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Export is the configuration of a cluster, in the form that `ftctl apply` reads. It has no times or other values that change
// automatically, so the exports of equal configurations are identical.
type Export struct {
	Version    int             `json:"version" yaml:"version"`
	Settings   map[string]any  `json:"settings" yaml:"settings"`                 // the settings that were set for the whole cluster, by their dotted names
	Rules      []ExportedRule  `json:"rules" yaml:"rules"`                       // the standing rules, the most specific first
	Exemptions []string        `json:"exemptions" yaml:"exemptions"`             // the unprotected guests that no rule may protect, and patterns for such guests
	Guests     []ExportedGuest `json:"guests" yaml:"guests"`                     // the mirrored guests and COLO pairs, sorted by name
	Groups     []ExportedGroup `json:"groups,omitempty" yaml:"groups,omitempty"` // The groups, sorted by name. Omitted if there are none.
	Pairs      []ExportedPair  `json:"pairs,omitempty" yaml:"pairs,omitempty"`   // The replicated pairs, sorted by name. Omitted if there are none.
}

// ExportedRule is a standing rule in an export.
type ExportedRule struct {
	Pattern      string   `json:"pattern" yaml:"pattern"`                  // the pattern for the names of guests
	Replicas     any      `json:"replicas" yaml:"replicas"`                // the number of replicas, or `default` for the setting protect.replicas
	Priority     int      `json:"priority" yaml:"priority"`                // the priority that each guest gets
	Delay        string   `json:"delay" yaml:"delay"`                      // how long the rule waits before it protects a new guest, such as `5m`
	AllowedHosts []string `json:"allowed_hosts" yaml:"allowed_hosts,flow"` // the allowed hosts and labels; an empty list allows all hosts
	NoClients    bool     `json:"no_clients" yaml:"no_clients"`            // no client needs the addresses of the guests
}

// ExportedGuest is the protection of a guest in an export.
type ExportedGuest struct {
	Name         string   `json:"name" yaml:"name"`                        // the guest's name in libvirt, or its UUID if the name is ambiguous
	Kind         string   `json:"kind" yaml:"kind"`                        // `mirror` or `colo`
	Replicas     int      `json:"replicas" yaml:"replicas"`                // the requested number of replicas
	Priority     int      `json:"priority" yaml:"priority"`                // a guest with a higher priority starts earlier
	After        []string `json:"after" yaml:"after,flow"`                 // the guests that must be up before this one starts
	AllowedHosts []string `json:"allowed_hosts" yaml:"allowed_hosts,flow"` // the allowed hosts and labels; an empty list allows all hosts
	NoClients    bool     `json:"no_clients" yaml:"no_clients"`            // no client needs the guest's address
	// The host on which the guest should normally run.
	PreferredHost ft.HostID `json:"preferred_host,omitempty" yaml:"preferred_host,omitempty"`
	// The guest starts when its host boots. Omitted, like the next two keys, if no host has reported the guest yet.
	Autostart *bool `json:"autostart,omitempty" yaml:"autostart,omitempty"`
	// The level at which the guest and its replicas must be apart, or `default` for the setting policy.separation.
	Separation string `json:"separation,omitempty" yaml:"separation,omitempty"`
	// The labels in which their hosts must differ, instead of the setting. An empty list stands for the setting.
	SeparateBy *[]string `json:"separate_by,omitempty" yaml:"separate_by,omitempty,flow"`
}

// ExportedGroup is a group in an export.
type ExportedGroup struct {
	Name       string   `json:"name" yaml:"name"`                    // the group's name
	Members    []string `json:"members" yaml:"members,flow"`         // its guests
	Keep       int      `json:"keep" yaml:"keep"`                    // members that must survive the loss of any one fault domain
	Pinned     []string `json:"pinned" yaml:"pinned,flow"`           // the members that must not be moved
	SeparateBy []string `json:"separate_by" yaml:"separate_by,flow"` // the labels that define its fault domains; an empty list stands for policy.separation
}

// ExportedPair is a replicated pair in an export.
type ExportedPair struct {
	Name       string            `json:"name" yaml:"name"`                    // the pair's name
	Primary    string            `json:"primary" yaml:"primary"`              // the guest that serves
	Secondary  string            `json:"secondary" yaml:"secondary"`          // the guest that takes over
	Separation string            `json:"separation" yaml:"separation"`        // the level at which the two must be apart, or `default` for policy.separation
	SeparateBy []string          `json:"separate_by" yaml:"separate_by,flow"` // the labels in which their hosts must differ, instead of policy.separation
	Pinned     bool              `json:"pinned" yaml:"pinned"`                // the secondary must not be moved
	Migration  map[string]string `json:"migration" yaml:"migration,flow"`     // the pair's own migration options
}

// ExportOf returns the export of a configuration. It includes the values that equal their defaults, so that applying it also undoes
// later changes to those.
func ExportOf(c wire.Configuration) Export {
	export := Export{Version: Version, Settings: map[string]any{}, Rules: []ExportedRule{}, Guests: []ExportedGuest{}}
	for key, value := range c.Settings {
		export.Settings[key] = config.DecodeClusterValue(value)
	}
	for _, rule := range c.Rules {
		export.Rules = append(export.Rules, exportRule(rule))
	}
	index := indexGuests(c.Guests)
	var exempt []string
	for _, g := range c.Guests {
		if g.Exempt {
			exempt = append(exempt, g.UUID)
		}
		if g.IsProtected() {
			export.Guests = append(export.Guests, exportGuest(g, index))
		}
	}
	export.Exemptions = append(index.namesOf(exempt), c.ExemptPatterns...)
	for _, group := range c.Groups {
		members, pinned := membersOf(group)
		exported := ExportedGroup{Name: group.Name, Members: index.namesOf(members), Keep: group.Keep, Pinned: index.namesOf(pinned)}
		exported.SeparateBy = append([]string{}, group.SeparateBy...)
		export.Groups = append(export.Groups, exported)
	}
	for _, pair := range c.Pairs {
		if pair.IsComplete() {
			export.Pairs = append(export.Pairs, exportPair(pair, index))
		}
	}
	slices.SortFunc(export.Guests, func(a, b ExportedGuest) int {
		return cmp.Or(text.CompareNatural(a.Name, b.Name), cmp.Compare(a.Name, b.Name))
	})
	return export
}

func exportRule(rule ft.StandingRule) ExportedRule {
	exported := ExportedRule{Pattern: rule.Pattern, Replicas: rule.Replicas, Priority: rule.Priority, Delay: delayText(rule.Wait())}
	exported.AllowedHosts = append([]string{}, rule.AllowedHosts...)
	exported.NoClients = rule.NoClients
	if rule.Replicas == 0 {
		exported.Replicas = bySetting
	}
	return exported
}

func exportGuest(g wire.ConfiguredGuest, index guestIndex) ExportedGuest {
	exported := ExportedGuest{
		Name: index.nameOf(g.UUID), Kind: g.Kind.String(), Replicas: g.Replicas, Priority: g.Priority, After: index.namesOf(g.After),
		AllowedHosts: append([]string{}, g.Hosts.Allowed...), NoClients: g.Hosts.NoClients, PreferredHost: g.Hosts.Preferred,
	}
	if g.Settings != nil {
		level, labels := separationOf(*g.Settings)
		exported.Autostart = &g.Settings.Autostart
		exported.Separation, exported.SeparateBy = levelText(level), new(append([]string{}, labels...))
	}
	return exported
}

func exportPair(pair wire.ConfiguredPair, index guestIndex) ExportedPair {
	level, labels := separationOf(pair.Settings)
	exported := ExportedPair{
		Name: pair.Name, Primary: index.nameOf(pair.Primary), Secondary: index.nameOf(pair.Secondary),
		Separation: levelText(level), SeparateBy: append([]string{}, labels...), Pinned: pair.Settings.Pinned, Migration: map[string]string{},
	}
	for _, option := range ft.MigrationOptionNames {
		if value := pair.Settings.Migration.Text(option); value != "" {
			exported.Migration[migrationKey(option)] = value
		}
	}
	return exported
}

// delayText returns a whole number of seconds in the largest unit that divides it, such as 5m.
func delayText(d time.Duration) string {
	switch {
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d%time.Minute == 0:
		return fmt.Sprintf("%dm", d/time.Minute)
	}
	return fmt.Sprintf("%ds", d/time.Second)
}

// YAML returns the export as the text of a file.
func (e Export) YAML() ([]byte, error) {
	out := bytes.NewBufferString("# The configuration of an ftagent cluster, for ftctl apply -f. It contains no data of the guests.\n")
	encoder := yaml.NewEncoder(out)
	encoder.SetIndent(2)
	if err := errors.Join(encoder.Encode(e), encoder.Close()); err != nil {
		return nil, fmt.Errorf("the configuration cannot be written as YAML: %w", err)
	}
	return out.Bytes(), nil
}
