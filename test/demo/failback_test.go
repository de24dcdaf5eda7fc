//go:build !race

package main

import (
	"fmt"
	"sync"
	"testing"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
)

const guestsPerHost = 34

// tinyGuests is a population of 204 guests, which fit on the demo's hosts even after the loss of one.
func tinyGuests(letter string) (all []ft.Guest) {
	for n := range guestsPerHost {
		all = append(all, guest(fmt.Sprintf("vm-%s%02d", letter, n), nil, ft.Resources{MemoryMiB: 256, DiskGiB: 1}))
	}
	return all
}

// protectedWhere returns a test of whether all guests are protected, and on hosts that isRight accepts.
func protectedWhere(isRight func(ft.GuestStatus) bool) func(ft.Status) error {
	return func(s ft.Status) error {
		for _, g := range s.Guests {
			if g.Protection != ft.ProtectionLevelProtected || g.SwitchingTo != "" || !isRight(g) {
				return fmt.Errorf("%+v", g)
			}
		}
		if len(s.Guests) != guestsPerHost*len(hosts) {
			return fmt.Errorf("the status has %d guests", len(s.Guests))
		}
		return nil
	}
}

// A host with 34 of 204 guests loses power and returns. Nobody runs a command, and the cluster ends as it began.
func TestTheClusterReturnsToNormalAfterAPowerCut(t *testing.T) {
	tier.Long(t)
	cluster, err := build(t.TempDir(), tinyGuests)
	if err != nil {
		t.Fatal(err)
	}
	var agents sync.WaitGroup
	t.Cleanup(func() {
		cluster.close()
		agents.Wait()
	})
	for _, a := range cluster.agents {
		agents.Go(func() { _ = a.Run(t.Context()) })
	}
	o := &owner{t: t, room: cluster}
	o.await("a leader", settled)
	o.types("config set auto.failback 10s protect.keep_stale 1s policy.limits.cluster 24 policy.limits.host_in 4 policy.limits.host_out 4 --yes", "protect --all --yes")
	isHome := func(g ft.GuestStatus) bool {
		return g.Host == ft.HostID("host-"+g.Name[len("vm-"):][:1]) && g.PreferredHost == g.Host && !g.Failback.Open()
	}
	o.await("the protection", protectedWhere(isHome))

	o.power("host-f", false)
	o.await("the failovers and the new replicas", protectedWhere(func(g ft.GuestStatus) bool { return g.Host != "host-f" && g.Replica != "host-f" }))
	o.power("host-f", true)
	o.await("the failbacks", protectedWhere(isHome))
	o.await("the removal of the stale copies", func(s ft.Status) error {
		if len(s.StaleCopies) > 0 {
			return fmt.Errorf("%d remain, such as %+v", len(s.StaleCopies), s.StaleCopies[0])
		}
		return nil
	})
	total := 0
	for _, a := range cluster.agents {
		domains, err := a.host.Guests(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		total += len(domains)
	}
	if want := 2 * guestsPerHost * len(hosts); total != want {
		t.Errorf("the hosts have %d domains, want %d, which is each guest and one replica", total, want)
	}
}
