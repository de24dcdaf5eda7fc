package decide

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
)

func TestFailoverOfAGuestThatItsHostCannotStart(t *testing.T) {
	replica := func(set func(*ft.Guest)) func(*world) {
		return func(w *world) {
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, noHeartbeats, set)
		}
	}
	unwatched := func(w *world) {
		lastKnown := w.ledger.FailoverRecord("web").LastKnown
		lastKnown.Unwatched = true
		w.commit(ledger.Entry{Kind: ledger.EntryObserved, LastKnown: []ft.LastKnownChange{{Pair: "web", UUID: uuidOf("web"), LastKnown: lastKnown}}})
	}
	const byItself, byCommand, withForce, never = "by itself", "by a command", "with --force", "never"
	tests := []struct {
		name   string
		before func(*world)
		writes ft.OwnWrites
		want   string
	}{
		{name: "its agent has always watched it", want: byItself},
		{name: "the replica's host has rebooted, too", before: replica(stopped), want: byItself},
		{name: "its host was up without its agent, and has no hook", before: unwatched, want: withForce},
		{name: "the hook proves that it has not run then", before: unwatched, writes: ft.OwnWritesNone, want: byItself},
		{name: "only the hook has seen it run", writes: ft.OwnWritesPossible, want: withForce},
		{name: "it was saved", before: func(w *world) { w.shows(stoppedAs(ft.StopSaved)) }, want: withForce},
		{name: "the cluster is paused", before: func(w *world) { w.commit(ledger.Entry{Kind: ledger.EntryPause}) }, want: byCommand},
		{name: "the replica's host lacks the bridge, too", before: replica(func(g *ft.Guest) { g.Unready = "no bridge" }), want: byCommand},
		{name: "it has shared disks", before: replica(func(g *ft.Guest) { g.Pair.Replication.Shared = []string{"vda"} }), want: never},
		{name: "its replica is outdated", before: func(w *world) { w.alone(3) }, want: never},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := crashWorld(t)
			if tt.before != nil {
				tt.before(w)
			}
			said := w.shows(noReason, func(g *ft.Guest) {
				g.StartDue, g.StartFailure = true, &ft.StartFailure{Reason: "no bridge", OwnWrites: tt.writes}
			})
			if len(said) > 0 {
				t.Errorf("before its host can have looked for changes, the leader does %q", said)
			}
			w.after(changeReportDelay)
			said = w.step()
			got, p := byCommand, w.verdict()
			switch {
			case slices.Contains(said, begins):
				got = byItself
			case !p.Safe():
				got = never
			case !p.ForceReason.IsZero():
				got = withForce
			}
			if got != tt.want {
				t.Errorf("it is failed over %s, want %s: %+v", got, tt.want, p)
			}
		})
	}
}
