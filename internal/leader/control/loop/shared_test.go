package loop

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/view"
)

// fixedRaft has a majority, and a ledger that the test changes.
type fixedRaft struct {
	Raft
	committed ledger.Ledger
}

func (r *fixedRaft) Ledger() ledger.Ledger { return r.committed }
func (*fixedRaft) Voters() []ft.HostID     { return nil }
func (*fixedRaft) HasMajority() bool       { return true }

func TestStatusIsSharedOnlyWhileNothingChanges(t *testing.T) {
	now, raft, builds := time.Unix(1000, 0), &fixedRaft{}, 0
	c := New(Options{
		Host: "host-a", Raft: raft, Now: func() time.Time { return now }, Wake: func() {},
		Settings: func() leader.Settings {
			return leader.Settings{Failover: leader.FailoverSettings{HasFence: func(ft.HostID) bool { return true }}}
		},
		Inputs: func() view.Inputs {
			return view.Inputs{Members: []ft.Member{{Host: "host-a", State: ft.StateAlive, LastSeen: now}}}
		},
		Status: func(ft.View, ledger.Ledger) overview.Status { builds++; return overview.Status{} },
	})
	c.Begin(1)
	report := ft.Report{Availability: ft.Availability{Host: "host-a"}, GuestsKnown: true, Guests: make([]ft.Guest, 400)}
	sendReport := func() {
		report.Availability.ReportVersion.Seq++
		if err := c.AcceptReport(report); err != nil {
			t.Fatal(err)
		}
	}
	pace := view.Pace([]view.Received{{Report: report}})
	for _, step := range []struct {
		name       string
		change     func()
		wantBuilds int
	}{
		{"the first request", sendReport, 1},
		{"a moment later", func() { now = now.Add(pace) }, 1},
		{"a report", sendReport, 2},
		{"a commit", func() { raft.committed.Runs++ }, 3},
		{"the status is too old", func() { now = now.Add(pace + 1) }, 4},
		{"a new term", func() { c.Begin(2) }, 5},
	} {
		step.change()
		if c.SharedStatus(); builds != step.wantBuilds {
			t.Fatalf("%s: got %d builds, want %d", step.name, builds, step.wantBuilds)
		}
	}
}
