package replicas

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

func TestTooFewHostsForTheReplicas(t *testing.T) {
	threeAndAWitness := overview.Status{Hosts: []overview.HostStatus{{}, {}, {}, {Host: ft.Host{Witness: true}}}}
	for replicas, want := range []string{"", "", "", "it cannot get 3 replicas with only 3 hosts for guests, because each replica needs a host of its own"} {
		if got := TooFewHosts(threeAndAWitness, replicas); got != want {
			t.Errorf("%d replicas: got %q, want %q", replicas, got, want)
		}
	}
}
