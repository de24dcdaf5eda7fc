package config

import (
	"slices"
	"strings"
)

// sharedTables are the tables that the leader uses, so they must be identical on every host that can become leader. [[rules]]
// and [[fence]] must be identical too, but are not listed, because they refer to files and secrets on their own host.
var sharedTables = []string{"policy", "auto", "failover", "verify"}

// alsoShared lists the settings of other tables that apply to the whole cluster.
var alsoShared = []string{
	"protect.kind", "protect.replicas", "protect.restore", "protect.rebuild_after", "protect.keep_deleted", "protect.warn_unprotected", "protect.ignore",
	"protect.no_clients", "protect.keep_stale", "protect.after_delay", "protect.after_timeout", "replication.activity_log",
}

// notShared lists the settings in sharedTables that a new host does not inherit, because they depend on devices that it may not
// have.
var notShared = []string{"failover.fence", "failover.watchdog"}

// Shared returns the settings that a new host of the cluster should inherit, as TOML values by key. Settings that have their
// default value are omitted.
func (c *Config) Shared() map[string]string {
	all := map[string]string{}
	defaultKeys := defaults().keys()
	for i, k := range c.keys() {
		if v := k.value.show(); v != "" && v != defaultKeys[i].value.show() && isShared(k.name) {
			all[k.name] = v
		}
	}
	return all
}

// SharedEdits returns the edits that write another host's shared settings to a configuration file. It skips settings that this
// version does not know.
func SharedEdits(all map[string]string) (edits []Edit) {
	for _, k := range defaults().keys() {
		if v, ok := all[k.name]; ok && isShared(k.name) {
			edits = append(edits, Edit{k.name, v})
		}
	}
	return edits
}

// Inherited returns a human-readable list of the tables and settings that a new host inherits when it joins.
func Inherited() (names []string) {
	for _, table := range sharedTables {
		name := "[" + table + "]"
		own := slices.DeleteFunc(slices.Clone(notShared), func(key string) bool { return !strings.HasPrefix(key, table+".") })
		if len(own) > 0 {
			name += ", except for " + strings.Join(own, " and ")
		}
		names = append(names, name)
	}
	return append(names, alsoShared...)
}

func isShared(key string) bool {
	table, _, _ := strings.Cut(key, ".")
	return slices.Contains(sharedTables, table) && !slices.Contains(notShared, key) || slices.Contains(alsoShared, key)
}
