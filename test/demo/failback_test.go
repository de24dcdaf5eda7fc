//go:build !race

package main

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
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
func protectedWhere(isRight func(overview.GuestStatus) bool) func(overview.Status) error {
	return func(s overview.Status) error {
		for _, g := range s.Guests {
			if g.Protection != overview.ProtectionLevelProtected || g.SwitchingTo != "" || !isRight(g) {
				return fmt.Errorf("%+v", g)
			}
		}
		if len(s.Guests) != guestsPerHost*len(hosts) {
			return fmt.Errorf("the status has %d guests", len(s.Guests))
		}
		return nil
	}
}

// virtualDemo is the demo's cluster in virtual time, so that the speed of the machine does not matter. It has no real sockets.
type virtualDemo struct {
	*simCluster
	t      *testing.T
	client *api.Client // connected to host-a
}

func newVirtualDemo(t *testing.T, guests population) *virtualDemo {
	cluster, err := build(t.TempDir(), guests)
	if err != nil {
		t.Fatal(err)
	}
	var agents sync.WaitGroup
	for _, a := range cluster.agents {
		a.config.Metrics.Bind, a.config.Page.Bind = "", ""
		a.listenLocal = func() (net.Listener, error) { return cluster.net.Listen(a.address + ":1") }
		agents.Go(func() { _ = a.Run(t.Context()) })
	}
	terminal, err := cluster.net.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return terminal.Dial(ctx, to) }
	client, err := api.NewClient(api.Options{Socket: "127.0.0.1:1", Timeout: 10 * time.Second, Dial: dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Close()
		cluster.close()
		agents.Wait()
		time.Sleep(10 * time.Minute) // The last probes and idle connections outlive the agents.
	})
	return &virtualDemo{simCluster: cluster, t: t, client: client}
}

func (d *virtualDemo) ftctl(line string) {
	d.t.Helper()
	var out strings.Builder
	connect := func(ctl.Target) (ctl.Cluster, error) { return d.client, nil }
	options := ctl.Options{Args: strings.Fields(line), Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, By: "ann", Connect: connect}
	if code := ctl.Run(d.t.Context(), options); code != 0 {
		d.t.Fatalf("ftctl %s: exit code %d:\n%s", line, code, &out)
	}
}

func (d *virtualDemo) await(what string, want func(overview.Status) error) {
	d.t.Helper()
	for began := time.Now(); ; time.Sleep(2 * time.Second) {
		s, err := d.client.Status(d.t.Context())
		if err == nil {
			err = want(s)
		}
		if err == nil {
			d.t.Logf("%s: %v", what, time.Since(began).Round(time.Second))
			return
		}
		if time.Since(began) > waitAtMost {
			d.t.Fatalf("waited %v for %s: %v", waitAtMost, what, err)
		}
	}
}

func (d *virtualDemo) setPower(host string, on bool) {
	d.t.Helper()
	if err := d.power(d.t.Context(), host, on); err != nil {
		d.t.Fatal(err)
	}
}

// domainCount returns the number of libvirt domains on all hosts.
func (d *virtualDemo) domainCount() (total int) {
	d.t.Helper()
	for _, a := range d.agents {
		domains, err := a.host.Guests(d.t.Context())
		if err != nil {
			d.t.Fatal(err)
		}
		total += len(domains)
	}
	return total
}

// A host with 34 of 204 guests loses power and returns. Nobody runs a command, and the cluster ends as it began.
func TestTheClusterReturnsToNormalAfterAPowerCut(t *testing.T) {
	tier.Long(t)
	synctest.Test(t, func(t *testing.T) {
		d := newVirtualDemo(t, tinyGuests)
		d.await("a leader", settled)
		d.ftctl("config set auto.failback 10s protect.keep_stale 1s policy.limits.cluster 48 policy.limits.host_in 8 policy.limits.host_out 8 --yes")
		d.ftctl("protect --all --yes")
		isHome := func(g overview.GuestStatus) bool {
			return g.Host == ft.HostID("host-"+g.Name[len("vm-"):][:1]) && g.PreferredHost == g.Host && !g.Failback.Open()
		}
		d.await("the protection", protectedWhere(isHome))

		// The guests that have their replicas on host-f get new ones at once.
		d.ftctl("config set protect.rebuild_after 10s --yes")
		d.setPower("host-f", false)
		d.await("the failovers and the new replicas", protectedWhere(func(g overview.GuestStatus) bool { return g.Host != "host-f" && g.Replica != "host-f" }))
		d.setPower("host-f", true)
		d.await("the failbacks", protectedWhere(isHome))
		d.await("the removal of the stale copies", func(s overview.Status) error {
			if len(s.StaleCopies) > 0 {
				return fmt.Errorf("%d remain, such as %+v", len(s.StaleCopies), s.StaleCopies[0])
			}
			return nil
		})
		if got, want := d.domainCount(), 2*guestsPerHost*len(hosts); got != want {
			t.Errorf("the hosts have %d domains, want %d, which is each guest and one replica", got, want)
		}
	})
}
