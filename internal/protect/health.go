package protect

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// Health is what we know about one half that runs on this host. It receives QEMU's events and answers with their times,
// and judges them. It sends no queries itself.
type Health struct {
	Role   ft.Role
	State  ft.Protection // according to the metadata
	Mirror bool          // a mirrored pair: its disks are copied, and there are no checkpoints
	// Generation is that of the copy that the events are about.
	Generation int

	outdated  string         // why the secondary must not take over
	fenced    string         // why the host of a mirrored guest's copy has fenced it
	behind    string         // what a takeover would lack
	suspended *ft.Suspension // of the mirroring; nil: it was not suspended since the last copy

	since time.Time // when the verdict last changed
	last  ft.ReplicationHealth

	begun      time.Time // when the half was first watched
	asked      time.Time // when QEMU last answered
	qemu       State
	stopped    bool
	checkpoint time.Time // time of the last checkpoint, or when COLO was first seen
	seen       bool      // whether there was a checkpoint
	exit       string    // why COLO ended by itself
	anew       bool      // the guest was reset since COLO began
	alone      string    // why the primary was made to run alone
	silent     time.Time // since when the other half's host answers nobody
	closed     time.Time // since when a mirrored guest has no connection to its copy
	renewed    bool      // a restart of the copy's process was requested since then
	hung       time.Time // since when the process of a mirrored guest's copy does not answer
	cut        time.Time // since when nothing that a mirrored guest writes arrives at its copy
	waits      time.Time // since when a mirrored guest's writes may be waiting for its copy
	waitedTill time.Time // when they last seemed to go on
	waitedFrom time.Time // since when they may have waited then
	bad        string    // what is wrong with the copy of the disk
	badAt      time.Time
	early      int    // generation of a newer copy that lacks a write: it has joined, and the metadata do not name it yet
	own        string // why a write to the guest's own disk failed
	ownAt      time.Time
	paused     bool      // until nobody can start a copy that lacks a write
	links      string    // the connections to the copy, as stored
	linksSeen  string    // and as they were seen last
	deaf       time.Time // when a replica was heard again after longer than writes wait
	unlinked   bool      // nothing is stored about them
}

// Marked takes the state from the metadata, and forgets what was seen of another generation, or in another role.
func (v *Health) Marked(m ft.PairMark) {
	if v.Role != ft.RoleUnset && v.Role != m.Role {
		v.qemu = State{} // a guest that has just gone on where its copy was looks as if it ran alone
	}
	if v.Mirror = m.Mechanism == ft.MechanismMirror; v.Mirror && v.Generation != m.Replication.Generation {
		v.bad, v.own = "", ""
		if v.early != 0 && v.early == m.Replication.Generation {
			v.bad = missedEarly
		}
		v.NoCopy()
	}
	v.Role, v.State, v.Generation, v.suspended = m.Role, m.Replication.State, m.Replication.Generation, m.Replication.Suspended
}

const missedEarly = "a write to the replica has failed at the end of its resync"

// badFor is how long one error report makes a copy's disk count as bad. If the link to a secondary is still bad, the
// next write reports it again.
const badFor = 30 * time.Second

// ownFor is how long a guest's own disk counts as bad after a failed write. It is longer, because the guest may not try
// again by itself.
const ownFor = 10 * time.Minute

// Event handles an event from QEMU.
func (v *Health) Event(now time.Time, e qmp.Event) {
	var data struct {
		Mode   string `json:"mode"`
		Reason string `json:"reason"`
		Node   string `json:"node-name"`
		Error  string `json:"error"`
		Device string `json:"device"`
		Op     string `json:"operation"`
		Type   string `json:"type"`
	}
	_ = json.Unmarshal(e.Data, &data) // an event without data is fine
	switch e.Event {
	case "STOP":
		v.stopped = true
	case "RESUME":
		if v.stopped {
			v.checkpoint, v.seen = now, true
		}
		v.stopped = false
	case "COLO_EXIT":
		v.exit = ""
		if data.Reason == "error" {
			v.exit = "COLO has ended with an error: the other half is lost, or cannot be reached"
		}
	case "RESET": // a secondary resets before each checkpoint, but QEMU sends no event for that
		v.anew = v.qemu.Mode == "primary"
	case "QUORUM_REPORT_BAD":
		if g := generationOf(data.Node, "nbd"); g > v.Generation {
			v.early = g
		}
		if isCopy(data.Node) && (!v.Mirror || generationOf(data.Node, "nbd") == v.Generation) {
			v.bad, v.badAt = fmt.Sprintf("writes to the secondary's disk fail (%s): %s", data.Node, data.Error), now
		} else if v.Role == ft.RolePrimary && !isCopy(data.Node) && data.Type != "read" {
			v.own, v.ownAt = data.Error, now
		}
	case "BLOCK_JOB_ERROR":
		if v.Mirror && !strings.HasPrefix(data.Device, variablesExport) {
			return // of a backup, or of a copy that is still being made
		}
		if g := generationOf(data.Device, variablesExport); g > v.Generation {
			v.early = g
		}
		v.bad, v.badAt = fmt.Sprintf("the copy of the disk fails (%s of %s)", data.Op, data.Device), now
	}
}

// Lacks reports whether an event says that the copy of a mirrored guest lacks a write that the guest believes to be done.
func (v *Health) Lacks(e qmp.Event) bool {
	return e.Event == "QUORUM_REPORT_BAD" && v.Mirror && v.Role == ft.RolePrimary && v.bad != "" && v.qemu.Mode == "primary"
}

// Poll takes QEMU's answers to the regular queries.
func (v *Health) Poll(now time.Time, st State) {
	began := st.Mode != "none" && v.qemu.Mode != st.Mode
	if began {
		v.exit, v.bad, v.anew, v.alone = "", "", false, "" // these were about another secondary
		if !v.seen || v.checkpoint.Before(v.asked) {       // from an earlier COLO
			v.checkpoint, v.seen = now, false // the first checkpoint has as much time as any other
		}
	}
	if began && st.Mode == "primary" && !v.deaf.IsZero() && now.Sub(v.deaf) < silentAfter { // it may have been the primary for all that time
		v.bad, v.badAt = unheardOf, now
	}
	if st.Mode == "none" {
		v.exit, v.anew = "", false
	}
	if v.early > st.Joined { // it was given up, and the next one may have its number
		v.early = 0
	} else if v.early != 0 && v.early == v.Generation && v.bad == "" {
		v.bad = missedEarly
	}
	v.qemu, v.asked = st, now
}

// Opened notes that a new session was opened. We missed the checkpoints before it, so none counts as overdue because of
// that.
func (v *Health) Opened(now time.Time) { v.checkpoint = now }

// Unheard notes that nobody has received QEMU's events until now. If a mirrored guest's writes have been waiting for its
// copy for late by then, they may have failed, and QEMU cannot be asked about that afterwards.
func (v *Health) Unheard(now time.Time, late time.Duration) {
	if v.Mirror && v.Role == ft.RolePrimary && v.bad == "" && late > 0 && v.waited(now) >= late {
		v.bad, v.badAt = unheardOf, now
	}
	if v.Mirror && v.Role == ft.RoleSecondary && late > 0 && !v.asked.IsZero() && now.Sub(v.asked) >= late {
		v.deaf = now
	}
}

// Obsolete notes that the ledger says, or may say, that this secondary is obsolete. So the primary must leave it, even if
// it is well.
func (v *Health) Obsolete() {
	const why = "the leader may have recorded that this secondary is obsolete"
	if v.Mirror && v.bad == "" {
		v.bad = why
	} else if !v.Mirror && v.exit == "" {
		v.exit = why
	}
}

// Another notes that the events so far were about an earlier secondary.
func (v *Health) Another(now time.Time) {
	v.exit, v.bad, v.anew, v.checkpoint = "", "", false, now
}

// Over reports whether the secondary is useless even if its own host says that it is well: COLO ended by itself with an
// error, or the guest was reset. It is always true for a mirrored guest.
func (v *Health) Over() bool { return v.exit != "" || v.anew || v.Mirror }

// Silence notes whether the other half's host answers nobody.
func (v *Health) Silence(now time.Time, silent bool) { since(&v.silent, now, silent) }

// Closed notes whether the connection between a mirrored guest and its copy is closed.
func (v *Health) Closed(now time.Time, closed bool) {
	since(&v.closed, now, closed)
	v.renewed = v.renewed && closed
}

// Parted reports, once, that a copy's process may have stopped listening: the guest's writes wait for it, and have
// not failed yet. A guest that was restarted does not write to its old copy, and must not be connected to it again.
func (v *Health) Parted(now time.Time) bool {
	is := v.Role == ft.RolePrimary && v.Mirror && v.qemu.Mode == "primary" && v.bad == "" && v.silent.IsZero() && !v.closed.IsZero() && now.After(v.closed) && !v.renewed
	v.renewed = v.renewed || is
	return is
}

// Renewed notes that the copy's process listens again. The guest reconnects by itself.
func (v *Health) Renewed(now time.Time) { v.closed = now }

// Hung notes whether the process of a mirrored guest's copy exists but does not answer.
func (v *Health) Hung(now time.Time, hung bool) { since(&v.hung, now, hung) }

// Cut notes whether nothing that a mirrored guest writes arrives at its copy any more, although they are still connected.
func (v *Health) Cut(now time.Time, cut bool) { since(&v.cut, now, cut) }

// Waits notes whether a mirrored guest's writes may be waiting for its copy. This lasts from the first sign of trouble
// until the copy is known to be well, even if its process is restarted meanwhile.
func (v *Health) Waits(now time.Time, known bool) {
	switch { // it has been silent for that long before anybody said so
	case !v.hung.IsZero():
		now = now.Add(-silentAfter)
	case !v.cut.IsZero():
		now = now.Add(-cutAfter)
	}
	is := !v.closed.IsZero() || !v.hung.IsZero() || !v.cut.IsZero() || !v.silent.IsZero()
	switch {
	case !is && known && !v.waits.IsZero():
		v.waitedFrom, v.waitedTill, v.waits = v.waits, now, time.Time{}
	case !is || !v.waits.IsZero():
	case !v.hung.IsZero() && !now.After(v.waitedTill.Add(2*watchEvery)): // it only seemed well: its process already hung
		v.waits = v.waitedFrom
	default:
		v.waits = now
	}
}

// waited returns how long a mirrored guest's writes may have been waiting for its copy.
func (v *Health) waited(now time.Time) time.Duration {
	if v.waits.IsZero() {
		return 0
	}
	return now.Sub(v.waits)
}

// NoCopy notes that a mirrored guest has no copy that it could wait for.
func (v *Health) NoCopy() {
	v.closed, v.hung, v.cut, v.waits, v.waitedTill, v.renewed = time.Time{}, time.Time{}, time.Time{}, time.Time{}, time.Time{}, false
}

// since records when a condition began, and clears the time when it ends.
func since(at *time.Time, now time.Time, is bool) {
	switch {
	case !is:
		*at = time.Time{}
	case at.IsZero():
		*at = now
	}
}

// Alone notes that the primary was made to run alone, and why.
func (v *Health) Alone(why string) { v.exit, v.bad, v.anew, v.alone = "", "", false, why }

// resetReason: the secondary's devices do not notice when the guest's drivers enable them again. See booted.
const resetReason = "the guest was reset: this secondary would have no network after a failover"

// cutAfter is how long it takes until Unanswered says so.
const cutAfter = 2 * time.Second

// silentAfter is how long QEMU's monitor may be silent before we report it.
const silentAfter = 5 * time.Second

// Judge returns the current verdict. late is the age at which a checkpoint is overdue, or how long writes of a mirrored
// guest may wait for its copy (0: no limit).
func (v *Health) Judge(now time.Time, late time.Duration) ft.ReplicationHealth {
	h := ft.ReplicationHealth{Mode: v.qemu.Mode, Generation: v.qemu.Generation, Joined: v.qemu.Joined, Stands: (v.qemu.Mode == "none" || v.Mirror) && v.qemu.Run == "paused"}
	if h.Sent = v.Mirror && v.Role == ft.RolePrimary && v.qemu.Run == "postmigrate"; h.Sent {
		h.Stands = true
	}
	if v.Role == ft.RolePrimary && (v.qemu.Run == "io-error" || now.Sub(v.ownAt) < ownFor) {
		h.OwnDisk = v.own
	}
	h.Runs = v.Mirror && v.Role == ft.RoleSecondary && v.qemu.Running
	if v.seen {
		h.Checkpoint = max(now.Sub(v.checkpoint), time.Millisecond)
	}
	if !v.closed.IsZero() {
		h.Apart = now.Sub(v.closed)
	}
	if v.Role == ft.RolePrimary && v.Mirror && !v.waits.IsZero() {
		h.Apart = v.waited(now)
	}
	in := v.qemu.Mode == "primary" || v.qemu.Mode == "secondary"
	switch {
	case v.asked.IsZero() && (v.begun.IsZero() || now.Sub(v.begun) <= silentAfter):
		h.Protection, h.Reason = ft.ProtectionUnknown, "QEMU has not answered yet"
	case v.silence(now) > silentAfter:
		h.Protection, h.Reason = ft.ProtectionDegraded, fmt.Sprintf("QEMU's monitor does not answer, for %v", v.silence(now).Round(time.Second))
		h.Hangs = true
	case v.qemu.Mode == "":
		h.Protection, h.Reason = ft.ProtectionUnknown, "QEMU has not answered since the halves changed places"
	case in && v.Mirror:
		if h.Reason = v.apart(now, late); h.Reason != "" {
			h.Protection = ft.ProtectionDegraded
		} else if v.State != ft.ProtectionMoving && v.behind != "" {
			h.Protection, h.Reason = ft.ProtectionDegraded, v.behind
		} else if h.Protection = ft.ProtectionProtected; v.State == ft.ProtectionMoving {
			h.Protection = v.State
		}
	case in && v.exit != "":
		h.Protection, h.Reason = ft.ProtectionDegraded, v.exit
	case in && v.anew:
		h.Protection, h.Reason = ft.ProtectionDegraded, resetReason
	case in && !v.silent.IsZero() && v.checkpoint.Before(v.silent):
		h.Protection, h.Reason = ft.ProtectionDegraded, "the host of its primary answers to nobody"
	case in && now.Sub(v.checkpoint) > late:
		h.Protection, h.Reason = ft.ProtectionDegraded, fmt.Sprintf("no checkpoint for %v", now.Sub(v.checkpoint).Round(100*time.Millisecond))
	case in && v.bad != "" && now.Sub(v.badAt) < badFor:
		h.Protection, h.Reason = ft.ProtectionDegraded, v.bad
	case in && v.State == ft.ProtectionMoving:
		h.Protection = ft.ProtectionMoving
	case in && v.seen:
		h.Protection = ft.ProtectionProtected
	case in:
		h.Protection, h.Reason = ft.ProtectionSeeding, "in COLO, before its first checkpoint"
	case v.Role == ft.RoleSecondary:
		h.Protection, h.Reason = ft.ProtectionSeeding, "waits for its primary"
	case v.State == ft.ProtectionSeeding:
		h.Protection = ft.ProtectionSeeding
	case v.State == ft.ProtectionMoving:
		h.Protection, h.Reason = ft.ProtectionUnprotected, "memory is copied to the new secondary"
	case h.Stands:
		h.Protection, h.Reason = ft.ProtectionUnprotected, "its guest stands"
	default:
		h.Protection, h.Reason = ft.ProtectionUnprotected, "it runs alone"
		if v.suspended != nil && !v.suspended.Over(now) {
			h.Reason = v.suspended.String()
		}
		if v.alone != "" {
			h.Reason += ": " + v.alone
		}
	}
	if h.Protection != v.last.Protection || v.since.IsZero() {
		v.since = now
	}
	h.For = now.Sub(v.since)
	v.last = h
	return h
}

// silence returns how long QEMU's monitor has not answered.
func (v *Health) silence(now time.Time) time.Duration {
	if v.asked.IsZero() {
		return now.Sub(v.begun)
	}
	return now.Sub(v.asked)
}

// Lost returns why the primary must leave its secondary, or an empty string: COLO broke, the guest was reset, or there
// are no more checkpoints. late is the same as for Judge.
func (v *Health) Lost(now time.Time, late time.Duration) string {
	switch {
	case v.Role != ft.RolePrimary || v.qemu.Mode != "primary":
		return ""
	case v.Mirror:
		return v.apart(now, late)
	case v.exit != "":
		return v.exit
	case v.anew:
		return resetReason
	case now.Sub(v.checkpoint) > late:
		return fmt.Sprintf("no checkpoint for %v: the secondary hangs, or cannot be reached", now.Sub(v.checkpoint).Round(100*time.Millisecond))
	}
	return ""
}

// apartFor is how long a mirrored guest and its copy may be disconnected before we report it. The guest's writes wait
// meanwhile, and continue by themselves.
const apartFor = 4 * time.Second

// apart returns why a mirrored guest and its copy are no longer identical, or may soon not be.
func (v *Health) apart(now time.Time, late time.Duration) string {
	long := func(since time.Time) bool { return !since.IsZero() && now.Sub(since) >= apartFor }
	switch {
	case v.suspended != nil && v.Role == ft.RolePrimary: // by an agent that was stopped before it had left the copy
		return "its mirroring is suspended"
	case v.State == ft.ProtectionUnprotected && v.Role == ft.RolePrimary && v.qemu.Generation == v.Generation:
		return "an order that failed or was stopped has ended it" // and QEMU did not answer when the guest was to leave it
	case v.outdated != "":
		return v.outdated
	case v.fenced != "":
		return v.fenced
	case v.bad != "":
		return v.bad
	case long(v.silent) && v.Role == ft.RolePrimary:
		return "the host of its copy answers to nobody"
	case long(v.silent):
		return "the host of its primary answers to nobody"
	case long(v.hung):
		return "the process of its copy hangs"
	case long(v.cut):
		return "what it writes does not arrive on the host of its copy: is the network between them cut?"
	case long(v.closed):
		return fmt.Sprintf("the connection between the guest and its copy is closed, for %v", now.Sub(v.closed).Round(time.Second))
	case late > 0 && v.Role == ft.RolePrimary && v.waited(now) >= late: // one trouble followed another
		return fmt.Sprintf("the copy has not been well for %v", v.waited(now).Round(time.Second))
	}
	return ""
}
