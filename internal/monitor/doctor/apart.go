package doctor

import (
	"fmt"
	"strings"

	"ftagent/internal/ft/wire"
)

// checkClusterIDs reports hosts that see each other through gossip but belong to different clusters.
func checkClusterIDs(r *examination) []Finding {
	ids, hosts := groupHosts(r.reports, func(c wire.Checkup) string { return string(c.Cluster) })
	var parts []string
	for _, id := range ids {
		if id != "" { // A host that has just joined reports no cluster ID.
			parts = append(parts, fmt.Sprintf("%s on %s", id, strings.Join(hosts[id], ", ")))
		}
	}
	if len(parts) < 2 {
		return nil
	}
	return []Finding{{
		"cluster", Error, "", "these hosts belong to different clusters: " + strings.Join(parts, "; "),
		"Each cluster protects only the guests of its own hosts.",
		"see \"Two clusters\" in man 7 ftagent",
	}}
}
