package ft

import (
	"slices"
	"testing"
)

func TestAVoterThatTheLeaderHasNotDiscoveredIsDeadOnceTheViewIsSettled(t *testing.T) {
	for settled, want := range map[bool][]HostID{false: nil, true: {"c"}} {
		s := Status{Settled: settled, Failover: &FailoverTerms{Voters: []HostID{"a", "b", "c"}}}
		s.Hosts = []HostStatus{{Host: Host{Name: "a"}}, {Host: Host{Name: "b"}}}
		if got := s.DeadVoters(); !slices.Equal(got, want) {
			t.Errorf("settled %v: got the dead voters %v, want %v", settled, got, want)
		}
	}
}
