package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
	"ftagent/internal/planner"
)

func TestADrainListsItsUnsolvedProblemsOnce(t *testing.T) {
	inTime(t, func(t *testing.T) {
		c := withPoints()
		c.Proposal.Unresolved = []ft.Problem{{Pair: "db", Code: ft.ProblemNoCapacity, Reason: "no host is large enough"}}
		c.Before = agenttest.Failing[agenttest.Applied](&ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseStalePlan, Text: "the plan is out of date"})
		got := ftctl(t.Context(), c, "drain", "host-b", "--primaries", "--yes")
		if len(agenttest.Sent[agenttest.Applied](c)) < 2 || strings.Count(got.stdout, "NOT SOLVED") != 1 {
			t.Errorf("got %d plans, want several and one list of problems:\n%s%s", len(agenttest.Sent[agenttest.Applied](c)), got.stdout, got.stderr)
		}
	})
}

// A drain that leaves a member of a group on the host fails and names it, unless the plan moves it or it does not run.
func TestDrainWithMembersOfGroups(t *testing.T) {
	for _, tt := range []struct {
		name   string
		pinned string
		down   string
		change func(s *ft.Snapshot)
		code   int
		says   string
	}{
		{name: "it leaves"},
		{name: "it is pinned", pinned: "pg-2", code: exit.Failed, says: "pg-2 of group db stays on host-2: it is pinned"},
		{name: "another one is pinned", pinned: "pg-1"},
		{
			name: "the other rack has a member", change: func(s *ft.Snapshot) { s.Hosts[2].State = ft.StateDead }, code: exit.Failed,
			says: "pg-2 of group db stays on host-2: on every other open host, one failure would take down too many of the group's members",
		},
		{
			name: "there is no room", change: func(s *ft.Snapshot) { s.Hosts[2].Free.CPU = 0 }, code: exit.Failed,
			says: "pg-2 of group db stays on host-2: no host has enough capacity for it; host-3 has the most (cpu 1 short)",
		},
		{
			name: "all others are closed", change: func(s *ft.Snapshot) { s.Hosts[0].Cordoned, s.Hosts[2].Cordoned = true, true }, code: exit.Failed,
			says: "pg-2 of group db stays on host-2: no other host is open",
		},
		{name: "it does not run", down: "shut-off"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := numbered(3, 3, 0)
			g := database(tt.pinned)
			g.Members[1].Down = tt.down
			s.Groups = []ft.Group{g}
			if tt.change != nil {
				tt.change(&s)
			}
			plan, err := planner.Plan(s, planner.Options{Approach: ft.ApproachAuto, Drain: []string{"host-2"}, DrainOnly: true})
			if err != nil {
				t.Fatal(err)
			}
			c := &fake{Reported: fdmatrix.Status(s), Layout: s, Proposal: plan, Current: wire.RunView{Run: ft.Run{Plan: plan, Outcome: ft.RunDone, Moves: make([]ft.MoveRun, len(plan.Moves))}}}
			for i := range c.Current.Run.Moves {
				c.Current.Run.Moves[i].Phase = ft.MoveDone
			}
			c.Stream = streams([]wire.RunView{c.Current})
			got := ftctl(t.Context(), c, "drain", "host-2", "--yes")
			if got.code != tt.code || !strings.Contains(got.stderr, tt.says) {
				t.Errorf("exit %d, want %d, %q\n%s%s", got.code, tt.code, tt.says, got.stdout, got.stderr)
			}
		})
	}
}
