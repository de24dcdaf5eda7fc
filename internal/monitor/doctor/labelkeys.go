package doctor

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
)

// labelKeys finds hosts that lack a label other than the levels, such as power, or have it under a misspelt name. The keys
// in use are those of policy.separation, and those that most hosts have.
func labelKeys(r *round) (all []Finding) {
	var policy, used []string
	if r.Status != nil {
		for _, k := range r.Status.Keys {
			policy = append(policy, k.Key)
		}
	}
	count := map[string]int{}
	for _, c := range r.found {
		for _, key := range c.Labels.More.Keys() {
			count[key]++
		}
	}
	for key, n := range count {
		if 2*n > len(r.found) && n > 1 {
			used = append(used, key)
		}
	}
	used = append(used, policy...)
	slices.Sort(used)
	used = slices.Compact(used)
	for _, c := range r.found {
		var others []string // its labels that hardly any host has
		for _, key := range c.Labels.More.Keys() {
			if !slices.Contains(used, key) {
				others = append(others, key)
			}
		}
		for _, key := range used {
			if c.Labels.More.Values(key) != nil {
				continue
			}
			f := Finding{
				"label-missing", Warning, c.Host, fmt.Sprintf("it has no %s label", key),
				fmt.Sprintf("The placement of its guests is unknown, and no replica is moved to it, because policy.separation has %s.", key),
				fmt.Sprintf("set %s under [host.labels] in its ftagent.toml, then systemctl reload ftagent", key),
			}
			if !slices.Contains(policy, key) {
				f.Severity, f.Why = Note, fmt.Sprintf("Most hosts have one. What the loss of one %s would do is not known for this host.", key)
			}
			if meant := misspelt(key, others); meant != "" {
				f.Code, f.Severity = "label-spelling", Warning
				f.What = fmt.Sprintf("it has no %s label, but one that is called %s", key, meant)
				f.Do = fmt.Sprintf("rename %s to %s under [host.labels] in its ftagent.toml, then systemctl reload ftagent", meant, key)
			}
			all = append(all, f)
		}
	}
	return all
}

// misspelt returns the label that is probably meant to be key, or "". Two exchanged letters are two changes.
func misspelt(key string, others []string) string {
	i := slices.IndexFunc(others, func(o string) bool { return text.Distance(o, key) <= min(2, len(key)/2) })
	if i < 0 {
		return text.Nearest(key, others)
	}
	return others[i]
}
