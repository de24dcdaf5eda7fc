package ctl

import (
	"strings"
	"testing"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// database returns a group with one member on host-1 and one on host-2.
func database(pinned string) ft.Group {
	g := ft.Group{Name: "db", Keep: 1}
	for i, h := range []ft.HostID{"host-1", "host-2"} {
		name := "pg-" + string('1'+rune(i))
		g.Members = append(g.Members, ft.GroupMember{Instance: ft.Instance{Domain: name, Host: h}, Demand: ft.Resources{CPU: 1}, Pinned: name == pinned})
	}
	return g
}

// status and hosts agree whether a drained host may be switched off. They give the reason why each secondary is still
// there, and what to do about the rest.
func TestMayItBeSwitchedOff(t *testing.T) {
	for _, tt := range []struct {
		name string
		do   func(s *ft.Snapshot)     // changes host-1 in r1, host-2 in r2 and host-3 in r3; vm-1 is on host-1 and host-2
		say  func(s *overview.Status) // what else the leader reports
		run  func(v *wire.RunView)    // the last run
		want string
	}{
		{name: "nothing is there", do: func(s *ft.Snapshot) { s.Pairs = nil }, want: "empty, and safe to power off"},
		{
			name: "most voters are there", do: func(s *ft.Snapshot) { s.Pairs = nil },
			say:  func(s *overview.Status) { s.Failover = &overview.FailoverTerms{Voters: []ft.HostID{"host-2"}} },
			want: "empty, but 1 of 1 voters would be stopped, and too few others are up for a majority, so no failover would be possible",
		},
		{name: "it will leave", want: "1 secondary left; will move within a minute"},
		{
			name: "no room", do: func(s *ft.Snapshot) { s.Hosts[0].Free, s.Hosts[2].Free = ft.Resources{}, ft.Resources{} },
			want: "1 secondary left; no open host has 2 cpu free, and no moves can free that much",
		},
		{name: "no other rack", do: func(s *ft.Snapshot) { s.Hosts = s.Hosts[:2] }, want: "1 secondary left; there is no open host outside rack r1"},
		{name: "pinned", do: func(s *ft.Snapshot) { s.Pairs[0].Pinned = true }, want: "1 secondary left; the secondary is pinned"},
		{name: "paused", say: func(s *overview.Status) { s.Controls.Pause = &ft.Pause{} }, want: "1 secondary left; will move when the pause is over (ftctl resume)"},
		{name: "held", say: func(s *overview.Status) { s.Unsettled = "host-3 has not reported" }, want: "1 secondary left; no plan can be created now (host-3 has not reported)"},
		{
			name: "cancelled", say: func(s *overview.Status) { s.Run = &ft.RunSummary{Plan: "p-1", Outcome: ft.RunCancelled} },
			run:  func(v *wire.RunView) { v.Run.Outcome, v.Run.Cancel = ft.RunCancelled, &ft.Cancel{} },
			want: "1 secondary left; plan p-1 was cancelled, so nothing moves until a plan is applied (ftctl rebalance)",
		},
		{
			name: "another drain was aborted", say: func(s *overview.Status) { s.Run = &ft.RunSummary{Plan: "p-1", Outcome: ft.RunCancelled} },
			run:  func(v *wire.RunView) { v.Run.Outcome, v.Run.Cancel = ft.RunCancelled, &ft.Cancel{Undrain: "host-1"} },
			want: "1 secondary left; will move within a minute",
		},
		{
			name: "on its way", say: func(s *overview.Status) { s.Run = &ft.RunSummary{Plan: "p-1"} },
			run:  func(v *wire.RunView) { v.Run.Moves = []ft.MoveRun{{Phase: ft.MoveIntent}} },
			want: "1 secondary left; moving now (plan p-1)",
		},
		{
			name: "the move has failed", say: func(s *overview.Status) { s.Run = &ft.RunSummary{Plan: "p-1", Outcome: ft.RunPartly} },
			run: func(v *wire.RunView) {
				v.Run.Outcome, v.Run.Moves = ft.RunPartly, []ft.MoveRun{{Phase: ft.MoveFailed, Detail: "another CPU model"}}
			},
			want: "1 secondary left; the move failed (another CPU model), and will be retried",
		},
		{
			name: "the primary is there", do: func(s *ft.Snapshot) {
				s.Pairs[0].Primary, s.Pairs[0].Secondaries = s.Pairs[0].FirstSecondary(), []ft.Instance{*s.Pairs[0].Primary}
			},
			want: "1 protected guest runs here: ftctl drain host-2 --primaries, or move them manually",
		},
		{
			name: "that of a mirrored guest", want: "1 protected guest runs here: ftctl drain host-2 --primaries moves such guests without stopping them",
			do: func(s *ft.Snapshot) {
				p := &s.Pairs[0]
				p.Primary, p.Secondaries, p.Mechanism = p.FirstSecondary(), []ft.Instance{*p.Primary}, ft.MechanismMirror
			},
		},
		{
			name: "a member of a group", do: func(s *ft.Snapshot) { s.Pairs, s.Groups = nil, []ft.Group{database("")} },
			say:  func(s *overview.Status) { s.Hosts[1].Others = new(2) },
			want: "1 member of a group left; will move within a minute; 1 unprotected guest runs here: ftctl drain host-2 --primaries, or move them manually",
		},
		{
			name: "a pinned one", do: func(s *ft.Snapshot) { s.Pairs, s.Groups = nil, []ft.Group{database("pg-2")} },
			say:  func(s *overview.Status) { s.Hosts[1].Others = new(1) },
			want: "1 member of a group left; it is pinned",
		},
		{name: "another guest", do: func(s *ft.Snapshot) { s.Pairs = nil }, say: func(s *overview.Status) { s.Hosts[1].Others = new(1) }, want: "1 unprotected guest runs here: ftctl drain host-2 --primaries, or move them manually"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := numbered(3, 3, 2)
			s.Hosts[1].Draining = true
			s.Pairs = s.Pairs[:1]
			s.Pairs[0].Primary.Host, s.Pairs[0].FirstSecondary().Host = "host-1", "host-2"
			if tt.do != nil {
				tt.do(&s)
			}
			c := &fake{Reported: fdmatrix.Status(s), Layout: s}
			c.Reported.CountInstances()
			c.Reported.Controls = &ft.Controls{Drains: []ft.Control{{Target: "host-2"}}}
			for i := range c.Reported.Hosts {
				c.Reported.Hosts[i].Others = new(0)
			}
			c.Current.Run.Plan = ft.Plan{ID: "p-1", Moves: []ft.Move{{Pair: "vm-1"}}}
			c.Current.Run.Moves = []ft.MoveRun{{Phase: ft.MoveSkipped}}
			if tt.say != nil {
				tt.say(&c.Reported)
			}
			if tt.run != nil {
				tt.run(&c.Current)
			}
			for _, command := range []string{"status", "hosts"} {
				if got := ftctl(t.Context(), c, command); !strings.Contains(got.stdout, tt.want) {
					t.Errorf("%s: got\n%s%s\nwant %s", command, got.stdout, got.stderr, tt.want)
				}
			}
		})
	}
}
