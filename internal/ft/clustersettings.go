package ft

import "maps"

// ClusterSettings holds the values that operators have set for the whole cluster, which override those in each host's
// ftagent.toml. It maps the dotted name of a setting to its value in TOML notation. The map is never modified in place.
type ClusterSettings map[string]string

// With returns the settings after some changes. An empty value in changes removes its setting. The result is nil if no setting
// remains.
func (s ClusterSettings) With(changes ClusterSettings) ClusterSettings {
	next := ClusterSettings{}
	maps.Copy(next, s)
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(_, value string) bool { return value == "" })
	if len(next) == 0 {
		return nil
	}
	return next
}

// SettingsState is what a host needs to know, in addition to its ftagent.toml, to determine the settings that are in effect.
type SettingsState struct {
	// Values are the settings that operators have set for the whole cluster.
	Values ClusterSettings `json:"values,omitempty"`
}

// Equal reports whether two states result in the same settings.
func (s SettingsState) Equal(other SettingsState) bool {
	return maps.Equal(s.Values, other.Values)
}
