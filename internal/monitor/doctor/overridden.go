package doctor

import (
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/ft/phrase"
)

// checkOverridden reports the values in the hosts' files that have no effect, because the cluster has a different value. Hosts
// with the same value share one finding.
func checkOverridden(r *examination) (all []Finding) {
	hosts := map[string][]string{}
	keys := map[string]string{}
	for _, c := range r.reports {
		for _, s := range c.Overridden {
			what := fmt.Sprintf("%s is %s for the whole cluster, which overrides %s in ftagent.toml", s.Key, s.Value, s.Overrides)
			hosts[what] = append(hosts[what], string(c.Host))
			keys[what] = s.Key
		}
	}
	for _, what := range slices.Sorted(maps.Keys(hosts)) {
		all = append(all, Finding{
			Code: "settings-overridden", Severity: Note, What: what + " on " + phrase.SomeOf(hosts[what]),
			Why: "The value in the file has no effect until the cluster value is unset.",
			Do:  "remove the value from the file, or run ftctl config unset " + keys[what],
		})
	}
	return all
}
