package replicas

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

func TestAnUnmetRequestHasTheCodesOfItsReason(t *testing.T) {
	set := summary.Set{Wanted: 3, All: []ft.ReplicaStatus{{InSync: true}, {Reason: "it is outdated", ReasonCodes: []string{"replica-outdated-on"}}}}
	ended := func(why, remedy string) wire.ReplicaProgress {
		return wire.ReplicaProgress{ReplicaRequest: ft.ReplicaRequest{State: ft.RequestWithdrawn, Why: why, Remedy: remedy}}
	}
	tests := []struct {
		progress wire.ReplicaProgress
		want     []string
	}{
		{wire.ReplicaProgress{ReplicaRequest: ft.ReplicaRequest{State: ft.RequestOpen}, Waits: "paused", WaitsCodes: []string{"paused-by-operator"}}, []string{"paused-by-operator"}},
		{ended("it has 2 of 3 replicas, and no other open host can take a replica", "add a host"), []string{"no-host-for-next-replica"}},
		{ended("", ""), []string{"replica-outdated-on"}},
		{ended("libvirt has failed", ""), nil},
	}
	for _, tt := range tests {
		g := &watched{Progress: tt.progress, set: set}
		if why, _ := g.WhyUnmet(); !slices.Equal(g.UnmetCodes(), tt.want) {
			t.Errorf("%s: got %q, want %q", why, g.UnmetCodes(), tt.want)
		}
	}
}
