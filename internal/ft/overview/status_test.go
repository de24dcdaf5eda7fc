package overview

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
)

func TestAVoterThatTheLeaderHasNotDiscoveredIsDeadOnceTheViewIsSettled(t *testing.T) {
	for settled, want := range map[bool][]ft.HostID{false: nil, true: {"c"}} {
		s := Status{Settled: settled, Failover: &FailoverTerms{Voters: []ft.HostID{"a", "b", "c"}}}
		s.Hosts = []HostStatus{{Host: ft.Host{Name: "a"}}, {Host: ft.Host{Name: "b"}}}
		if got := s.DeadVoters(); !slices.Equal(got, want) {
			t.Errorf("settled %v: got the dead voters %v, want %v", settled, got, want)
		}
	}
}
