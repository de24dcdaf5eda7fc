package ft

import (
	"cmp"
	"slices"
	"strings"
)

// This file has the part of a guest's Options that is stored in its libvirt metadata.

// PairSettings is the part of a guest's pair metadata that the operator has chosen.
type PairSettings struct {
	Mechanism  Mechanism         `json:"mechanism"`             // how the primary and the secondary are kept in sync
	Separation Level             `json:"separation,omitzero"`   // the level at which their fault domains must differ
	SeparateBy SeparateBy        `json:"separate_by,omitempty"` // the level and labels in which they must differ, overriding `separation`
	Pinned     bool              `json:"pinned,omitempty"`      // the secondary must not be moved
	Migration  *MigrationOptions `json:"migration,omitempty"`   // the pair's own migration options
	Strict     bool              `json:"strict,omitempty"`      // the guest is paused while memory is copied to a new secondary
	Autostart  bool              `json:"autostart,omitempty"`   // the guest starts with its host
	// The guest is failed over automatically only after a watchdog or a fence device has stopped its host.
	RequireWatchdog bool `json:"require_watchdog,omitempty"`
	// Whether the guest has an activity log, which shortens the resync after a crash: auto, always or never.
	ActivityLog LogMode `json:"activity_log,omitempty"`
}

// Settings extracts the operator's settings from the pair metadata.
func (m PairMetadata) Settings() PairSettings {
	s := PairSettings{Mechanism: m.Mechanism, Separation: m.Separation, SeparateBy: m.SeparateBy, Pinned: m.Pinned, Migration: m.Migration}
	if m.Replication != nil {
		s.Strict = m.Replication.Strict
		s.Autostart = m.Replication.Autostart
		s.RequireWatchdog = m.Replication.RequireWatchdog
		s.ActivityLog = m.Replication.ActivityLog
	}
	return s
}

// Primary returns the metadata of a primary with these settings that has no secondary.
func (s PairSettings) Primary(pair string, generation int) PairMetadata {
	return PairMetadata{
		Name: pair, Role: RolePrimary, Mechanism: s.Mechanism, Separation: s.Separation, SeparateBy: s.SeparateBy, Pinned: s.Pinned, Migration: s.Migration,
		Replication: &Replication{
			Generation: generation, State: ProtectionUnprotected, Strict: s.Strict, Autostart: s.Autostart, RequireWatchdog: s.RequireWatchdog,
			ActivityLog: s.ActivityLog,
		},
	}
}

// WithSettings returns the metadata of a mirrored or COLO guest with those of the settings that a SettingsSpec can change.
func (m PairMetadata) WithSettings(s PairSettings) (PairMetadata, error) {
	m.Separation = s.Separation
	m.SeparateBy = s.SeparateBy
	return m.Apply(Reconfigure(func(r *Replication) {
		r.RequireWatchdog = s.RequireWatchdog
		r.ActivityLog = s.ActivityLog
	}))
}

// SettingsSpec is the part of an OptionsChange that changes the PairSettings of a protected guest. A field that is zero keeps its
// current value, except that Separation and SeparateBy replace each other.
type SettingsSpec struct {
	Separation Level      `json:"separation,omitzero"`
	SeparateBy SeparateBy `json:"separate_by,omitempty"`
	// RequireWatchdog allows an automatic failover of a mirrored guest only after a watchdog or a fence device has stopped its
	// host.
	RequireWatchdog bool `json:"require_watchdog,omitempty"`
	// ActivityLog determines when a mirrored guest has an activity log: auto, always or never.
	ActivityLog LogMode `json:"activity_log,omitempty"`
}

// spec returns the change that gives a new protection these settings.
func (s PairSettings) spec() SettingsSpec {
	return SettingsSpec{Separation: s.Separation, SeparateBy: s.SeparateBy, RequireWatchdog: s.RequireWatchdog, ActivityLog: s.ActivityLog}
}

// SetsSeparation reports whether the change has a level or labels.
func (c SettingsSpec) SetsSeparation() bool {
	return c.Separation != LevelUnset || len(c.SeparateBy) > 0
}

// SetsSettings reports whether the change has any value.
func (c SettingsSpec) SetsSettings() bool { return c.DiffersFrom(PairSettings{}) }

// Applied returns a guest's settings after the change.
func (c SettingsSpec) Applied(s PairSettings) PairSettings {
	if c.SetsSeparation() {
		s.Separation = c.Separation
		s.SeparateBy = c.SeparateBy
	}
	s.RequireWatchdog = cmp.Or(c.RequireWatchdog, s.RequireWatchdog)
	s.ActivityLog = cmp.Or(c.ActivityLog, s.ActivityLog)
	return s
}

// DiffersFrom reports whether a guest with the given settings would get other ones.
func (c SettingsSpec) DiffersFrom(current PairSettings) bool {
	wanted := c.Applied(current)
	if wanted.Separation != current.Separation || !slices.Equal(wanted.SeparateBy, current.SeparateBy) {
		return true
	}
	return wanted.RequireWatchdog != current.RequireWatchdog || wanted.ActivityLog != current.ActivityLog
}

// Flags returns the values that the change sets, as the flags of ftctl protect.
func (c SettingsSpec) Flags() string {
	var flags []string
	if c.Separation != LevelUnset {
		flags = append(flags, "--separation "+c.Separation.String())
	}
	if len(c.SeparateBy) > 0 {
		flags = append(flags, "--separate-by "+strings.Join(c.SeparateBy, ","))
	}
	if c.RequireWatchdog {
		flags = append(flags, "--require-watchdog")
	}
	if c.ActivityLog != "" {
		flags = append(flags, "--activity-log "+string(c.ActivityLog))
	}
	return strings.Join(flags, " ")
}
