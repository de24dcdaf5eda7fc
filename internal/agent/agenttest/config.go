package agenttest

import (
	"context"

	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// The agent has a file that sets failover.mode, and no cluster settings.

func settingsOfAgent(values ft.ClusterSettings) []wire.Setting {
	file, err := config.Parse("ftagent.toml", []byte("failover.mode = \"auto\"\n"))
	if err != nil {
		panic(err)
	}
	return file.Describe(ft.SettingsState{Values: values})
}

// Config implements api.Operator.
func (a *Agent) Config(context.Context) (wire.Config, error) {
	return wire.Config{Version: 1, Leader: "host-a", Settings: settingsOfAgent(nil)}, nil
}

// ChangeConfig implements api.Operator.
func (a *Agent) ChangeConfig(_ context.Context, r wire.ConfigRequest) (wire.ConfigChanged, error) {
	values := ft.ClusterSettings{}
	for key, typed := range r.Set {
		value, err := config.ClusterValue(key, typed)
		if err != nil {
			return wire.ConfigChanged{}, &ft.Fault{Code: ft.FaultInput, Text: err.Error()}
		}
		values[key] = value
	}
	for _, key := range r.Unset {
		values[key] = ""
	}
	response := wire.ConfigChanged{Version: 1, Changed: len(r.Set) > 0}
	before := settingsOfAgent(nil)
	for i, after := range settingsOfAgent(ft.ClusterSettings{}.With(values)) {
		if _, isNamed := values[after.Key]; isNamed {
			response.Settings = append(response.Settings, wire.SettingChange{Before: before[i], After: after})
		}
	}
	return response, nil
}

// Configuration implements api.Operator.
func (a *Agent) Configuration(context.Context) (wire.Configuration, error) { return a.Configured, nil }

// ChangeRules implements api.Operator.
func (*Agent) ChangeRules(_ context.Context, r wire.RuleRequest) (wire.RuleChanged, error) {
	if r.Set != nil {
		return wire.RuleChanged{Changed: true, Rule: *r.Set}, nil
	}
	return wire.RuleChanged{Changed: true, Rule: ft.StandingRule{Pattern: r.Remove}}, nil
}
