package overview

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

// burning returns the status of a cluster with three racks, and a guest of each kind on h1 in rack r1.
func burning() *Status {
	host := func(name ft.HostID, rack ft.Domain, others int) HostStatus {
		return HostStatus{Host: ft.Host{Name: name, Labels: ft.Labels{Rack: string(rack)}}, FaultDomain: rack, Others: &others}
	}
	pair := func(name string, m ft.Mechanism, primary, secondary ft.HostID) PairStatus {
		l := PairStatus{Name: name, Mechanism: m, Primary: &InstanceStatus{Instance: ft.Instance{Host: primary}}}
		if secondary != "" {
			l.Secondaries = []InstanceStatus{{Instance: ft.Instance{Host: secondary}}}
		}
		if m.IsMirroredOrCOLO() {
			l.Protection = &ft.PairProtection{State: ft.ProtectionProtected}
		}
		return l
	}
	s := &Status{
		Level: ft.LevelRack, Hosts: []HostStatus{host("h1", "r1", 3), host("h2", "r1", 1), host("h3", "r2", 2), host("h4", "r3", 0)},
		Pairs: []PairStatus{
			pair("a", ft.MechanismMirror, "h1", "h3"), pair("b", ft.MechanismCOLO, "h1", "h3"), pair("c", ft.MechanismReplicated, "h1", "h4"),
			pair("d", ft.MechanismReplicated, "h1", "h2"), // both in r1
			pair("e", ft.MechanismMirror, "h1", ""),
			pair("f", ft.MechanismMirror, "h1", "h4"), // its replica is not complete yet
			pair("g", ft.MechanismMirror, "h3", "h1"),
		},
		Failover: &FailoverTerms{Mode: "auto", LostAfterS: 5, PromoteAfterS: 20, Voters: []ft.HostID{"h1", "h3", "h4"}},
	}
	s.Pairs[5].Protection.State = ft.ProtectionSeeding
	s.Pairs = append(s.Pairs, pair("h", ft.MechanismReplicated, "h2", "h4"))
	s.Pairs[7].Promotes = true
	return s
}

func TestOutage(t *testing.T) {
	s := burning()
	want := Outage{StartAgain: 1, Continue: 1, Promote: 1, Wait: 1, Down: 3, Unpaired: new(4), StartAgainS: 20, ContinueS: 5, VotersLost: 1}
	if diff := cmp.Diff(s.OutageOf([]ft.HostID{"h1", "h2"}), want); diff != "" {
		t.Errorf("loss of r1 (-got +want):\n%s", diff)
	}
	alone := want
	alone.Wait, alone.Promote, alone.Down, alone.Unpaired = 2, 0, 2, new(3)
	if diff := cmp.Diff(s.OutageOf([]ft.HostID{"h1"}), alone); diff != "" {
		t.Errorf("loss of h1 alone, whose neighbour has the other half of d (-got +want):\n%s", diff)
	}
	s.Hosts[0].StartsAfterS = 30 // its watchdog is armed
	if o := s.OutageOf([]ft.HostID{"h1"}); o.StartAgainS != 30 {
		t.Errorf("%+v: want the guest started after 30 s", o)
	}
	s.Pairs[0].Confirm = true // it is not
	if o := s.OutageOf([]ft.HostID{"h1"}); o.StartAgain != 1 || o.Confirm != 1 {
		t.Errorf("%+v: want the guest to wait for an operator", o)
	}
	s.Hosts[0].StartsAfterS, s.Pairs[0].Confirm = 0, false
	want.Domain = "rack=r1"
	if diff := cmp.Diff(s.WorstOutage(), &want); diff != "" {
		t.Errorf("worst (-got +want):\n%s", diff)
	}
	// If a rack has most of the voters, its loss is the worst, even if it has the fewest guests.
	s.Failover.Voters = []ft.HostID{"h3", "h4", "h5"}
	s.Hosts = append(s.Hosts, HostStatus{Host: ft.Host{Name: "h5", Labels: ft.Labels{Rack: "r3"}}, FaultDomain: "r3", Others: new(0)})
	if o := s.WorstOutage(); o.Domain != "rack=r3" || !o.NoMajority || o.VotersLost != 2 || o.Paused != 2 {
		t.Errorf("%+v: want rack r3 to take the majority, and to pause the mirrored guests a and g", o)
	}
	// A group that is left without its majority is worse than any number of guests.
	s = burning()
	member := func(h ft.HostID) GroupMemberStatus {
		return GroupMemberStatus{InstanceStatus: InstanceStatus{Instance: ft.Instance{Host: h}}, Runs: true}
	}
	s.Groups = []GroupStatus{{Name: "db", Keep: 2, Members: []GroupMemberStatus{member("h1"), member("h3"), member("h3")}}}
	if o := s.WorstOutage(); o.Domain != "rack=r2" || o.Groups != 1 {
		t.Errorf("%+v: want rack r2, which has two of three members", o)
	}
	s.Groups[0].Members[0].Runs = false
	if o := s.OutageOf([]ft.HostID{"h1"}); o.Groups != 0 {
		t.Errorf("%+v: want no loss from a member that does not run", o)
	}
	// A missing label is not a domain of its own.
	s = burning()
	for i := range s.Hosts {
		s.Hosts[i].Labels = ft.Labels{Datacenter: "dc1"}
	}
	s.Hosts[0].Labels.Rack = "r1"
	if o := s.WorstOutage(); o == nil || o.Domain != "rack=dc1/r1" {
		t.Errorf("%+v: want rack r1, the only one that is known", o)
	}
	// What was lost with a dead host is not counted again, and a secondary there cannot take over.
	s = burning()
	s.Hosts[2].State = ft.StateDead
	if o := s.OutageOf([]ft.HostID{"h1", "h3"}); o.StartAgain+o.Continue != 0 || o.Down != 4 || *o.Unpaired != 3 {
		t.Errorf("%+v: want nobody to take over on a host that is dead", o)
	}
	if o := s.OutageOf([]ft.HostID{"h4"}); o.Harmed() && !o.NoMajority {
		t.Errorf("%+v", o)
	}
}

// A guest whose writes go through the relay needs no leader as long as it has its replica.
func TestOutageOfGuestsWithRequiredReplicas(t *testing.T) {
	s := burning()
	s.Pairs = append(s.Pairs[:1], s.Pairs[6]) // a is on h1 with its replica on h3, and g the other way round
	for i := range s.Pairs {
		s.Pairs[i].Protection.Required, s.Pairs[i].StartsAfterS = true, 5
	}
	if o := s.OutageOf([]ft.HostID{"h1"}); o.StartAgain != 1 || o.StartAgainS != 5 || o.Paused != 0 {
		t.Errorf("loss of h1: %+v, want one guest to start after 5 s", o)
	}
	s.Failover.Voters = []ft.HostID{"h1", "h2", "h4"}
	if o := s.OutageOf([]ft.HostID{"h2", "h4"}); !o.NoMajority || o.Paused != 0 {
		t.Errorf("loss of two voters: %+v, want no guest paused", o)
	}
	if o := s.OutageOf([]ft.HostID{"h1", "h2"}); !o.NoMajority || o.Paused != 1 {
		t.Errorf("loss of two voters and a replica: %+v, want its guest paused", o)
	}
}

func TestAForgottenVoterMakesNoMajority(t *testing.T) {
	s := burning()
	s.Failover.Voters, s.Controls = []ft.HostID{"h1", "h3", "gone"}, &ft.Controls{Forgotten: []ft.Control{{Target: "gone"}}}
	if o := s.OutageOf([]ft.HostID{"h1"}); !o.NoMajority {
		t.Errorf("%+v: want no majority, because only h3 is left", o)
	}
}

func TestManyLossesAtOnce(t *testing.T) {
	instance := func(h ft.HostID) *InstanceStatus { return &InstanceStatus{Instance: ft.Instance{Host: h}} }
	s := Status{Pairs: []PairStatus{{Primary: instance("a"), Secondaries: []InstanceStatus{*instance("b")}}, {Primary: instance("b"), Secondaries: []InstanceStatus{*instance("c")}}, {Primary: instance("b")}}}
	losses := [][]ft.HostID{{"a"}, {"b"}, {"a", "b"}, {"c"}, {}}
	for i, got := range s.OutagesOf(losses, nil) {
		if diff := cmp.Diff(got, s.OutageOf(losses[i])); diff != "" {
			t.Errorf("%v (-got +want):\n%s", losses[i], diff)
		}
	}
}
