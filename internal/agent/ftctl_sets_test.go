package agent_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/tier"
	"ftagent/internal/ctl/attend"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/client"
)

// webUses waits until web has all of its replicas, and it and they are on these hosts.
func (c *cluster) webUses(letters string) {
	c.t.Helper()
	c.within(time.Minute, "web uses "+letters, func() error {
		p, err := c.pairStatus("a")
		if set := summary.SetOf(&p); err == nil && (!set.Complete() || hostLetters(p) != letters) {
			err = fmt.Errorf("it runs on %v with %+v", p.Primary, set.All)
		}
		return err
	})
}

func hostLetters(p overview.PairStatus) (letters string) {
	hosts := summary.SetOf(&p).Hosts()
	if p.Primary != nil {
		hosts = append(hosts, p.Primary.Host)
	}
	slices.Sort(hosts)
	for _, h := range slices.Compact(hosts) {
		letters += strings.TrimPrefix(string(h), "host-")
	}
	return letters
}

func TestFtctlChangesTheNumberOfReplicas(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.expects(ctx, "protect web --replicas 2 --dry-run", 0, "this would give web 2 replicas")
		c.webUses("bf")
		c.expects(ctx, "protect web --replicas 2 --to host-d --yes", 0, "web is protected by 2 replicas, on host-b, host-d")
		c.expects(ctx, "protect web", 0, "2 replicas, on host-b, host-d (already)")
		c.expects(ctx, "protect --all --replicas 3 --yes", 0, "1 guest protected")
		c.expects(ctx, "protect web --replicas 3", 0, "(already)")
		c.expects(ctx, "protect web --replicas 1 --to host-d --yes", 0, "web is protected by 1 replica, on host-d")
		c.expects(ctx, "unprotect web --yes", 0, "")
		c.within(10*time.Second, "no host has a replica", func() error { return c.webIsOrdinaryOn("f") })
		c.expects(ctx, "protect web --replicas 2 --yes", 0, "web is protected by 2 replicas")
		c.expects(ctx, "unprotect web --dry-run", 0, "the replicas of web on")
	})
}

func TestFtctlChoosesAmongReplicas(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = 'confirm'\n", func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.expects(ctx, "protect web --replicas 2 --to host-d --yes", 0, "")
		c.expects(ctx, "switch web --to host-d --yes", 0, "web is running on host-d")
		c.expects(ctx, "switch web --to host-b --yes", 0, "web is running on host-b")
		c.webUses("bdf")
		c.expects(ctx, "switch web --to host-c --yes", 0, "web is running on host-c")
		c.webUses("bcf")
		c.expects(ctx, "stop web --yes", 0, "")
		c.every(8*time.Second, 24*time.Second, func() {
			c.expects(ctx, "check --warning 3", 0, "1 protected guest off")
		})
		c.expects(ctx, "start web", 0, "web runs on host-c")
		letLeaderLook()
		c.webUses("bcf")
		c.expects(ctx, "drain host-c --primaries --yes", 0, "web is running on")
		c.webUses("bdf")
		c.expects(ctx, "switch web --to host-d --yes", 0, "web is running on host-d")
		c.webUses("bdf")
		c.nodes["d"].PowerOff()
		c.kill(c.nodes["d"])
		outlastPromoteAfter()
		c.expects(ctx, "failover web --to host-a --yes", 5, "host-a")
		c.expects(ctx, "failover web --to host-f --yes", 0, "web is running on host-f")
	})
}

// roundOf begins a maintenance of some hosts, one at a time.
func (c *cluster) roundOf(letters string, temporary []string, work func(*node) error) *attend.Round {
	c.t.Helper()
	m := c.loadRound(func() string { return "a" }, func(h ft.HostID) error { return work(c.machineOf(h)) })
	next := &ft.Maintenance{Each: "reboot", On: "here", Restart: true, Temporary: temporary, WaitS: 120}
	for _, letter := range letters {
		next.Batches = append(next.Batches, []ft.HostID{hostOf(string(letter))})
	}
	if err := m.Begin(c.t.Context(), next); err != nil {
		c.t.Fatal(err)
	}
	return m
}

// loadRound reads the round of maintenance through the host whose letter contact returns. work is the operator's program.
func (c *cluster) loadRound(contact func() string, work func(ft.HostID) error) *attend.Round {
	c.t.Helper()
	log := operation.Lines(func(line string) { c.t.Log(line) })
	show := func(_ context.Context, remark wire.Remark) error {
		log(remark)
		return nil
	}
	round, err := attend.Load(c.t.Context(), attend.Options{
		Client:  client.Client{Show: show, By: "ann", Timeout: time.Minute, NoteChange: func() {}},
		Connect: func(string) (operation.Cluster, error) { return c.nodes[contact()].client, nil },
		Program: func(_ context.Context, _ string, h ft.HostID, _ bool) error { return work(h) },
	})
	if err != nil {
		c.t.Fatal(err)
	}
	return round
}

// rebootBesideWeb keeps a host down for longer than protect.rebuild_after, and fails if web is unprotected or gets another host meanwhile.
func (c *cluster) rebootBesideWeb(n *node) (err error) {
	before, _ := c.pairStatus("a")
	n.PowerOff()
	c.kill(n)
	for end := time.Now().Add(50 * time.Second); err == nil && time.Now().Before(end); err = errors.Join(err, clock.Sleep(c.t.Context(), time.Second)) {
		p, unknown := c.pairStatus("a")
		if set := summary.SetOf(&p); unknown == nil && (set.InSync(n.name) == nil || strings.Trim(hostLetters(p), hostLetters(before)) != "") {
			err = fmt.Errorf("web has %+v", set.All)
		}
	}
	n.PowerOn()
	c.isolate(n, false)
	c.run(n)
	return err
}

// watchWeb fails the test whenever the status does not call web protected, until stop is called.
func (c *cluster) watchWeb() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for clock.Sleep(ctx, 200*time.Millisecond) == nil {
			s, _ := c.nodes["a"].client.Status(ctx) // an election is no verdict
			for _, g := range s.Guests {
				if g.Name == "web" && g.Protection != overview.ProtectionLevelProtected {
					c.t.Errorf("%s: web is %s on %s: %s", time.Now().Format(time.StampMilli), g.Protection, g.Host, g.Reason)
				}
			}
		}
	})
	return func() { cancel(); watcher.Wait() }
}

const impatient = "[protect]\nrebuild_after = '10s'\n"

func TestARoundKeepsTwoReplicasInPlace(t *testing.T) {
	tier.Long(t)
	withWebAs(t, ft.MechanismMirror, impatient, func(t *testing.T, c *cluster) {
		c.expects(t.Context(), "protect web --replicas 2 --to host-d --yes", 0, "")
		defer c.watchWeb()()
		m := c.roundOf("fbd", nil, func(n *node) error {
			if p, _ := c.pairStatus("a"); hostLetters(p) != "bdf" || !summary.SetOf(&p).Complete() {
				return fmt.Errorf("web has %+v", summary.SetOf(&p).All)
			}
			return c.rebootBesideWeb(n)
		})
		if err := m.Attend(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.expects(t.Context(), "protect web", 0, "(already)")
		c.webUses("bdf")
	})
}

func TestATemporaryReplicaIsRemoved(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, impatient, func(t *testing.T, c *cluster) {
		c.expects(t.Context(), "maintain host-b --each true --restart-guests --temporary-replicas --dry-run -o json", 0, `"temporary_replicas"`)
		if err := c.roundOf("f", []string{"web"}, c.rebootBesideWeb).Attend(t.Context()); err != nil {
			t.Fatal(err)
		}
		if p, err := c.pairStatus("a"); err != nil || len(p.Secondaries) != 1 || p.Protection.Wanted != 1 {
			t.Errorf("got %+v, %v; want one replica", p.Protection, err)
		}
	})
}

// After Ctrl-C web is protected at every moment. An abort copies nothing, and does not rely on a host that may be rebooting.
func TestAnInterruptedRoundLeavesTheGuestProtected(t *testing.T) {
	tier.Long(t)
	for _, tt := range []struct {
		name        string
		early, down bool
	}{{name: "during the resync", early: true}, {name: "before the reboot"}, {name: "during the reboot", down: true}} {
		t.Run(tt.name, func(t *testing.T) {
			withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
				ctx, interrupt := context.WithCancel(t.Context())
				defer interrupt()
				m := c.roundOf("b", []string{"web"}, func(n *node) error {
					if tt.early {
						t.Error("the resync has ended before the interruption")
					} else if tt.down {
						n.PowerOff()
						c.kill(n)
					}
					interrupt()
					return ctx.Err()
				})
				if tt.early {
					time.AfterFunc(300*time.Millisecond, interrupt)
				}
				if err := m.Attend(ctx); !exit.Is(err, exit.Interrupted) {
					t.Fatalf("got %v, want it interrupted", err)
				}
				c.webStaysProtected(100 * time.Millisecond)
				c.expects(t.Context(), "maintain abort", 0, "removing the temporary replica of web")
				set := c.webStaysProtected(15 * time.Second)
				if set.Wanted != 1 || len(set.All) != 1 || set.On("host-b") != tt.early {
					t.Errorf("got %+v, want one replica, on host-b only if no other was in sync", set.All)
				}
				if p, err := c.pairStatus("a"); err != nil || p.Protection.Generation != 2 {
					t.Errorf("got %+v, %v; want no third replica made", p.Protection, err)
				}
			})
		})
	}
}

// webStaysProtected watches web for some time, and returns its replicas.
func (c *cluster) webStaysProtected(lasting time.Duration) (set summary.Set) {
	c.t.Helper()
	c.every(250*time.Millisecond, lasting, func() {
		p, err := c.pairStatus("a")
		if set = summary.SetOf(&p); err != nil || set.InSync() == nil {
			c.t.Fatalf("got %+v, %v; want a replica in sync", p.Protection, err)
		}
	})
	return set
}
