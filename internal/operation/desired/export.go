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
	Settings   map[string]any  `json:"settings" yaml:"settings"`     // the settings that were set for the whole cluster, by their dotted names
	Rules      []ExportedRule  `json:"rules" yaml:"rules"`           // the standing rules, the most specific first
	Exemptions []string        `json:"exemptions" yaml:"exemptions"` // the unprotected guests that no rule may protect
	Guests     []ExportedGuest `json:"guests" yaml:"guests"`         // the mirrored guests and COLO pairs, sorted by name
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
	export.Exemptions = index.namesOf(exempt)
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
		exported.Replicas = defaultReplicas
	}
	return exported
}

func exportGuest(g wire.ConfiguredGuest, index guestIndex) ExportedGuest {
	return ExportedGuest{
		Name: index.nameOf(g.UUID), Kind: g.Kind.String(), Replicas: g.Replicas, Priority: g.Priority, After: index.namesOf(g.After),
		AllowedHosts: append([]string{}, g.Hosts.Allowed...), NoClients: g.Hosts.NoClients, PreferredHost: g.Hosts.Preferred,
	}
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
