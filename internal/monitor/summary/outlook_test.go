package summary_test

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/monitor/summary"
)

func TestAGuestThatIsDownHasItsFactAndItsCommand(t *testing.T) {
	w := newWorld()
	w.plain("vm-2p", "b").Pair = &ft.PairMetadata{Name: "vm-2", Role: ft.RolePrimary}
	standby := w.plain("vm-2s", "d")
	standby.Pair, standby.Promotion = &ft.PairMetadata{Name: "vm-2", Role: ft.RoleSecondary}, "default"
	w.kill("b")
	const want = "b is dead. vm-2 is down. Make sure that b is off, then: ftctl failover vm-2 --force"
	if got := summary.Incidents(w.status())[0].String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhatIsUnderWay(t *testing.T) {
	run := func(w *world, m ft.Move, r ft.MoveRun) {
		m.Pair, r.Attempt = "web", 1
		w.state.Ledger.Run = &ft.Run{Plan: ft.Plan{Moves: []ft.Move{m}}, Moves: []ft.MoveRun{r}}
	}
	// copied returns the state after the copy of switch --to, with one task that was cancelled.
	began := time.Date(2026, 1, 5, 14, 0, 0, 0, time.UTC)
	copied := func(cancel ledger.TaskCancel, pair string, endedAfter time.Duration) func(*world, *ft.Guest, *ft.Guest) {
		return func(w *world, _, _ *ft.Guest) {
			run(w, ft.Move{Kind: ft.KindMove, From: "f", To: "d", BeforeSwitchover: true}, ft.MoveRun{Phase: ft.MoveDone, Started: began})
			task := ledger.Task{Pair: pair, Cancel: &cancel, Ended: began.Add(endedAfter)}
			task.At = began.Add(-time.Hour)
			w.state.Ledger.Tasks = []ledger.Task{task}
		}
	}
	const notSwitched = "protected: its disks have been copied to d, but it has not been switched over yet ftctl switch web --to d"
	cancelled := ledger.TaskCancel{StopsWork: true}
	for _, tt := range []struct {
		name   string
		change func(w *world, own, replica *ft.Guest)
		want   string
	}{
		{"both are replicas in a switchover", func(w *world, own, _ *ft.Guest) {
			w.state.Ledger.FailoverRecords[0].Failover = &ft.Failover{Pair: "web", UUID: own.UUID, From: "b", To: "d", Generation: 1, Planned: true, Switch: true, Phase: ft.FailoverIntent}
			own.Pair.Role, own.Health.Mode = ft.RoleSecondary, ""
		}, "protected: switching to d"},
		{"switch --to was interrupted", copied(ledger.TaskCancel{}, "web", time.Minute), notSwitched},
		{"switch --to was cancelled", copied(cancelled, "web", time.Minute), "protected:"},
		{"switch --to of several guests was cancelled", copied(cancelled, "", time.Minute), "protected:"},
		{"the plan of switch --to was cancelled", func(w *world, _, _ *ft.Guest) {
			copied(ledger.TaskCancel{}, "web", time.Minute)(w, nil, nil)
			w.state.Ledger.Run.Cancel = &ft.Cancel{}
		}, "protected:"},
		{"an earlier operation was cancelled", copied(cancelled, "web", -time.Minute), notSwitched},
		{"the operation of another guest was cancelled", copied(cancelled, "db", time.Minute), notSwitched},
		{"a copy has failed", func(w *world, own, replica *ft.Guest) {
			for _, g := range []*ft.Guest{own, replica} {
				g.Pair.Replication.State, g.Health.Protection = ft.ProtectionSeeding, ft.ProtectionSeeding
			}
			run(w, ft.Move{To: "d"}, ft.MoveRun{Phase: ft.MoveFailed, Detail: "d is full"})
		}, "syncing: its replica is not in sync yet. The last attempt failed: d is full"},
		{"it is being saved", func(_ *world, own, _ *ft.Guest) {
			own.State, own.Saving, own.Health.Paused = ft.GuestPaused, true, true
		}, "protected: libvirt has paused it to save its memory"},
		{"its resync is planned", func(w *world, own, replica *ft.Guest) {
			standalone(own, replica)
			w.state.Repairs = map[string]leader.RepairState{"web": {NeedsSecondary: true, WaitReason: ft.Verbatim("resyncing to d next"), ResyncsTo: "d"}}
		}, "degraded: no replica; resyncing to d next"},
	} {
		w := newWorld()
		own, replica := w.mirror("web", "b", "d")
		tt.change(w, own, replica)
		g := &w.status().Guests[0]
		if got := strings.TrimSpace(string(summary.DisplayStateOf(g)) + ": " + summary.Why(g) + " " + g.Help.Line); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
