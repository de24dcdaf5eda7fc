package doctor

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

func TestTheAdviceOnVotersNamesWhatTheClusterLacks(t *testing.T) {
	for _, tt := range []struct {
		racks  string // of the hosts a, b, c and so on
		voters int    // the first hosts vote
		dead   ft.HostID
		want   string
	}{
		{racks: "123", voters: 3, want: "the cluster has 3 hosts"},
		{racks: "12312", voters: 3, want: "choose five voters"},
		{racks: "12312", voters: 5, want: "five fault domains, and the cluster has 3"},
		{racks: "12345", voters: 5, dead: "e", want: "bring the dead voters back"},
		{racks: "1231245", voters: 5, want: "spread the voters"},
	} {
		s := overview.Status{Level: ft.LevelRack, Failover: &overview.FailoverTerms{}}
		for i, rack := range tt.racks {
			h := ft.Host{Name: ft.HostID("abcdefg"[i : i+1]), Labels: ft.Labels{Rack: string(rack)}, State: ft.StateAlive}
			if h.Name == tt.dead {
				h.State = ft.StateDead
			}
			s.Hosts = append(s.Hosts, overview.HostStatus{Host: h, FaultDomain: h.Domain(s.Level)})
			if i < tt.voters {
				s.Failover.Voters = append(s.Failover.Voters, h.Name)
			}
		}
		on := func(h ft.HostID) *overview.InstanceStatus {
			return &overview.InstanceStatus{Instance: ft.Instance{Host: h}}
		}
		s.Pairs = []overview.PairStatus{{Name: "web", Primary: on("a"), Secondaries: []overview.InstanceStatus{*on("b"), *on("c")}}}
		if got := checkReplicaSets(&examination{Round: wire.Round{Status: &s}}); len(got) != 1 || !strings.Contains(got[0].Do, tt.want) {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
