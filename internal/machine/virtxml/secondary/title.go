package secondary

import (
	"fmt"
	"strings"

	"ftagent/internal/ft"
)

// titlePrefix begins the title of a secondary, which virt-manager, Cockpit and virsh list --title show.
const titlePrefix = "ftagent: "

// titleOf returns the title of a secondary, which warns users that the paused domain is not their guest.
func titleOf(guest string, meta ft.PairMetadata) string {
	what := "COLO secondary"
	// A mirrored guest's secondary has only a copy of the disks.
	if meta.Mechanism.Has(ft.DiskReplica) {
		what = "replica"
	}
	return fmt.Sprintf("%s%s of %s, which runs on %s; do not resume, start or edit it", titlePrefix, what, guest, meta.Replication.Peer.Host)
}

// userTitle returns title, or an empty string if ftagent has set it for a secondary.
func userTitle(title string) string {
	if strings.HasPrefix(title, titlePrefix) {
		return ""
	}
	return title
}
