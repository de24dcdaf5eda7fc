package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/contact"
)

func viaRelay(g *ft.Guest) {
	g.Pair.Mechanism, g.Pair.Replication.ReplicaRequired = ft.MechanismMirror, true
}

// requiredWorld returns a world in mode auto in which the guest web serves on host-e, and has a required replica on host-b. No
// host has a watchdog or a fence device.
func requiredWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.with.Failover = leader.FailoverSettings{Mode: leader.FailoverAuto, Quiet: 19 * time.Second}
	w.commit(ledger.Entry{Kind: ledger.EntryLedger, Version: ft.LedgerNewest, Ledger: &w.ledger})
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay)
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay)
	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}})
	w.want()
	return w
}

// loss describes what happens to host-e after web's last heartbeat. Its zero value is a power cut. The duration never is longer
// than any test.
type loss struct {
	reports         time.Duration // its agent goes on reporting for so long
	replica, leader time.Duration // its kernel answers the replica's host, and the leader, for so long
	heartbeats      bool          // the heartbeats continue after all
	set             []func(*ft.Guest)
}

const never = time.Hour

// live lets a minute pass after the last heartbeat. It returns when the failover of web began, or 0 if it did not. Membership
// declares host-e dead eight seconds after its last report.
func (w *world) live(l loss) time.Duration {
	w.t.Helper()
	e := w.hosts["host-e"]
	for apart := 500 * time.Millisecond; apart <= time.Minute; apart += 500 * time.Millisecond {
		w.after(500 * time.Millisecond)
		if e != nil {
			e.silent, e.dark = apart > l.reports, apart > l.leader
			if apart >= l.reports+8*time.Second {
				e.state = ft.StateDead
			}
		}
		missing := func(g *ft.Guest) {
			if !l.heartbeats && apart >= 2*time.Second {
				g.Health.Protection, g.Health.DisconnectedFor, g.Health.PeerAliveFor, g.Health.PeerSilent = ft.ProtectionDegraded, apart, min(apart, l.replica), apart > l.replica
			}
		}
		w.putInstance("host-b", ft.RoleSecondary, 3, slices.Concat([]func(*ft.Guest){withPeer("host-e"), viaRelay, missing}, l.set)...)
		if slices.Contains(w.step(), begins) {
			return apart
		}
	}
	return 0
}

// The table of DESIGN.md, "A guest with a required replica".
func TestFailoverOfAGuestWithARequiredReplica(t *testing.T) {
	const s = time.Second
	with := func(set ...func(*ft.Guest)) loss { return loss{set: set} }
	shared := func(g *ft.Guest) { g.Pair.Replication.Shared = []string{"vda"} }
	required := func(g *ft.Guest) { g.Pair.Replication.RequireWatchdog = true }
	tolerant := func(g *ft.Guest) { g.Health.Tolerance = ft.Tolerance(12 * s) }
	exited := func(g *ft.Guest) { g.Health.GuestExited = g.Health.DisconnectedFor > 0 }
	primary := func(set ...func(*ft.Guest)) func(*world) {
		return func(w *world) {
			w.putInstance("host-e", ft.RolePrimary, 3, append([]func(*ft.Guest){withPeer("host-b"), viaRelay}, set...)...)
		}
	}
	judgedAsReplica := func(g *ft.Guest) {
		*g = ft.ReplicationHealth{Role: ft.RoleSecondary, Mode: "none", Runs: true}.Shown(*g)
	}
	arrivedAlone := func(g *ft.Guest) { g.Pair.Replication.State = ft.ProtectionUnprotected }
	fenced := func(w *world) { w.off(reportedVersion) }
	newLeader := func(w *world) { w.term, w.state, w.hosts["host-e"].mute = 4, leader.State{}, true }
	powerCut := func(w *world) { w.term, w.state = 4, leader.State{}; delete(w.hosts, "host-e") }
	tests := []struct {
		name   string
		before func(*world)
		loss   loss
		begins time.Duration // by itself; 0: never
		quiet  time.Duration
		// What an operator is told if it does not begin.
		unsafe, insist string
		confirm        bool
	}{
		{name: "its host loses power", begins: 3 * s},
		{name: "and had the leader", before: newLeader, begins: 3 * s},
		{name: "with its whole rack", before: func(w *world) { w.hosts["host-f"].state, w.hosts["host-e"].state = ft.StateDead, ft.StateDead }, begins: 3 * s},
		{name: "an armed watchdog is not waited for", before: watched, begins: 3 * s},
		{name: "its hosts tolerate more", before: primary(tolerant), loss: with(tolerant), begins: 13 * s},
		{name: "the replica's host has forgotten its promise", before: primary(tolerant), begins: 3 * s, quiet: 15 * s},
		{name: "a late report counts", loss: loss{reports: 2 * s}, begins: 5 * s},
		{name: "only the leader has lost the host", loss: loss{heartbeats: true}, unsafe: "still connected"},
		{name: "only the replica has lost it", loss: loss{reports: never, leader: never}, unsafe: "the guest is running on host-e"},
		{name: "its kernel answers the leader", loss: loss{leader: never}, unsafe: "still responds to the leader"},
		{name: "its kernel answers the replica's host", loss: loss{replica: never}, unsafe: "still responds to host-b"},
		{name: "its kernel answers, and it is forgotten", loss: loss{replica: never}, insist: "still responds to host-b", before: func(w *world) {
			w.hosts["host-e"].state = ft.StateDead
			w.commit(ledger.Entry{Kind: ledger.EntryForgetHost, Target: "host-e"})
		}},
		{name: "it is fenced, and another machine answers", before: fenced, loss: with(func(g *ft.Guest) { g.Health.PeerSilent = false }), begins: 8 * s},
		{name: "it outlives the beats for a moment", loss: loss{replica: 4 * s, leader: 4 * s}, begins: 5*s + s/2},
		{name: "it outlives them, as the replica's host has seen", loss: loss{replica: 7 * s}, insist: "if the guest was restarted"},
		{name: "it outlives them, as the leader has seen", loss: loss{leader: 7 * s}, insist: "if the guest was restarted"},
		{name: "its reports cover that time", before: primary(stoppedAs(ft.StopCrashed)), loss: loss{reports: 20 * s, replica: 20 * s, leader: 20 * s}, begins: 23 * s},
		{name: "its reports show a new process", before: primary(is(ft.ProtectionUnprotected, "none")), loss: loss{reports: 2 * s}, insist: "if the guest was restarted"},
		{name: "its last report has the health from before a switchover", before: primary(judgedAsReplica), loss: loss{reports: 2 * s}, begins: 5 * s},
		{name: "and it has arrived without a replica", before: primary(judgedAsReplica, arrivedAlone), loss: loss{reports: 2 * s}, insist: "if the guest was restarted"},
		{name: "its owner had shut it off", before: primary(stoppedAs(ft.StopShutOff)), insist: "the guest was shut off"},
		{name: "it has shut itself down after its host's last report", loss: with(exited), insist: "the guest was found off"},
		{name: "and its host had the leader", before: newLeader, loss: with(exited), insist: "the guest was found off"},
		{name: "its host has terminated it after a breakdown", before: primary(stoppedAs(ft.StopCrashed)), loss: with(exited), begins: 3 * s},
		{name: "its host's shutdown has stopped it", before: func(w *world) { w.hosts["host-e"].leftBehind = []string{uuidOf("web")}; w.step() }, loss: with(exited), begins: 3 * s},
		{name: "its agent was stopped", before: func(w *world) { w.hosts["host-e"].left = true }, insist: "was stopped before it was lost"},
		{name: "the ledger has outdated the replica", before: func(w *world) { w.alone(3) }, unsafe: "is outdated"},
		{name: "the other replica of a move has taken over, and died as the leader", unsafe: "dates from before the guest ran on host-f", before: func(w *world) {
			w.lists("host-f", 2)
			f := ft.Failover{Pair: "web", UUID: uuidOf("web"), From: "host-e", To: "host-f", Generation: 2, RecordRevision: w.ledger.FailoverRecord("web").Revision}
			w.commit(ledger.Entry{Kind: ledger.EntryFailover, Failover: &f})
			w.commit(ledger.Entry{Kind: ledger.EntryFailoverResult, Failover: new(f.WithEnd(ft.EndPromoted, ""))})
			newLeader(w)
			delete(w.hosts, "host-f")
		}},
		{name: "the replica has resigned", loss: with(outdatedInstance), unsafe: "is outdated"},
		{name: "the replica's process has ended", loss: with(stopped), begins: 20 * s},
		{name: "and the host was up without its agent", loss: loss{leader: 15 * s, set: with(stopped).set}, insist: "if the guest was restarted"},
		{name: "all hosts have lost power, and it stays away", before: powerCut, loss: with(stopped), begins: 20*s + s/2},
		{name: "shared disks", loss: with(shared), insist: "is off. Check its power"},
		{name: "shared disks, and it is fenced", before: fenced, loss: with(shared), begins: 8 * s},
		{name: "the guest requires a watchdog", loss: with(required), confirm: true},
		{name: "the cluster requires one", before: func(w *world) { w.with.Failover.RequireWatchdog = true }, confirm: true},
		{name: "the required watchdog is armed", before: watched, loss: with(required), begins: 3 * s, quiet: 19 * s},
		{name: "a fence replaces it", before: fenced, loss: with(required), begins: 8 * s},
		{name: "mode confirm", before: func(w *world) { w.with.Failover.Mode = leader.FailoverConfirm }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := requiredWorld(t)
			if tt.before != nil {
				tt.before(w)
			}
			if got := w.live(tt.loss); got != tt.begins {
				t.Fatalf("the failover begins after %v, want %v: %+v", got, tt.begins, w.verdict())
			}
			if tt.begins > 0 {
				if said := w.step(); !slices.Contains(said, "promote web at host-b") || w.quiet != tt.quiet {
					t.Errorf("got %q with a wait of %v, want a promotion with one of %v", said, w.quiet, tt.quiet)
				}
				return
			}
			says := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
			if p := w.verdict(); !says(p.WhyUnsafe().String(), tt.unsafe) || tt.unsafe == "" && (!says(p.ForceReason.String(), tt.insist) || p.Confirm != tt.confirm) {
				t.Errorf("got %+v, want unsafe %q, insist %q, confirm %v", p, tt.unsafe, tt.insist, tt.confirm)
			}
		})
	}
}

// A forced failover prints Verdict.Changes, so that text must not mention the start of the guest and leave out the lost writes.
func TestAForcedFailoverOfAStoppedGuestWarnsOfLostWrites(t *testing.T) {
	exited := func(g *ft.Guest) { g.Health.GuestExited = g.Health.DisconnectedFor > 0 }
	for want, l := range map[string]loss{
		"if it was started again with ftagent allow-start": {set: []func(*ft.Guest){exited}},
		"is missing writes if the guest was restarted":     {set: []func(*ft.Guest){exited}, replica: 7 * time.Second},
	} {
		w := requiredWorld(t)
		w.live(l)
		p := w.verdict()
		wantText(t, "Changes", p.Changes.String(), want)
		wantText(t, "LosslessAdvice", p.LosslessAdvice.String(), "bring host-e back online")
		if n := strings.Count(p.ForceReason.String(), "is missing"); n != 1 {
			t.Errorf("%d warnings in %q, want 1", n, p.ForceReason)
		}
	}
}

// A guest was restarted while its agent was dead. Then all hosts lose power, and nobody remembers that but the ledger.
func TestTheLedgerRemembersAnUnwatchedGuest(t *testing.T) {
	w := requiredWorld(t)
	w.live(loss{replica: never, leader: never})
	if len(w.state.Waiting) != 1 || !strings.Contains(w.state.Waiting[0].Text.String(), "still responds") {
		t.Errorf("the operators are told %+v, want why web is not failed over", w.state.Waiting)
	}
	w.term, w.state = 4, leader.State{}
	delete(w.hosts, "host-e")
	if got := w.live(loss{set: []func(*ft.Guest){stopped}}); got != 0 || !strings.Contains(w.verdict().ForceReason.String(), "was up without its agent") {
		t.Errorf("it begins after %v, and the verdict is %+v: want it to need --force", got, w.verdict())
	}

	w = requiredWorld(t) // it was only the relay that was down
	w.live(loss{replica: never, leader: never})
	w.live(loss{replica: never, leader: never, heartbeats: true})
	if v := w.view(); contact.HeartbeatsFrom(&v, "host-e") != "web" || contact.HeartbeatsFrom(&v, "host-b") != "" {
		t.Error("want beats from host-e only")
	}
	if w.live(loss{}) == 0 {
		t.Errorf("no failover after beats had come again: %+v", w.verdict())
	}
}

// The guest serves again before membership has missed its host.
func TestNoReplicaIsPlannedOnTheHostThatWasJustLost(t *testing.T) {
	w := requiredWorld(t)
	w.live(loss{})
	w.want("promote web at host-b")
	ask := wire.LeaseRequest{Instance: ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-b", Generation: 3}, Down: true}
	if may, err := w.asks(ask); err != nil || may != ft.LeaseGranted {
		t.Errorf("the target is told %v, %v: want a lease", may, err)
	}
	w.putInstance("host-b", ft.RolePrimary, 3, viaRelay, is(ft.ProtectionUnprotected, "none"))
	w.want("failover-result web host-e -> host-b done")
	w.want() // the leader records where the guest serves
	w.want()
	w.hosts["host-e"].state = ft.StateDead
	if said := w.step(); len(said) != 1 || !strings.HasPrefix(said[0], "run by") {
		t.Errorf("got %q, want a plan", said)
	}
}

// Without an automatic mode the leader chooses no host, but it lets a guest have its replica again.
func TestARelayedGuestGetsItsReplicaBackInAnyMode(t *testing.T) {
	for _, tt := range []struct {
		name   string
		become func(*world)
		want   bool
	}{
		{"the link is back", func(*world) {}, true},
		{"its host is dead", func(w *world) { w.hosts["host-b"].state = ft.StateDead }, false},
		{"its host is cordoned", func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryCordon, Target: "host-b"}) }, false},
		{"it was deleted", func(w *world) { w.hosts["host-b"].drop(uuidOf("web")) }, false},
		{"moves are paused", func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryPause}) }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := requiredWorld(t)
			w.with.Failover.Mode = leader.FailoverConfirm
			w.alone(3)
			w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, is(ft.ProtectionUnprotected, "none"))
			tt.become(w)
			w.step()
			if run := w.ledger.Run; (run != nil) != tt.want || run != nil && run.Plan.Moves[0].To != "host-b" {
				t.Errorf("got %+v, want a replica on host-b: %v", run, tt.want)
			}
		})
	}
}

// A guest that is shut off sends no heartbeats, possibly for weeks.
func TestAHostThatReportsIsNotProbedForLong(t *testing.T) {
	w := requiredWorld(t)
	w.live(loss{reports: never, replica: never, leader: never})
	if w.probes == 0 || w.probes > int(ft.DefaultTolerance.StallTimeout()/probeInterval) || len(w.state.Probing) > 0 {
		t.Errorf("%d probes, and %v are still watched: want a few, and none", w.probes, w.state.Probing)
	}
}

func TestEachRequestForAPromotionAwaitsARequiredWatchdog(t *testing.T) {
	required := func(g *ft.Guest) { g.Pair.Replication.RequireWatchdog = true }
	for name, happens := range map[string]func(*world){
		"a new leader has not heard the target": func(w *world) {
			w.term, w.state, w.hosts["host-b"].mute, w.hosts["host-e"].mute = 4, leader.State{}, true, true
			w.step()
		},
		"the target's agent was restarted during its wait": func(w *world) {
			w.putInstance("host-b", ft.RolePrimary, w.ledger.FailoverRecord("web").Failover.Generation, viaRelay, required, stopped)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := requiredWorld(t)
			w.hosts["host-e"].reset = 20 * time.Second
			w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, required)
			w.step()
			w.live(loss{set: []func(*ft.Guest){required}})
			happens(w)
			if said := w.step(); !slices.Contains(said, "promote web at host-b") || w.quiet != w.with.Failover.Quiet {
				t.Errorf("got %q with a wait of %v, want a promotion with one of %v", said, w.quiet, w.with.Failover.Quiet)
			}
		})
	}
}
