package maintain

import (
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

func TestOKToStop(t *testing.T) {
	none, two := 0, 2
	leader := ft.HostID("host-a")
	instance := func(h ft.HostID) *overview.InstanceStatus {
		return &overview.InstanceStatus{Instance: ft.Instance{Host: h}}
	}
	run := &ft.Run{Plan: ft.Plan{Moves: []ft.Move{{From: "host-b", To: "host-d"}}}, Moves: []ft.MoveRun{{Phase: ft.MoveIntent}}}
	// group adds a group with one member on each of these hosts, and counts them among the unpaired guests of host-b.
	group := func(others *int, hosts ...ft.HostID) func(*overview.Status) {
		return func(s *overview.Status) {
			g := overview.GroupStatus{Name: "db", Keep: ft.Majority(len(hosts))}
			for _, h := range hosts {
				g.Members = append(g.Members, overview.GroupMemberStatus{InstanceStatus: *instance(h), Runs: true})
			}
			s.Hosts[1].Others, s.Groups = others, []overview.GroupStatus{g}
		}
	}
	for _, tt := range []struct {
		name   string
		hosts  []ft.HostID
		change func(*overview.Status)
		run    *ft.Run
		want   string // part of Why; empty: the hosts may be stopped
	}{
		{name: "a secondary is there", hosts: []ft.HostID{"host-b"}},
		{name: "nothing is there", hosts: []ft.HostID{"host-c"}},
		{name: "a primary is there", hosts: []ft.HostID{"host-a"}, want: "1 protected guest runs there: web"},
		{name: "both instances are", hosts: []ft.HostID{"host-a", "host-b"}, want: "1 protected guest runs there: web\n2 of 3 voters would be stopped, and too few others are up for a majority, so no failover would be possible"},
		{
			name: "the primary's host is dead", hosts: []ft.HostID{"host-b"}, change: func(s *overview.Status) { s.Hosts[0].State = ft.StateDead },
			want: "1 replica is there, and its guest is not running: web\n1 of 3 voters would be stopped, and too few others are up for a majority, so no failover would be possible",
		},
		{name: "other guests are there", hosts: []ft.HostID{"host-b"}, change: func(s *overview.Status) { s.Hosts[1].Others = &two }, want: "2 unprotected guests run there"},
		{name: "they are not known", hosts: []ft.HostID{"host-b"}, change: func(s *overview.Status) { s.Hosts[1].Others = nil }, want: "it is not known whether other guests run on host-b"},
		{name: "a member of a group is there, which spares one", hosts: []ft.HostID{"host-b"}, change: group(&two, "host-b", "host-b", "host-c", "host-d", "host-a")},
		{name: "and one that does not", hosts: []ft.HostID{"host-b"}, change: group(&two, "host-b", "host-b", "host-c"), want: "group db: 1 of 3 members would run, and 2 must"},
		{name: "one of two voters leaves its vote", hosts: []ft.HostID{"host-c"}, change: func(s *overview.Status) { s.Failover.Voters = []ft.HostID{"host-b", "host-c"} }},
		{
			name: "but not to a dead one", hosts: []ft.HostID{"host-b"}, want: "1 of 2 voters would be stopped, and too few others are up for a majority, so no failover would be possible",
			change: func(s *overview.Status) {
				s.Failover.Voters, s.Hosts[2].State = []ft.HostID{"host-b", "host-c"}, ft.StateDead
			},
		},
		{name: "too many voters are there", hosts: []ft.HostID{"host-b", "host-c"}, want: "2 of 3 voters would be stopped, and too few others are up for a majority, so no failover would be possible"},
		{
			name: "another voter restarts", hosts: []ft.HostID{"host-b"}, change: func(s *overview.Status) { s.Hosts[2].State = ft.StateSuspect },
			want: "1 of 3 voters would be stopped, and too few others are up for a majority, so no failover would be possible",
		},
		{name: "another member's host restarts", hosts: []ft.HostID{"host-b"}, change: func(s *overview.Status) {
			group(new(1), "host-b", "host-c", "host-d")(s)
			s.Hosts[3].State = ft.StateSuspect
		}, want: "group db: 1 of 3 members would run, and 2 must"},
		{name: "another host has no libvirt", hosts: []ft.HostID{"host-b"}, change: func(s *overview.Status) {
			s.Hosts[2].State, s.Hosts[2].Detail = ft.StateSuspect, "no libvirt"
		}},
		{name: "a migration is under way", hosts: []ft.HostID{"host-b"}, run: run, want: "1 migration is in progress from or to these hosts"},
		{name: "between others", hosts: []ft.HostID{"host-c"}, run: run},
		{
			name: "the leader has not heard all", hosts: []ft.HostID{"host-c"}, change: func(s *overview.Status) { s.Settled, s.Unsettled = false, "host-d is not responding" },
			want: "the state of the guests is not certain: host-d is not responding",
		},
	} {
		s := overview.Status{Leader: &leader, Settled: true, Failover: &overview.FailoverTerms{Voters: []ft.HostID{"host-a", "host-b", "host-c"}}}
		for _, h := range []ft.HostID{"host-a", "host-b", "host-c", "host-d"} {
			s.Hosts = append(s.Hosts, overview.HostStatus{Host: ft.Host{Name: h}, Others: &none})
		}
		s.Pairs = []overview.PairStatus{{Name: "web", Primary: instance("host-a"), Secondaries: []overview.InstanceStatus{*instance("host-b")}}}
		if tt.change != nil {
			tt.change(&s)
		}
		got := JudgeStop(&s, tt.hosts, tt.run, false)
		if why := strings.Join(got.Why, "\n"); why != tt.want || got.OK != (tt.want == "") {
			t.Errorf("%s: %v %q, want %q", tt.name, got.OK, why, tt.want)
		}
	}
}

func TestTheAnswerNamesDeadVoters(t *testing.T) {
	s := overview.Status{Settled: true, Failover: &overview.FailoverTerms{Voters: []ft.HostID{"host-a", "host-b", "host-c"}}}
	for _, h := range s.Failover.Voters {
		s.Hosts = append(s.Hosts, overview.HostStatus{Host: ft.Host{Name: h}, Others: new(0)})
	}
	s.Hosts[2].State = ft.StateDead
	for host, want := range map[ft.HostID]string{"host-b": "1 other voter is down already: host-c", "host-c": ""} {
		if got := strings.Join(JudgeStop(&s, []ft.HostID{host}, nil, false).Meanwhile, "\n"); got != want {
			t.Errorf("%s: got %q, want %q", host, got, want)
		}
	}
}

// --restart-guests lets only those guests go down that cannot leave.
func TestWhatMayGoDown(t *testing.T) {
	instance := func(h ft.HostID) *overview.InstanceStatus {
		return &overview.InstanceStatus{Instance: ft.Instance{Host: h}}
	}
	s := overview.Status{Settled: true, Hosts: []overview.HostStatus{{Host: ft.Host{Name: "host-1"}, Others: new(1)}, {Host: ft.Host{Name: "host-2"}, Others: new(0)}}, Pairs: []overview.PairStatus{
		{Name: "db", Mechanism: ft.MechanismReplicated, Primary: instance("host-1"), Secondaries: []overview.InstanceStatus{*instance("host-2")}},
		{Name: "alone", Mechanism: ft.MechanismMirror, Primary: instance("host-1")},
	}}
	if is := JudgeStop(&s, []ft.HostID{"host-1"}, nil, true); !is.OK {
		t.Errorf("not OK: %q", is.Why)
	}
	s.Pairs[1].Secondaries = []overview.InstanceStatus{*instance("host-2")}
	if is := JudgeStop(&s, []ft.HostID{"host-1"}, nil, true); is.OK || fmt.Sprint(is.Why) != "[1 guest runs there, and can be moved: alone]" {
		t.Errorf("OK %v, %q: want it refused for the guest that can leave", is.OK, is.Why)
	}
}
