package config

import (
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file combines a host's ftagent.toml with the values that operators have set for the whole cluster. Its methods are
// called on the configuration from the file, which they do not modify.

// InEffect returns the configuration that results from the file and the cluster settings. A cluster value that this host cannot
// use, for example one from a newer version, is left out and causes a warning (see Warnings).
func (c *Config) InEffect(s ft.SettingsState) *Config {
	if next, err := c.overridden(s.Values); err == nil {
		return next
	}
	return c.overriddenLeniently(s.Values)
}

// CheckClusterSettings returns an error if the cluster values, together with the file, break a rule about several settings. It
// ignores the values that are invalid on their own, which a newer version may have stored.
func (c *Config) CheckClusterSettings(values ft.ClusterSettings) error {
	known := maps.Clone(values)
	maps.DeleteFunc(known, func(name, value string) bool { return defaults().override(name, value) != nil })
	_, err := c.overridden(known)
	return err
}

// overridden returns a copy of the configuration with all the given values, or an error if the result would be invalid.
func (c *Config) overridden(values ft.ClusterSettings) (*Config, error) {
	next := *c // The parsers replace lists and pointers instead of modifying them, so a shallow copy is enough.
	next.ignored = slices.Clone(c.ignored)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if err := next.override(name, values[name]); err != nil {
			return nil, err
		}
	}
	var before, after mistakes
	c.check(&before)
	next.check(&after)
	for _, m := range after.list {
		if !before.hasMistakeAt(m.Key) {
			return nil, fmt.Errorf("%s: %s", m.Key, text.Unchained(m.Text))
		}
	}
	return &next, nil
}

// overriddenLeniently returns a copy of the configuration with as many of the given values as are valid.
func (c *Config) overriddenLeniently(values ft.ClusterSettings) *Config {
	next, _ := c.overridden(nil) // Without values, nothing can be invalid.
	pending := slices.Sorted(maps.Keys(values))
	for range 2 { // A value that conflicts with the file may be valid once the other values are applied.
		pending = slices.DeleteFunc(pending, func(name string) bool {
			with, err := next.overridden(ft.ClusterSettings{name: values[name]})
			if err == nil {
				next = with
			}
			return err == nil
		})
	}
	for _, name := range pending {
		next.ignored = append(next.ignored, fmt.Sprintf("%s: the cluster value %s is ignored, because it is not valid with this host's version or file", name, values[name]))
	}
	return next
}

// override sets one cluster setting to a value in TOML notation.
func (c *Config) override(name, value string) error {
	k, known := c.key(name)
	if !known || !isClusterKey(name) {
		return CheckClusterKey(name)
	}
	v, err := decodeValue(value)
	if err != nil {
		return err
	}
	return k.value.set(v)
}

// Describe returns the value and the source of each setting that can be set for the whole cluster.
func (c *Config) Describe(s ft.SettingsState) (all []wire.Setting) {
	wanted := c.InEffect(s)
	for _, name := range ClusterKeys() {
		value := wanted.shown(name)
		setting := wire.Setting{Key: name, Value: plainValue(value), Source: wire.SourceDefault}
		switch clusterValue, isSet := s.Values[name]; {
		case isSet && clusterValue == value:
			setting.Source = wire.SourceCluster
			if fileValue := c.shown(name); c.fileSets(name) && fileValue != value {
				setting.Overrides = plainValue(fileValue)
			}
		case c.fileSets(name):
			setting.Source = wire.SourceFile
		}
		all = append(all, setting)
	}
	return all
}

// fileSets reports whether the file has a value for a setting that this version understands.
func (c *Config) fileSets(name string) bool {
	_, isSet := c.lines[name]
	return isSet && !slices.ContainsFunc(c.Unknown, func(m Mistake) bool { return m.Key == name })
}
