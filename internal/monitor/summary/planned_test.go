package summary_test

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/restores"
)

// Each case shows the same shortfall once as the normal course of a request, and once as a loss.
func TestOnlyRequestedWorkRaisesNoWarning(t *testing.T) {
	attaching := func(w *world, own, _ *ft.Guest) {
		own.State = ft.GuestPaused
		own.Health = &ft.ReplicationHealth{Mode: "none", Protection: ft.ProtectionUnknown, Paused: true}
		w.state.Ledger.FailoverRecords[0].LastKnown = ft.LastKnownGuest{Host: "b", Generation: 1, Since: now.Add(-time.Second)}
	}
	firstCopy := func(w *world, own, _ *ft.Guest) {
		delete(w.guests, "d")
		own.Pair.Replication = &ft.Replication{State: ft.ProtectionUnprotected}
		own.Health = &ft.ReplicationHealth{Mode: "none", Protection: ft.ProtectionUnprotected}
		w.state.Ledger.Requests = []ft.ReplicaRequest{{ReplicaSpec: ft.ReplicaSpec{Pair: "web"}, AuditInfo: ft.AuditInfo{At: now}, State: ft.RequestOpen}}
	}
	for _, tt := range []struct {
		name          string
		planned, loss func(w *world, own, replica *ft.Guest)
		want          string
	}{
		{"a start takes too long", attaching, func(w *world, _, _ *ft.Guest) {
			w.state.Ledger.FailoverRecords[0].LastKnown.Since = now.Add(-10 * time.Second)
		}, "pair/web/down!"},
		{"a start outdates the replica", attaching, func(_ *world, _, replica *ft.Guest) { replica.Pair.Replication.Outdated = true }, "pair/web/unprotected! alarm/web/left-over"},
		{"a start finds the replica's host suspect", attaching, func(w *world, _, _ *ft.Guest) { w.members["d"] = ft.Member{State: ft.StateSuspect} }, "pair/web/degraded"},
		{"the first copy fails", firstCopy, func(w *world, _, _ *ft.Guest) {
			w.state.Repairs = map[string]leader.RepairState{"web": {Failures: 1}}
		}, "pair/web/unprotected"},
		{"the first copy takes too long", firstCopy, func(w *world, _, _ *ft.Guest) { w.state.Ledger.Requests[0].At = now.Add(-7 * time.Hour) }, "pair/web/unprotected"},
		{"the request is for a replica that was lost", firstCopy, func(_ *world, own, _ *ft.Guest) { own.Pair.Replication.Generation = 1 }, "pair/web/unprotected!"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld()
			own, replica := w.mirror("web", "b", "d")
			tt.planned(w, own, replica)
			if s := w.status(); causes(s) != "" || s.Guests[0].Protection != overview.ProtectionLevelSyncing {
				t.Errorf("while all goes well, got the conditions %q and %+v", causes(s), s.Guests[0])
			}
			tt.loss(w, own, replica)
			if got := causes(w.status()); got != tt.want {
				t.Errorf("got the conditions %q, want %q", got, tt.want)
			}
		})
	}
}

func TestAGuestIsDegradedSinceTheLossOfAVoter(t *testing.T) {
	w := newWorld()
	own, _ := w.mirror("web", "c", "f")
	own.Health.For = 24 * time.Hour
	lost := now.Add(-time.Hour)
	w.vanish("a", time.Hour)
	if g := w.status().Guests[0]; g.Protection != overview.ProtectionLevelDegraded || !g.Since.Equal(lost) {
		t.Errorf("got %s since %v, want degraded since %v", g.Protection, g.Since, lost)
	}
	w.state.LostSince["a"] = now // A new leader has just noticed.
	w.state.Ledger.Events = []ft.Event{{Host: "a", Presence: ft.PresenceLost, At: lost}}
	if g := w.status().Guests[0]; !g.Since.Equal(lost) {
		t.Errorf("a new leader says since %v, want %v", g.Since, lost)
	}
}

func TestARestoreKeepsTheRemedyForALostVoter(t *testing.T) {
	w := newWorld()
	w.mirror("web", "c", "f")
	w.vanish("a", time.Hour)
	s := w.status()
	before := s.Guests[0]
	restores.PublishRestores(s, []ft.RestoreProgress{{Guest: "web", UUID: before.UUID, Host: "c", Stage: ft.RestoreStopping, Source: ft.RestoreSource{Archive: "far"}}})
	if g := s.Guests[0]; g.Help != before.Help || g.Help.Line == "" || g.Reason != "it is being restored from the archive far; "+before.Reason {
		t.Errorf("got %q and %+v, after %q and %+v", g.Reason, g.Help, before.Reason, before.Help)
	}
}
