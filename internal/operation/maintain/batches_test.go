package maintain

import (
	"fmt"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

func TestBatches(t *testing.T) {
	leader := ft.HostID("host-b")
	s := overview.Status{Leader: &leader, Failover: &overview.FailoverTerms{Voters: []ft.HostID{"host-a", "host-b", "host-c"}}}
	var all []ft.HostID
	for h, rack := range map[ft.HostID]string{"host-a": "r1", "host-b": "r1", "host-c": "r2", "host-d": "r2", "host-e": "r10", "host-f": "r10"} {
		s.Hosts = append(s.Hosts, overview.HostStatus{Host: ft.Host{Name: h, Labels: ft.Labels{Rack: rack}}})
		all = append(all, h)
	}
	for _, tt := range []struct {
		level  ft.Level
		atOnce int
		want   string
	}{
		{ft.LevelHost, 0, "[[host-a] [host-c] [host-d] [host-e] [host-f] [host-b]]"},
		{ft.LevelRack, 0, "[[host-c host-d] [host-e host-f] [host-a] [host-b]]"}, // two of the three voters are never away together
		{ft.LevelRack, 1, "[[host-c] [host-d] [host-e] [host-f] [host-a] [host-b]]"},
	} {
		if got := fmt.Sprint(Batches(&s, all, tt.level, tt.atOnce)); got != tt.want {
			t.Errorf("by %v, %d at once: %s, want %s", tt.level, tt.atOnce, got, tt.want)
		}
	}
}

// No batch contains more members of a group than the group can spare.
func TestBatchesSpareGroups(t *testing.T) {
	s := overview.Status{Groups: []overview.GroupStatus{{Name: "db", Keep: 2}}}
	var all []ft.HostID
	for i, h := range []ft.HostID{"host-a", "host-b", "host-c", "host-d"} {
		s.Hosts, all = append(s.Hosts, overview.HostStatus{Host: ft.Host{Name: h, Labels: ft.Labels{Rack: "r1"}}}), append(all, h)
		if i < 3 {
			s.Groups[0].Members = append(s.Groups[0].Members, overview.GroupMemberStatus{InstanceStatus: overview.InstanceStatus{Instance: ft.Instance{Host: h}}, Runs: true})
		}
	}
	if got, want := fmt.Sprint(Batches(&s, all, ft.LevelRack, 0)), "[[host-a] [host-b] [host-c host-d]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Hosts that are maintained at the same time are in one fault domain of the policy, so that no pair loses both instances.
func TestBatchesOfHosts(t *testing.T) {
	s := overview.Status{Level: ft.LevelRack}
	var all []ft.HostID
	for i, rack := range []string{"r1", "r1", "r1", "r2"} {
		h := ft.HostID(fmt.Sprintf("host-%d", i+1))
		s.Hosts, all = append(s.Hosts, overview.HostStatus{Host: ft.Host{Name: h, Labels: ft.Labels{Rack: rack}}}), append(all, h)
	}
	for atOnce, want := range map[int]string{0: "[[host-1] [host-2] [host-3] [host-4]]", 1: "[[host-1] [host-2] [host-3] [host-4]]", 2: "[[host-1 host-2] [host-3] [host-4]]"} {
		if got := fmt.Sprint(Batches(&s, all, ft.LevelHost, atOnce)); got != want {
			t.Errorf("%d at once: got %s, want %s", atOnce, got, want)
		}
	}
}

func TestBetween(t *testing.T) {
	for _, tt := range []struct {
		between, at string
		want        bool
	}{
		{"", "12:00", true},
		{"22:00-05:00", "23:30", true},
		{"22:00-05:00", "04:59", true},
		{"22:00-05:00", "05:00", false},
		{"22:00-05:00", "21:59", false},
		{"01:00-03:00", "02:00", true},
		{"01:00-03:00", "00:30", false},
	} {
		at, err := time.Parse("15:04", tt.at)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := IsWithinDailyPeriod(tt.between, at); err != nil || got != tt.want {
			t.Errorf("%s in %q: %v, %v", tt.at, tt.between, got, err)
		}
	}
	for _, wrong := range []string{"22:00", "22-5", "22:00-22:00", "25:00-01:00"} {
		if _, err := IsWithinDailyPeriod(wrong, time.Now()); err == nil {
			t.Errorf("%q is taken", wrong)
		}
	}
}

func TestABatchLeavesAGuestTwoOfItsHosts(t *testing.T) {
	s, hosts := overview.Status{}, []ft.HostID{"a", "b", "c"}
	for _, h := range hosts {
		s.Hosts = append(s.Hosts, overview.HostStatus{Host: ft.Host{Name: h, Labels: ft.Labels{Rack: "r1"}}})
	}
	s.Pairs = []overview.PairStatus{{
		Name: "web", Primary: &overview.InstanceStatus{Instance: ft.Instance{Host: "a"}},
		Protection: &ft.PairProtection{Wanted: 2, Replicas: []ft.ReplicaStatus{{Host: "d", InSync: true}, {Host: "c", InSync: true}}},
	}}
	if got, want := fmt.Sprint(Batches(&s, hosts, ft.LevelRack, 0)), "[[a b] [c]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
