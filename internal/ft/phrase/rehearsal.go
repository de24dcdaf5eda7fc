package phrase

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// RemoveRehearsal is the command that removes a rehearsal, on the archive or in the cluster.
const RemoveRehearsal = "ftctl restore --isolated --remove"

// Rehearsal says how many guests a rehearsal has on which host, and how to remove them.
func Rehearsal(guests []overview.RehearsedGuest) string {
	var hosts []ft.HostID
	for _, g := range guests {
		if !slices.Contains(hosts, g.Host) {
			hosts = append(hosts, g.Host)
		}
	}
	return fmt.Sprintf("%s on %s; to remove it: %s", Count(len(guests), "guest"), SomeHosts(hosts), RemoveRehearsal)
}
