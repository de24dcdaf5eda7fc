package ft

import (
	"fmt"
	"time"
)

// Remedy is what the leader does about a protected guest that is down because its QEMU has crashed or was killed.
type Remedy string

// The remedies. A host acts only on RemedyRestart, so a newer leader can safely add others.
const (
	RemedyNone     Remedy = ""         // the guest is not down after a crash
	RemedyRestart  Remedy = "restart"  // the guest's host starts it, once
	RemedyFailover Remedy = "failover" // the guest is started from its replica
	RemedyOperator Remedy = "operator" // an operator must act, because failover.mode is not auto or the cluster is paused
	RemedyGivenUp  Remedy = "given-up" // the guest has crashed too often to be restarted
)

// Crashes describes a series of crashes of one guest. The series ends when the guest has run for a while, or when an operator
// stops it.
type Crashes struct {
	// Remedy is what happens to the guest while it is down: `restart` on its host, `failover` to its replica, or nothing,
	// because it waits for an `operator` or was `given-up`. Omitted if the guest is not down.
	Remedy   Remedy    `json:"remedy,omitempty"`
	Restarts int       `json:"restarts,omitempty"` // Restarts is the number of times that a leader has restarted the guest on the host where it crashed.
	Host     HostID    `json:"host,omitempty"`     // the host on which the series began
	At       time.Time `json:"at,omitzero"`        // when the remedy was chosen, by the clock of the leader
}

// NeedsOperator reports whether the guest stays down until an operator starts it.
func (c Crashes) NeedsOperator() bool { return c.Remedy == RemedyOperator || c.Remedy == RemedyGivenUp }

// Text describes the crash of a guest on the given host, and what happens next. It returns an empty string if the guest is not
// down after a crash.
func (c Crashes) Text(on HostID) string {
	text := fmt.Sprintf("its QEMU crashed on %s", on)
	switch c.Remedy {
	case RemedyRestart:
		return text + ", and it is being restarted there"
	case RemedyFailover:
		if c.Restarts > 0 {
			text += " repeatedly"
		}
		return text + ", and it is being started from its replica"
	case RemedyOperator:
		return text + ", and it is restarted only if failover.mode is auto and the cluster is not paused"
	case RemedyGivenUp:
		return text + " repeatedly, and it will not be restarted again"
	case RemedyNone:
	}
	return ""
}

// StopOf returns why the guest g is not running, combining its host's latest report g with the receiver, the state that the
// ledger last stored. The stored state is needed because libvirt forgets the reason when it restarts, and when a start fails. A
// guest that is being started has the state GuestIncoming, and keeps its earlier reason until it runs.
func (last LastKnownGuest) StopOf(g Guest) Stop {
	wasRunning := last.Host != "" && last.Stopped == StopNone
	switch {
	case last.Stopped == StopSaved && (g.StartDue || g.State == GuestIncoming): // The saved memory still exists, and a failover would lose it.
		return StopSaved
	case g.StartFailure != nil && g.Stopped != StopSaved:
		return StopWithdrawn
	case last.Stopped == StopPaused && g.Stopped == StopCrashed:
		return StopCrashedInPause
	case last.Stopped == StopCrashedInPause && (g.Stopped == StopCrashed || g.StopUnknown):
		return StopCrashedInPause
	case last.Stopped == StopCrashed && (g.StopUnknown || g.State == GuestIncoming):
		return StopCrashed
	case g.StopUnknown && (wasRunning || last.Stopped == StopFoundOff):
		return StopFoundOff
	}
	return g.Stop()
}
