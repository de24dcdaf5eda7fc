package summary_test

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/leader/status"
	"ftagent/internal/monitor/summary"
)

// labelled returns a line of the details of the first guest.
func labelled(s *overview.Status, label string) string {
	for _, d := range summary.Details(s, &s.Guests[0]) {
		if d.Label == label {
			return d.Text
		}
	}
	return ""
}

func TestAResyncShowsPercentAndTimeLeft(t *testing.T) {
	const reason = "the disk is copied to d"
	for _, tt := range []struct {
		name  string
		stage ft.SyncStage
		rate  uint64
		want  string
	}{
		{name: "it copies", stage: ft.StageMirroring, rate: 10 << 20, want: reason + "; about 42s left"},
		{name: "its rate is not known yet", stage: ft.StageMirroring, want: reason},
		{name: "the copy has ended", stage: ft.StageCleaning, rate: 10 << 20, want: reason},
	} {
		w := newWorld()
		own, replica := w.mirror("web", "b", "d")
		for _, g := range []*ft.Guest{own, replica} {
			g.Pair.Replication.State, g.Health.Protection, g.Health.Reason = ft.ProtectionSeeding, ft.ProtectionSeeding, reason
		}
		s, v := w.bare()
		run := &ft.Run{
			Outcome: ft.RunRunning, Plan: ft.Plan{Moves: []ft.Move{{ID: 1, Pair: "web", To: "d"}}},
			Pairs: v.Snapshot.Pairs, Moves: []ft.MoveRun{{Phase: ft.MoveIntent}},
		}
		v.Host("b").Orders = []ft.OrderStatus{{
			ID: ft.OrderID(run, 1, 0), Stage: tt.stage, MirrorFraction: 0.25, Progress: ft.Progress{RemainingBytes: 415 << 20, BytesPerSecond: tt.rate},
		}}
		w.state.Ledger.Run = run
		status.Publish(&s, now, w.state, &v)
		if is, why := summary.Protection(&s.Guests[0]), labelled(&s, "why"); is != "syncing 25 %" || why != tt.want {
			t.Errorf("%s: got %q and %q, want syncing 25 %% and %q", tt.name, is, why, tt.want)
		}
	}
}

func TestTheLastVerificationIsShown(t *testing.T) {
	began, ended := now.Add(-49*time.Hour), now.Add(-24*time.Hour)
	for _, tt := range []struct {
		different      uint64
		detail, column string
	}{
		{detail: "equal", column: "2026-01-04"},
		{different: 512, detail: "512 bytes differed", column: "2026-01-04 differed"},
	} {
		w := newWorld()
		w.mirror("web", "b", "d")
		w.state.Ledger.FailoverRecords[0].LastKnown.Verified = ft.Verification{Replica: "d", Began: began, Ended: ended, DifferentBytes: tt.different}
		s := w.status()
		if got, want := labelled(s, "last verified"), phrase.Clock(ended)+": "+tt.detail; got != want {
			t.Errorf("the details: got %q, want %q", got, want)
		}
		if got := summary.VerifiedOn(&s.Guests[0]); got != tt.column {
			t.Errorf("the table: got %q, want %q", got, tt.column)
		}
	}
}

func TestOneEqualReplicaDoesNotStandForAll(t *testing.T) {
	ended := now.Add(-24 * time.Hour)
	equal := &ft.Verification{Replica: "d", Began: ended, Ended: ended}
	for _, tt := range []struct {
		other          *ft.Verification
		detail, column string
	}{
		{nil, "only on d (equal); never on e", "2026-01-04 partly"},
		{&ft.Verification{Replica: "e", Began: ended, Ended: ended, DifferentBytes: 512}, "512 bytes differed", "2026-01-04 differed"},
		{&ft.Verification{Replica: "e", Began: ended, Ended: ended}, "equal", "2026-01-04"},
	} {
		w := newWorld()
		w.mirror("web", "b", "d")
		s := w.status()
		s.Guests[0].Verified = equal
		s.Guests[0].Replicas = []ft.ReplicaStatus{{Host: "d", Verified: equal}, {Host: "e", Verified: tt.other}}
		if got, want := labelled(s, "last verified"), phrase.Clock(ended)+": "+tt.detail; got != want {
			t.Errorf("the details: got %q, want %q", got, want)
		}
		if got := summary.VerifiedOn(&s.Guests[0]); got != tt.column {
			t.Errorf("the table: got %q, want %q", got, tt.column)
		}
	}
}

func TestAVerificationThatAnActivityLogHasMadeDueIsShown(t *testing.T) {
	w := newWorld()
	w.mirror("web", "b", "d")
	s, resynced := w.status(), time.Unix(1_700_000_000, 0)
	s.Pairs[0].Protection.LogResync = resynced
	for verified, due := range map[*ft.Verification]bool{nil: true, {Began: resynced.Add(-time.Hour)}: true, {Began: resynced.Add(time.Hour)}: false} {
		s.Guests[0].Verified = verified
		if got := labelled(s, "to be verified"); (got != "") != due {
			t.Errorf("verified %+v: got %q", verified, got)
		}
	}
}
