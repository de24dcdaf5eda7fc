package workflow

import (
	"fmt"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// An operator may pause the cluster during an incident, and must still be able to restore a guest. The leader makes no replicas during
// a pause, so such a restore ends without them, and says so beforehand.

// UnprotectedDuringPause says how a guest that is restored during a pause gets its replicas.
func (w Restoration) UnprotectedDuringPause() string {
	stays := w.Request.Guest + " stays unprotected, because the cluster is paused"
	if !w.Request.New {
		return stays + "; its replicas are resynced after ftctl resume"
	}
	return fmt.Sprintf("%s; run ftctl resume, and then %s", stays, w.protectCommand())
}

// protectCommand returns the command that gives a new guest the protection that it had at its last restore point.
func (w Restoration) protectCommand() string {
	command := "ftctl protect " + text.Shell(w.Request.Guest)
	if w.Archived.Wanted > 1 {
		command += fmt.Sprint(" --replicas ", min(w.Archived.Wanted, ft.MaxReplicas))
	}
	if priority := w.Archived.Start.Priority; priority != 0 {
		command += fmt.Sprint(" --priority ", priority)
	}
	for _, earlier := range w.Archived.Start.After {
		command += " --after " + text.Shell(earlier)
	}
	if w.Archived.Autostart {
		command += " && ftctl autostart " + text.Shell(w.Request.Guest) + " on"
	}
	return command
}
