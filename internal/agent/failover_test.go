package agent_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// withWeb runs six machines with a COLO pair web, whose primary is on host-f and whose secondary is on host-b. It checks
// continuously that the two instances never serve at the same time.
func withWeb(t *testing.T, mode string, f func(t *testing.T, c *cluster)) {
	t.Helper()
	withWebAnd(t, "[failover]\nmode = \""+mode+"\"\n", f)
}

// withWebAnd is withWeb with additional configuration.
func withWebAnd(t *testing.T, more string, f func(t *testing.T, c *cluster)) {
	t.Helper()
	withWebAs(t, ft.MechanismCOLO, more, f)
}

// withWebAs is withWebAnd with a pair of this kind.
func withWebAs(t *testing.T, kind ft.Mechanism, more string, f func(t *testing.T, c *cluster)) {
	t.Helper()
	withUnprotectedWebOn(t, everyone, more, func(t *testing.T, c *cluster) {
		c.settled("a", 6)
		c.protect("web", kind, "host-b")
		c.within(10*time.Second, "web is protected", func() error { return c.protection("a", ft.ProtectionProtected) })
		c.within(10*time.Second, "host-b has reported that, too", func() error {
			v, err := c.nodes["a"].client.FailoverStatus(t.Context(), "web")
			if err == nil && v.To == "" {
				err = errors.New(v.UnsafeReason)
			}
			return err
		})
		f(t, c)
	})
}

// protect does what ftctl protect does: it gives a running guest a secondary on a host.
func (c *cluster) protect(guest string, kind ft.Mechanism, on ft.HostID) {
	c.t.Helper()
	ask := c.nodes["a"].client
	if _, err := ask.Protect(c.t.Context(), wire.ProtectRequest{Guest: guest, Kind: kind, To: on}); err != nil {
		c.t.Fatal(err)
	}
	var plan ft.Plan
	c.within(time.Minute, "there is a plan for its secondary", func() (err error) {
		plan, err = ask.Propose(c.t.Context(), wire.PlanRequest{Protect: &wire.ProtectSpec{Pair: guest, Host: on}})
		if err == nil && len(plan.Moves) != 1 {
			err = fmt.Errorf("%+v", plan)
		}
		return err
	})
	c.apply("a", plan)
	if rv := c.ended("a", time.Minute); rv.Run.Outcome != ft.RunDone {
		c.t.Fatalf("%v, %+v", rv.Run.Outcome, rv.Run.Moves)
	}
}

// confirms has an operator start web from its replica, as soon as the leader allows that: nobody knows that its host is off.
func (c *cluster) confirms(at string) {
	c.t.Helper()
	c.within(time.Minute, "web may be started from its replica", func() error {
		_, err := c.nodes[at].client.StartFailover(c.t.Context(), wire.FailoverRequest{Pair: "web", By: "ann"})
		return err
	})
}

func (c *cluster) pairStatus(at string) (overview.PairStatus, error) {
	s, err := c.nodes[at].client.Status(c.t.Context())
	if err != nil {
		return overview.PairStatus{}, err
	}
	for _, p := range s.Pairs {
		if p.Name == "web" {
			if p.Protection == nil {
				return p, fmt.Errorf("web has no protection in the status")
			}
			return p, nil
		}
	}
	return overview.PairStatus{}, errors.New("no pair web")
}

func (c *cluster) protection(at string, want ft.Protection) error {
	p, err := c.pairStatus(at)
	if err == nil && p.Protection.State != want {
		err = fmt.Errorf("web is %v (%s), want %v", p.Protection.State, p.Protection.Reason, want)
	}
	return err
}

// serves returns nil if web serves on a machine.
func (c *cluster) serves(letter string) error {
	if at := c.sim.Serving(uuidOf("web")); len(at) != 1 || at[0] != hostOf(letter) {
		return fmt.Errorf("web serves on %v, want %s", at, hostOf(letter))
	}
	return nil
}

// again waits until web is protected with its primary on a machine and its
// secondary in another rack.
func (c *cluster) again(at, primary string) {
	c.t.Helper()
	c.within(2*time.Minute, "web is protected again", func() error {
		p, err := c.pairStatus(at)
		switch {
		case err != nil:
			return err
		case p.Primary == nil || len(p.Secondaries) == 0 || p.Primary.Host != hostOf(primary) || p.Protection.State != ft.ProtectionProtected || p.Status != ft.PairCompliant:
			return fmt.Errorf("web: %+v %+v %+v %v", p.Primary, p.FirstSecondary(), p.Protection, p.Status)
		}
		return nil
	})
}

// The primary's machine loses power. Its secondary serves as soon as that is known, and gets a new secondary.
func TestFailoverAfterACrash(t *testing.T) {
	tier.Quick(t)
	withWeb(t, "auto", func(_ *testing.T, c *cluster) {
		c.bound()
		c.kill(c.nodes["f"])
		c.nodes["f"].Crash()
		took := c.within(10*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		c.t.Logf("web serves on host-b %v after the crash", took)
		c.again("a", "b")
	})
}

// An idle leader looks at the cluster only every five seconds. A failover must not wait for that, whenever the host crashes.
func TestAFailoverBeginsAsSoonAsItIsSafe(t *testing.T) {
	for _, delay := range []time.Duration{time.Second, 3500 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			withWeb(t, "auto", func(t *testing.T, c *cluster) {
				c.bound()
				elapse(delay, "the crash comes at another point of the leader's interval")
				c.kill(c.nodes["f"])
				c.nodes["f"].Crash()
				c.catch(time.Minute, 200*time.Millisecond, "the failover is safe", func() bool {
					v, err := c.nodes["a"].client.FailoverStatus(t.Context(), "web")
					return err == nil && (v.UnsafeReason == "" || v.Record.Failover != nil)
				})
				c.catch(2*time.Second, 200*time.Millisecond, "web serves on host-b", func() bool { return c.serves("b") == nil })
			})
		})
	}
}

// An operator who is slower than the leader gets the result of its failover.
func TestFailoverOfAllJoinsAnAutomaticOne(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = 'auto'\n", func(t *testing.T, c *cluster) {
		c.nodes["b"].FailStarts(errors.New("the storage is busy"))
		c.losePower("f")
		c.until(time.Minute, "the failover is under way, and host-f is dead", func() bool {
			s, err := c.nodes["a"].client.Status(t.Context())
			v, viewErr := c.nodes["a"].client.FailoverStatus(t.Context(), "web")
			return err == nil && viewErr == nil && s.Losses.DeadHosts == 1 && v.Record.FailoverInProgress()
		})
		time.AfterFunc(2*time.Second, func() { c.nodes["b"].FailStarts(nil) })
		c.onA("failover --all --yes", 1, "web is running on host-b") // The replicated pairs of host-f cannot be failed over.
	})
}

// bound waits until the ledger has recorded the secondary of web's primary.
func (c *cluster) bound() {
	c.t.Helper()
	c.within(time.Minute, "web is bound", func() error {
		v, err := c.nodes["a"].client.FailoverStatus(c.t.Context(), "web")
		if err == nil && v.Record.Bound == 0 {
			err = fmt.Errorf("record %+v", v.Record)
		}
		return err
	})
}

// Only the lost host has a watchdog, and the leader has never heard that host. It waits until the watchdog has reset it all
// the same, and then starts the guest without an operator.
func TestALeaderWithoutWatchdogWaitsForThatOfAHostItNeverHeard(t *testing.T) {
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = \"auto\"\nrequire_watchdog = true\n", func(t *testing.T, c *cluster) {
		f := c.nodes["f"]
		c.stop(f)
		c.policy += "watchdog = \"/dev/watchdog0\"\n"
		c.run(f)
		c.within(time.Minute, "the watchdog of host-f is armed", func() error {
			if _, armed := f.device.is(); !armed {
				return errors.New("not yet")
			}
			return c.protection("a", ft.ProtectionProtected)
		})
		c.within(time.Minute, "the leader knows how long to wait", func() error {
			s, err := c.nodes["a"].client.Status(t.Context())
			if err != nil {
				return err
			}
			for _, h := range s.Hosts { // the next leader will never have heard the host of this one
				if late := h.Name == f.name || h.Name == *s.Leader; late != (h.StartsAfterS == 30) {
					return fmt.Errorf("%s: its guests start after %v s", h.Name, h.StartsAfterS)
				}
			}
			return nil
		})
		elapse(2*time.Second, "gossip tells all hosts of the watchdog")
		f.Freeze(true) // its agent cannot pause the guest
		f.Unlink(true)
		c.isolate(f, true)
		if _, err := c.nodes["a"].client.Transfer(t.Context(), wire.TransferRequest{By: "ann"}); err != nil {
			t.Fatal(err)
		}
		c.within(45*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		if resets, _ := f.device.is(); resets != 1 {
			t.Errorf("host-f was reset %d times", resets)
		}
	})
}

// The guest does not start on its new host, and everybody is told why. It starts once that is repaired, or continues on its
// old host if that returns first.
func TestATakeoverThatDoesNotStart(t *testing.T) {
	tier.Long(t)
	for _, tt := range []struct {
		name  string
		then  func(c *cluster)
		where string
	}{
		{"the reason is repaired", func(c *cluster) { c.nodes["b"].FailStarts(nil) }, "b"},
		{"the old host is back", func(c *cluster) { c.isolate(c.nodes["f"], false); c.nodes["f"].Unlink(false) }, "f"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withWatchdogs(t, func(t *testing.T, c *cluster, _ *fakeWatchdog) {
				c.nodes["b"].FailStarts(errors.New("network 'lab' is missing"))
				c.isolate(c.nodes["f"], true)
				c.nodes["f"].Unlink(true)
				c.within(time.Minute, "the status and the command say why it does not start", func() error {
					s, err := c.nodes["a"].client.Status(t.Context())
					if err != nil {
						return err
					}
					v, err := c.nodes["a"].client.FailoverStatus(t.Context(), "web")
					if err != nil || !strings.Contains(v.Trouble, "network 'lab' is missing") {
						return fmt.Errorf("%+v, %w", v, err)
					}
					for _, a := range s.Alarms {
						if a.Pair == "web" && strings.Contains(a.Text, "web fails to start on host-b: ") && strings.Contains(a.Text, "network 'lab' is missing") {
							t.Log(a.Text)
							return nil
						}
					}
					return fmt.Errorf("alarms: %+v", s.Alarms)
				})
				elapse(5*time.Minute, "the leader goes on trying")
				tt.then(c)
				c.within(time.Minute, "web serves", func() error { return c.serves(tt.where) })
				c.throughout(time.Minute, func() {
					if err := c.serves(tt.where); err != nil {
						t.Error(err)
					}
				})
			})
		})
	}
}

// The new host of a guest is lost before anybody hears whether the guest has started there. The old host is back, and keeps the guest
// paused until an operator gives up what it may have written on the new one.
func TestALostHostMayHaveTheLastWrites(t *testing.T) {
	tier.Long(t)
	withWatchdogs(t, func(t *testing.T, c *cluster, _ *fakeWatchdog) {
		f, b, cl := c.nodes["f"], c.nodes["b"], c.nodes["a"].client
		b.FailStarts(errors.New("no answer"))
		c.isolate(f, true)
		f.Unlink(true)
		c.within(time.Minute, "host-b is asked to start web", func() error {
			if v, err := cl.FailoverStatus(t.Context(), "web"); err != nil || v.Trouble == "" {
				return fmt.Errorf("%+v, %w", v, err)
			}
			return nil
		})
		c.isolate(b, true)
		elapse(time.Minute, "both hosts are away")
		c.isolate(f, false)
		c.isolate(b, true) // from host-f, too
		f.Unlink(false)
		c.throughout(2*time.Minute, func() {
			if at := c.sim.Serving(uuidOf("web")); len(at) > 0 {
				t.Errorf("web serves on %v: want it to wait for host-b", at)
			}
		})
		s, err := cl.Status(t.Context())
		if err != nil || !slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Pair == "web" && strings.Contains(a.Text, ": ftctl forget host-b") }) {
			t.Errorf("%v: %+v, want to be told what to do", err, s.Alarms)
		}
		if _, err := cl.Operate(t.Context(), wire.Operation{Do: ledger.EntryForgetHost, Target: "host-b", By: "ann"}); err != nil {
			t.Fatal(err)
		}
		c.within(time.Minute, "web goes on", func() error { return c.serves("f") })
	})
}

// In the mode confirm an operator starts the failover, and is refused until that is safe.
func TestFailoverByAnOperator(t *testing.T) {
	withWeb(t, "confirm", func(t *testing.T, c *cluster) {
		cl := c.nodes["a"].client
		_, err := cl.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Force: true})
		var no *ft.Fault
		if !errors.As(err, &no) || no.Code != ft.FaultRefused || !strings.Contains(no.Text, "its primary is running") && !strings.Contains(no.Text, "is still receiving checkpoints") {
			t.Fatalf("%v: want it refused while its primary serves", err)
		}
		c.kill(c.nodes["f"])
		c.nodes["f"].Crash()
		c.within(40*time.Second, "it may be failed over", func() error {
			v, err := cl.FailoverStatus(t.Context(), "web")
			if err == nil && (v.UnsafeReason != "" || v.ForceReason != "") {
				err = errors.New(v.UnsafeReason + v.ForceReason)
			}
			return err
		})
		if err := c.serves("b"); err == nil {
			t.Fatal("promoted without an operator's word")
		}
		if _, err := cl.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", By: "ann"}); err != nil {
			t.Fatal(err)
		}
		c.within(10*time.Second, "web serves on host-b", func() error { return c.serves("b") })
	})
}

// If only the agent is dead, there is no failover: the secondary is still in lock-step.
func TestNoFailoverOfADeadAgent(t *testing.T) {
	withWeb(t, "auto", func(t *testing.T, c *cluster) {
		c.kill(c.nodes["f"])
		c.isolate(c.nodes["f"], false) // The host's kernel still answers. A host that is cut off may be failed over between two checkpoints.
		c.throughout(2*time.Minute, func() {
			if err := c.serves("f"); err != nil {
				t.Error(err)
			}
		})
		c.start("f")
		c.again("a", "f")
	})
}

// A drill: the secondary takes over from a healthy primary, which is destroyed, and the pair is protected again.
func TestDrillOfAPair(t *testing.T) {
	withWeb(t, "auto", func(t *testing.T, c *cluster) {
		cl := c.nodes["a"].client
		if _, err := cl.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", Drill: true, By: "ann"}); err != nil {
			t.Fatal(err)
		}
		// The guest is paused meanwhile, so the leader must react to each report and not wait for its next regular
		// step.
		took := c.within(4*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		t.Logf("web serves on host-b %v later", took)
		c.again("a", "b")
		_, err := cl.StartFailover(t.Context(), wire.FailoverRequest{Pair: "vm-1", Drill: true})
		if err == nil || !strings.Contains(err.Error(), "replicated") {
			t.Errorf("%v: want a drill of a replicated pair refused", err)
		}
	})
}
