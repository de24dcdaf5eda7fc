package lease

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

// observed returns a check of a running primary whose secondary of generation 3 is in sync, after some changes.
func observed(kind ft.Mechanism, changes ...func(*Observation)) Observation {
	o := Observation{FenceAfter: 10 * time.Second, Guest: ft.Guest{
		State:  ft.GuestRunning,
		Health: &ft.ReplicationHealth{Mode: "primary", Protection: ft.ProtectionProtected, For: time.Minute},
		Pair:   &ft.PairMetadata{Role: ft.RolePrimary, Mechanism: kind, Replication: &ft.Replication{Generation: 3, State: ft.ProtectionProtected}},
	}}
	for _, change := range changes {
		change(&o)
	}
	return o
}

// What a check leads to, in each state. "state action" is the result of the last of several equal checks.
func TestNext(t *testing.T) {
	const mirror, colo = ft.MechanismMirror, ft.MechanismCOLO
	cutOff := func(o *Observation) { o.SinceContact = o.FenceAfter }
	off := func(o *Observation) { o.Guest.State = ft.GuestShutOff }
	paused := func(o *Observation) { o.Guest.State = ft.GuestPaused }
	byUser := func(o *Observation) { o.PausedInLibvirt = true }
	busy := func(o *Observation) { o.Busy = true }
	joined := func(o *Observation) { o.Guest.Health.Joined = 4 }
	unasked := func(o *Observation) { o.Guest.Health = nil }
	stale := func(o *Observation) { o.Guest.Health.Generation = 2 }
	sent := func(o *Observation) { o.Guest.Health.Sent = true }
	lost := func(o *Observation) {
		o.Guest.Health.Mode, o.Guest.Health.Protection = "none", ft.ProtectionUnprotected
	}
	for _, tt := range []struct {
		name                   string
		o                      Observation
		outdated               int
		unknown, held, expired string
	}{
		{"in sync", observed(mirror), 0, "pending request", "held none", "expired request"},
		{"in lock-step", observed(colo), 0, "pending request", "held bind", "expired request"},
		{"in lock-step, with an order", observed(colo, busy), 0, "pending request", "held none", "expired request"},
		{"QEMU has not answered", observed(mirror, unasked), 0, "unknown none", "held none", "expired request"},
		{"QEMU has answered about the last replica", observed(mirror, lost, stale), 0, "unknown none", "held none", "expired none"},
		{"paused by an agent", observed(mirror, paused), 0, "expired request", "held none", "expired request"},
		{"paused by a user", observed(mirror, paused, byUser), 0, "pending request", "held none", "expired request"},
		{"paused for a checkpoint", observed(colo, paused), 0, "pending request", "held bind", "expired request"},
		{"left by a switchover", observed(mirror, paused, sent), 0, "expired request", "expired request", "expired request"},
		{"in a switchover", observed(mirror, paused, sent, busy), 0, "expired request", "held none", "expired request"},
		{"its replica is lost", observed(mirror, lost), 0, "pending request", "held drop", "expired request"},
		{"its replica is lost and outdated", observed(mirror, lost), 3, "pending request", "held none", "expired request"},
		{"isolated", observed(mirror, cutOff), 0, "pending pause", "held pause", "expired pause"},
		{"isolated, and QEMU has not answered", observed(colo, cutOff, unasked), 3, "pending pause", "held pause", "expired pause"},
		{"isolated and standalone", observed(mirror, cutOff, lost), 3, "pending none", "held none", "expired pause"},
		{"isolated, and an order makes a replica", observed(mirror, cutOff, lost, busy), 3, "pending none", "held none", "expired pause"},
		{"isolated, and an order has attached a replica", observed(mirror, cutOff, lost, busy, joined), 3, "pending pause", "held pause", "expired pause"},
		{"isolated, and an order makes a COLO secondary", observed(colo, cutOff, lost, busy), 3, "pending pause", "held pause", "expired pause"},
		{"stopped", observed(mirror, off), 0, "pending check", "pending check", "pending check"},
		{"stopped and isolated", observed(mirror, off, cutOff), 0, "pending none", "pending none", "pending none"},
	} {
		for state, want := range map[State]string{Unknown: tt.unknown, Held: tt.held, Expired: tt.expired} {
			l, action := Lease{state: state, outdatedUpTo: tt.outdated}, ActionNone
			for range longPauseChecks {
				action = l.Next(tt.o)
			}
			if got := fmt.Sprint(l.State(), " ", action); got != want {
				t.Errorf("%s, lease %v: got %q, want %q", tt.name, state, got, want)
			}
			if found := state != Expired && l.Paused(); l.replicaSuspect != found {
				t.Errorf("%s, lease %v: the replica is suspect: %v, want %v", tt.name, state, l.replicaSuspect, found)
			}
		}
	}
}

// Only the leader grants a lease. A pause that was not caused by missing heartbeats ends only when the leader allows it or the
// guest's process exits.
func TestOnlyTheLeaderLetsAGuestRun(t *testing.T) {
	for from, row := range transitions {
		for e, to := range row {
			was, is := Lease{state: State(from)}, Lease{state: to}
			leader := event(e) == eventGranted || event(e) == eventSwitchover
			heartbeats := event(e) == eventRenewed && was.state == Lapsed && to == Pending
			if !leader && !heartbeats && (to == Held && was.state != Held || was.Paused() && !is.Paused() && event(e) != eventStopped) {
				t.Errorf("event %d takes a lease from %v to %v", e, was.state, to)
			}
		}
	}
}

func TestTheDesignShowsTheTransitions(t *testing.T) {
	design, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	for from, row := range transitions {
		line := fmt.Sprintf("| **%v** |", State(from))
		for _, to := range row {
			if to != State(from) {
				line += " " + to.String()
			}
			line += " |"
		}
		if !strings.Contains(string(design), line+"\n") {
			t.Errorf("DESIGN.md lacks the row %s", line)
		}
	}
}
