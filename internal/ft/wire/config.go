package wire

import "ftagent/internal/ft"

// The values of Setting.Source.
const (
	SourceCluster = "cluster"
	SourceFile    = "file"
	SourceDefault = "default"
)

// Setting is the current value of one setting that applies to the whole cluster.
type Setting struct {
	Key string `json:"key"` // the dotted name, as in ftagent.toml
	// The value, in the form that `ftctl config set` accepts. A list is in TOML notation. It is empty for a limit that is not set.
	Value string `json:"value"`
	// Where the value comes from: `cluster` if it was set with `ftctl config set`, `file` if it is in the leader's ftagent.toml,
	// and otherwise `default`.
	Source string `json:"source"`
	// The value in the leader's ftagent.toml. Omitted unless the cluster overrides it with a different value.
	Overrides string `json:"overrides,omitempty"`
}

// Config lists the settings that apply to the whole cluster.
type Config struct {
	Version  int       `json:"version"`
	Leader   ft.HostID `json:"leader"`   // the host whose ftagent.toml supplies the values with the source `file`
	Settings []Setting `json:"settings"` // the settings, in the order of ftagent.toml
}

// ConfigRequest changes cluster settings. The leader makes either all of the changes or none.
type ConfigRequest struct {
	// Set has the new values by key. A value is in TOML notation, except that a string needs no quotes, and that a list of names
	// may be separated by commas.
	Set map[string]string `json:"set,omitempty"`
	// Unset lists the keys whose cluster values are removed, so that the hosts' files apply again.
	Unset  []string `json:"unset,omitempty"`
	Reason string   `json:"reason,omitempty"`
	By     string   `json:"by,omitempty"`
}

// ConfigChanged is the result of a change of cluster settings, or of its dry run.
type ConfigChanged struct {
	Version  int             `json:"version"`
	Changed  bool            `json:"changed"`            // false if the cluster already had these settings
	Settings []SettingChange `json:"settings"`           // the settings that the request names, sorted by key
	Warnings []string        `json:"warnings,omitempty"` // consequences of the change that are worth checking
}

// SettingChange describes one setting before and after a change.
type SettingChange struct {
	Before Setting `json:"before"` // the setting before the change
	After  Setting `json:"after"`  // the setting after the change
}

// ReportAnswer is the leader's response to a host's report.
type ReportAnswer struct {
	// Settings is what the host must apply on top of its ftagent.toml.
	Settings *ft.SettingsState `json:"settings,omitempty"`
}
