package selftest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// inRacks returns a host for each letter, which is its rack.
func inRacks(racks string) (s ft.Snapshot, names []ft.HostID) {
	s = ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy()}
	space := ft.Resources{CPU: 4, MemoryMiB: 1024, DiskGiB: 10, NICMbps: 1000}
	for i, rack := range racks {
		name := ft.HostID(fmt.Sprintf("%c%d", rack, i))
		names = append(names, name)
		s.Hosts = append(s.Hosts, ft.Host{Name: name, Labels: ft.Labels{Rack: string(rack)}, State: ft.StateAlive, Capacity: space, Free: space})
	}
	return s, names
}

func TestEachHostGetsBothRoles(t *testing.T) {
	for racks, want := range map[string]int{"ab": 2, "abc": 3, "aabbcc": 6, "abab": 4, "abbbcc": 6, "aab": 4, "aaaab": 8} {
		s, hosts := inRacks(racks)
		rounds, lonely := pairUp(s, hosts)
		homes, replicas := map[ft.HostID]bool{}, map[ft.HostID]bool{}
		for _, r := range rounds {
			homes[r.Host], replicas[r.Replica] = true, true
			if r.Host[0] == r.Replica[0] {
				t.Errorf("%s: %s and %s share a rack", racks, r.Host, r.Replica)
			}
		}
		if len(rounds) != want || len(homes) != len(hosts) || len(replicas) != len(hosts) {
			t.Errorf("%s: got %v and %v, want %d rounds with each host in both roles", racks, rounds, lonely, want)
		}
	}
}

func TestAHostThatLacksARoleIsNamed(t *testing.T) {
	s, hosts := inRacks("abc")
	s.Hosts[2].Free.MemoryMiB = 0
	if _, lonely := pairUp(s, hosts); len(lonely) != 1 || lonely["c2"] == nil {
		t.Errorf("with a full host: got %v, want c2", lonely)
	}
	if rounds, lonely := pairUp(inRacks("aa")); len(rounds) > 0 || len(lonely) != 2 {
		t.Errorf("in one rack: got %v and %v, want no round and both hosts", rounds, lonely)
	}
}

func TestLostWrites(t *testing.T) {
	for _, c := range []struct {
		name string
		boot wire.SelftestReading
		want uint32
	}{
		{name: "all are there", boot: wire.SelftestReading{Found: 100}},
		{name: "one more has arrived", boot: wire.SelftestReading{Found: 101}},
		{name: "one more is torn", boot: wire.SelftestReading{Found: 101, FirstWrong: 101, Wrong: 1}},
		{name: "the last is torn", boot: wire.SelftestReading{Found: 100, FirstWrong: 100, Wrong: 1}, want: 1},
		{name: "a gap, and the last three", boot: wire.SelftestReading{Found: 97, FirstWrong: 7, Wrong: 2}, want: 5},
		{name: "an empty disk", want: 100},
	} {
		if got := lostWrites(100, c.boot); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

func TestAGuestThatHasSufferedIsNotAccepted(t *testing.T) {
	for name, now := range map[string]wire.SelftestReading{
		"an I/O error":              {Written: 100, Errors: 1},
		"a wrong block":             {Written: 100, FirstWrong: 3, Wrong: 1},
		"a reboot":                  {Written: 100, Found: 100},
		"a reboot on an empty disk": {},
	} {
		r := round{Round: &Round{}, lastReading: wire.SelftestReading{Written: 100}}
		if r.accept(now) == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestAPowerCutMustHarmNobody(t *testing.T) {
	on := func(h ft.HostID) overview.InstanceStatus {
		return overview.InstanceStatus{Instance: ft.Instance{Host: h}}
	}
	for _, c := range []struct {
		name    string
		guest   overview.GuestStatus
		dead    ft.HostID
		refused bool
	}{
		{name: "a guest elsewhere", guest: overview.GuestStatus{Host: "a", Replica: "b"}},
		{name: "an ordinary guest that is off", guest: overview.GuestStatus{Host: "c", State: overview.ServiceOff}},
		{name: "a paused guest", guest: overview.GuestStatus{Host: "c", State: overview.ServicePaused}, refused: true},
		{name: "a replica", guest: overview.GuestStatus{Host: "a", Replica: "c"}, refused: true},
		{name: "a second replica", guest: overview.GuestStatus{Host: "a", Replica: "b", Pair: "db"}, refused: true},
		{name: "a copy of a guest that is off", guest: overview.GuestStatus{Host: "a", Pair: "web", State: overview.ServiceOff, Copies: []ft.HostID{"a", "c"}}, refused: true},
		{name: "another voter is dead", dead: "b", refused: true},
	} {
		s := overview.Status{
			Guests: []overview.GuestStatus{c.guest}, Failover: &overview.FailoverTerms{Voters: []ft.HostID{"a", "b", "c"}},
			Pairs: []overview.PairStatus{{Name: "db", Secondaries: []overview.InstanceStatus{on("b"), on("c")}}},
		}
		for _, name := range s.Failover.Voters {
			h := ft.Host{Name: name, State: ft.StateAlive}
			if name == c.dead {
				h.State = ft.StateDead
			}
			s.Hosts = append(s.Hosts, overview.HostStatus{Host: h})
		}
		if err := checkHarmlessIn(s, "c"); exit.Is(err, exit.Refused) != c.refused {
			t.Errorf("%s: got %v, want a refusal: %v", c.name, err, c.refused)
		}
	}
}

func TestThePublicReportNamesNothing(t *testing.T) {
	r := Result{
		Hosts:    []Host{{Name: "secret-1"}, {Name: "secret-2"}},
		Rounds:   []Round{{Host: "secret-2", Replica: "secret-1", Pool: "secret"}},
		Failures: []Failure{{Hosts: []ft.HostID{"secret-2", "secret-3"}, Code: codePool, Cause: "secret", Remedy: "secret"}},
	}
	got, _ := json.Marshal(r.Public())
	if strings.Contains(string(got), "secret") || !strings.Contains(string(got), `"hosts":["host-2","host-3"],"code":"pool"`) {
		t.Errorf("got %s", got)
	}
}
