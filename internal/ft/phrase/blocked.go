package phrase

import (
	"fmt"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// standaloneCommand is the part of BlockedByReplica's text by which IsBlockedByReplica recognizes it. It must not change (see
// wire/rollingupgrade.go).
const standaloneCommand = " ftctl standalone "

// BlockedByReplica returns the reason that a host reports for a guest that cannot write until its lost replica is outdated. why
// says what has happened to the replica.
func BlockedByReplica(why, guest string, host ft.HostID) string {
	return fmt.Sprintf("%s. It waits for a leader, or for%s%s on %s", why, standaloneCommand, text.Shell(guest), host)
}

// IsBlockedByReplica reports whether a reason is one of BlockedByReplica.
func IsBlockedByReplica(reason string) bool { return strings.Contains(reason, standaloneCommand) }
