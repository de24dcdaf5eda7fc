package ui

import (
	"cmp"
	"slices"

	"ftagent/internal/ft/wire"
)

// Config prints the settings of the whole cluster, each with the source of its value.
func (p *Page) Config(c wire.Config) {
	t := p.grid("KEY", "VALUE", "SOURCE")
	for _, s := range c.Settings {
		t.row(s.Key, cmp.Or(s.Value, "-"), s.Source)
	}
	t.print()
	if slices.ContainsFunc(c.Settings, func(s wire.Setting) bool { return s.Source == wire.SourceFile || s.Overrides != "" }) {
		p.Linef("\nthe file is the ftagent.toml of %s, the leader", c.Leader)
	}
	for _, s := range c.Settings {
		if s.Overrides != "" {
			p.Linef("%s is %s in the file, which the cluster overrides", s.Key, s.Overrides)
		}
	}
}

// ConfigChange prints the result of a change of cluster settings, or of its dry run.
func (p *Page) ConfigChange(c wire.ConfigChanged, isDryRun bool) {
	verb := "is"
	if isDryRun {
		verb = "would be"
	}
	for _, s := range c.Settings {
		if s.Before == s.After {
			p.Linef("%s is %s (already)", s.After.Key, valueWithSource(s.After))
			continue
		}
		p.Linef("%s %s %s, instead of %s", s.After.Key, verb, valueWithSource(s.After), valueWithSource(s.Before))
	}
	if isDryRun {
		p.Linef(DryRun)
	}
}

// valueWithSource returns a setting's value and its source as a part of a sentence, such as "2 for the whole cluster".
func valueWithSource(s wire.Setting) string {
	value := cmp.Or(s.Value, "not set")
	switch s.Source {
	case wire.SourceCluster:
		return value + " for the whole cluster"
	case wire.SourceFile:
		return value + " from ftagent.toml"
	}
	return value + " by default"
}
