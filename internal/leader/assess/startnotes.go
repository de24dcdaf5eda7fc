package assess

import (
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// Before a mirrored guest is started or resized, its host stores a note in the ledger (see ft.StartNote). This file has what the
// leader does about an open note. The guest's host ends the note when the start has failed, or when it has attached or outdated
// the replicas.

// StartNoteAge is the age after which a heartbeat ends a note. An earlier heartbeat may have come from the guest's previous
// process, or from a start on a busy host that has joined its replica and does not require it yet.
const StartNoteAge = 4 * time.Minute

// riskOfOpenStart returns a warning if the guest may have written without the failover target, in a start or a resize.
func (a *Assessment) riskOfOpenStart() ft.Reason {
	note := a.record.StartNote
	if !note.IsOpen() {
		return ft.Reason{}
	}
	if note.Resize {
		return reasons.LostDuringResize.With(a.primaryHost, a.target.Host.Host)
	}
	return reasons.LostDuringStart.With(a.primaryHost, a.target.Host.Host)
}

// isLostAfterStart reports whether the guest's host became unreachable just after a start, which is then the last that
// anyone is known to have wanted of the guest. The note also stays open if the guest is stopped at once, so it does not count if
// the ledger has recorded a stop since, or the host has reported much later.
func (a *Assessment) isLostAfterStart(host ft.HostID) bool {
	note, lastKnown := a.record.StartNote, &a.record.LastKnown
	if !note.IsOpen() || host != a.record.Host || !a.hostIsUnreachable() {
		return false
	}
	if lastKnown.Stopped == ft.StopPaused {
		return false
	}
	isStoppedSince := lastKnown.Stopped != ft.StopNone && lastKnown.Since.After(note.At)
	return !isStoppedSince && a.lastReport().Sub(note.At) < StartNoteAge
}
