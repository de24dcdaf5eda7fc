package published

// SettingList has the settings that apply to the whole cluster.
type SettingList struct {
	Settings []Setting `json:"settings" doc:"The settings, in the order of ftagent.toml."`
}

// Setting is the current value of one setting.
type Setting struct {
	Key    string `json:"key" doc:"The dotted name, as in ftagent.toml."`
	Value  string `json:"value" doc:"The value, as ftctl config set accepts it."`
	Source string `json:"source" enum:"cluster file default" doc:"Whether the value was set for the cluster, is in the leader's ftagent.toml, or is the default."`
}

// SettingsRequest changes cluster settings.
type SettingsRequest struct {
	ChangeOptions
	Body SettingChanges
}

// SettingChanges lists changes of which either all or none are made.
type SettingChanges struct {
	Set   map[string]string `json:"set,omitempty" doc:"The new values by key, as ftctl config set accepts them."`
	Unset []string          `json:"unset,omitempty" doc:"The keys whose cluster values are removed, so that the hosts' files apply again."`
}

// RuleList has the standing rules.
type RuleList struct {
	Rules []Rule `json:"rules" doc:"The standing rules. The first one that matches a guest applies."`
}

// Rule makes the leader protect each guest whose name matches a pattern, including guests that are defined later.
type Rule struct {
	Pattern string `json:"pattern" doc:"The pattern for guest names, which also identifies the rule."`
	RuleOptions
}

// RuleOptions is the protection that a standing rule gives its guests.
type RuleOptions struct {
	Replicas     *int     `json:"replicas,omitempty" min:"1" max:"3" doc:"The number of replicas. If it is omitted, the setting protect.replicas applies."`
	Priority     int      `json:"priority,omitempty" min:"-1000" max:"1000" doc:"The priority that each guest gets. The default is 0."`
	DelayS       *int64   `json:"delay_s,omitempty" min:"10" max:"604800" doc:"Seconds from when a guest is first seen running until its protection begins. The default is 300."`
	AllowedHosts []string `json:"allowed_hosts,omitempty" doc:"Host names, and labels such as rack=r1, to which the guests are restricted. By default, all hosts are allowed."`
	NoClients    bool     `json:"no_clients,omitempty" doc:"Whether no client needs the addresses of the guests, so that they are protected without an address hook."`
}

// RuleChange is a request that changes a standing rule. B is its body, or an empty struct if it has none.
type RuleChange[B any] struct {
	Pattern string `path:"pattern" doc:"A shell-style pattern for guest names, such as web-*."`
	ChangeOptions
	Body B
}
