package fdmatrix

import (
	"slices"
	"strings"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// A guest can be restricted to its allowed hosts (ft.AllowedHosts). A pair with a copy on any other host is not compliant, even if
// its copies are in different fault domains.

// Disallows reports whether the allowed hosts of pair p exclude host h. It returns false if h is -1, which stands for no host.
func (t *Table) Disallows(p, h int) bool {
	return h >= 0 && !t.Snapshot.Pairs[p].AllowedHosts.Permits(&t.Snapshot.Hosts[h])
}

// HasDisallowedReplica reports whether a secondary of pair p is on a host that is not allowed.
func (t *Table) HasDisallowedReplica(p int) bool {
	if len(t.Snapshot.Pairs[p].AllowedHosts) == 0 {
		return false
	}
	return slices.ContainsFunc(t.Rows[p].Secondaries(), func(h int) bool { return t.Disallows(p, h) })
}

// hasDisallowedCopy reports whether the guest of pair p, or one of its secondaries, is on a host that is not allowed.
func (t *Table) hasDisallowedCopy(p int) bool {
	return t.Disallows(p, t.Rows[p].Primary) || t.HasDisallowedReplica(p)
}

// disallowedProblem names the copies of pair p that are on hosts that are not allowed.
func (t *Table) disallowedProblem(p int) problem {
	if !t.hasDisallowedCopy(p) {
		return problem{}
	}
	row := t.Rows[p]
	var places []string
	if t.Disallows(p, row.Primary) {
		places = append(places, "it is on "+string(t.Snapshot.Hosts[row.Primary].Name))
	}
	var replicas []string
	for _, h := range row.Secondaries() {
		if t.Disallows(p, h) {
			replicas = append(replicas, string(t.Snapshot.Hosts[h].Name))
		}
	}
	if len(replicas) > 0 {
		places = append(places, "it has a "+phrase.Secondary(t.Snapshot.Pairs[p].Mechanism)+" on "+strings.Join(replicas, " and "))
	}
	const outside = "outside its allowed hosts"
	full := strings.Join(places, " and ") + ", " + outside
	return problem{full, overview.ShortReason{Brief: full, Common: "a copy is " + outside}}
}
