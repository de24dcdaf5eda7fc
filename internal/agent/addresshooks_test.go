package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/host/address"
	"ftagent/internal/sim/addresssim"
)

// addressCluster is a cluster whose hosts all have a default address hook.
type addressCluster struct {
	*cluster
	network *addresssim.Network
}

// withAddressHooks runs f while web runs on host-f and has its address there. Its replica or secondary is on host-b.
func withAddressHooks(t *testing.T, letters string, kind ft.Mechanism, f func(t *testing.T, c addressCluster)) {
	t.Helper()
	inBubble(t, func(t *testing.T, base *cluster) {
		c := addressCluster{base, &addresssim.Network{Wrong: func(problem string) { t.Error(problem) }}}
		c.network.Begins = func(call address.Call) {
			serving := c.sim.Serving(call.UUID)
			if call.Guest != "web" {
				t.Errorf("a hook is called for a guest that was never mirrored: %+v", call)
			}
			if call.Action == ft.AddressUp && len(serving) > 0 && !slices.Contains(serving, call.Host) {
				t.Errorf("up is called on %s while web serves on %v", call.Host, serving)
			}
		}
		for _, n := range c.nodes {
			n.addressHooks = c.network.Host(n.name)
		}
		c.policy = oneTry + "[failover]\nmode = \"auto\"\n"
		web := guest("web", ft.RolePrimary)
		web.Name, web.UUID, web.Pair = "web", uuidOf("web"), nil
		c.nodes["f"].Start(web)
		c.upWith(letters)
		c.protect("web", kind, "host-b")
		c.awaitProtection(overview.ProtectionLevelProtected)
		c.awaitAddress(5*time.Second, "f")
		f(t, c)
	})
}

func (c addressCluster) hook(letter string) *addresssim.Host { return c.network.Host(hostOf(letter)) }

func (c addressCluster) hasAddress(letter string) error {
	routed, public := c.network.Address(uuidOf("web"))
	if !slices.Equal(routed, []ft.HostID{hostOf(letter)}) || public != hostOf(letter) {
		return fmt.Errorf("%v have a route, and %q has the public address", routed, public)
	}
	return nil
}

func (c addressCluster) awaitAddress(limit time.Duration, letter string) {
	c.t.Helper()
	c.within(limit, "only host-"+letter+" has web's address", func() error { return c.hasAddress(letter) })
}

func (c addressCluster) awaitNoRoute(limit time.Duration) {
	c.t.Helper()
	c.until(limit, "no host has a route to web", func() bool {
		routed, _ := c.network.Address(uuidOf("web"))
		return routed == nil
	})
}

func (c addressCluster) awaitProtection(want overview.ProtectionLevel) {
	c.t.Helper()
	c.awaitLine(2*time.Minute, "web", "is "+string(want), func(g *overview.GuestStatus) bool { return g.Protection == want })
}

// changes returns the calls on a host that are not periodic.
func (c addressCluster) changes(letter string) []address.Call {
	return slices.DeleteFunc(c.hook(letter).Calls(), func(call address.Call) bool {
		return call.Reason == address.ReasonRepeat || call.Reason == address.ReasonPeriodic
	})
}

// wantChanges compares the calls on a host that are not periodic, each as "ACTION REASON".
func (c addressCluster) wantChanges(letter string, want ...string) {
	c.t.Helper()
	var got []string
	for _, call := range c.changes(letter) {
		got = append(got, fmt.Sprint(call.Action, " ", call.Reason))
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("calls on host-%s: got %q, want %q", letter, got, want)
	}
}

// awaitCall waits until the next call with an action has begun on a host.
func (c addressCluster) awaitCall(letter string, action ft.AddressAction) {
	c.t.Helper()
	before := len(c.hook(letter).Calls())
	c.until(address.Timeout+address.RepeatEvery, string(action)+" is called on host-"+letter, func() bool {
		return slices.ContainsFunc(c.hook(letter).Calls()[before:], func(call address.Call) bool { return call.Action == action })
	})
}

// awaitAlarms waits until the alarms about address hooks are the given ones, each as "CODE TEXT".
func (c addressCluster) awaitAlarms(want ...string) {
	c.t.Helper()
	c.within(2*time.Minute+5*time.Second, "the alarms are as expected", func() error {
		s, err := c.nodes["a"].client.Status(c.t.Context())
		var got []string
		for _, alarm := range s.Alarms {
			if strings.HasPrefix(alarm.Code, ft.AlarmAddress) {
				got = append(got, alarm.Code+" "+alarm.Text)
			}
		}
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("got %q, want %q", got, want)
		}
		return err
	})
}

func (c addressCluster) cutPowerOf(letter string) {
	c.cutPower(c.nodes[letter])
	c.hook(letter).LoseRoutes()
}

func TestAddressFollowsEveryMove(t *testing.T) {
	for _, kind := range []ft.Mechanism{ft.MechanismMirror, ft.MechanismCOLO} {
		t.Run(kind.String(), func(t *testing.T) {
			withAddressHooks(t, everyone, kind, func(t *testing.T, c addressCluster) {
				first := address.Call{
					Action: ft.AddressUp, Reason: address.ReasonStart, Guest: "web", UUID: uuidOf("web"), MACs: []string{"52:54:00:00:00:01"}, Host: "host-f",
				}
				got := c.changes("f")[0]
				first.OtherHost = got.OtherHost // the replica may not have existed yet
				if diff := cmp.Diff(first, got); diff != "" {
					t.Errorf("the first call (-want +got):\n%s", diff)
				}
				c.says("status web", "address hook", "/etc/ftagent/address.d/default on host-f, up succeeded", "on host-b, check succeeded")

				var generation uint64
				wantArrival := func(letter, from string, reason address.Reason) {
					t.Helper()
					calls := c.changes(letter)
					last := calls[len(calls)-1]
					if last.Action != ft.AddressUp || last.Reason != reason || last.OtherHost != hostOf(from) || last.Generation <= generation {
						t.Errorf("got %+v, want up for a %s from host-%s, after generation %d", calls, reason, from, generation)
					}
					generation = last.Generation
				}
				// move moves web to its secondary, which for a COLO pair is on a new host each time.
				move := func(reason address.Reason, begin func(from string)) {
					t.Helper()
					c.awaitProtection(overview.ProtectionLevelProtected)
					pair, err := c.pairStatus("a")
					if err != nil {
						t.Fatal(err)
					}
					from, to := c.machineOf(pair.Primary.Host).letter, c.machineOf(pair.FirstSecondary().Host).letter
					begin(from)
					c.within(time.Minute, "web has moved", func() error { return c.serves(to) })
					c.awaitAddress(2*time.Second, to)
					wantArrival(to, from, reason)
				}
				for range 2 {
					move(address.ReasonSwitchover, func(string) { c.exits(0, "switch web --yes") })
				}
				move(address.ReasonFailover, c.cutPowerOf)
			})
		})
	}
}

func TestAddressOfAHostThatIsCutOff(t *testing.T) {
	withAddressHooks(t, "abdf", ft.MechanismMirror, func(_ *testing.T, c addressCluster) {
		c.isolate(c.nodes["f"], true)
		c.nodes["f"].Unlink(true)
		c.awaitAddress(time.Minute, "b")
		c.wantChanges("f", "up start", "down lease-lost")

		// The old host's request reaches the provider late. The periodic call repairs that, and so does the host's return.
		elapse(3*time.Minute, "the early repeats are over")
		c.network.Divert(uuidOf("web"), "host-f")
		c.awaitAddress(address.RepeatEvery+time.Second, "b")
		c.awaitCall("b", ft.AddressUp)
		elapse(time.Second, "that call ends")
		c.network.Divert(uuidOf("web"), "host-f")
		c.nodes["f"].Unlink(false)
		c.isolate(c.nodes["f"], false)
		c.awaitAddress(address.RepeatEvery*3/4, "b")
		c.wantChanges("f", "up start", "down lease-lost")
	})
}

// The guest resumes when its replica answers again, which needs no leader. Its address must not need one either.
func TestAddressReturnsWithTheLeaseWithoutALeader(t *testing.T) {
	withAddressHooks(t, everyone, ft.MechanismMirror, func(_ *testing.T, c addressCluster) {
		for _, voter := range c.voters {
			c.kill(c.nodes[string(voter)])
		}
		c.isolate(c.nodes["f"], true)
		c.nodes["f"].Unlink(true)
		c.awaitNoRoute(15 * time.Second)
		c.nodes["f"].Unlink(false)
		c.isolate(c.nodes["f"], false)
		c.within(time.Minute, "web resumes", func() error { return c.serves("f") })
		c.awaitAddress(2*time.Second, "f")
		c.wantChanges("f", "up start", "down lease-lost", "up resume")
	})
}

func TestAddressAcrossRestartsOfTheAgent(t *testing.T) {
	withAddressHooks(t, "abdf", ft.MechanismMirror, func(t *testing.T, c addressCluster) {
		f := c.nodes["f"]
		c.restartAgent(f)
		c.throughout(10*time.Second, func() {
			if err := c.hasAddress("f"); err != nil {
				t.Error(err)
			}
		})
		c.wantChanges("f", "up start")

		// The agent exits during down, and the next one completes it.
		c.hook("f").Set(ft.AddressDown, addresssim.Behaviour{Takes: time.Hour})
		c.exits(0, "stop web --force --yes")
		c.until(5*time.Second, "down is called", func() bool { return len(c.changes("f")) == 2 })
		c.stop(f)
		c.hook("f").Set(ft.AddressDown, addresssim.Behaviour{})
		c.run(f)
		c.awaitNoRoute(5 * time.Second)
		c.settled("a", 4)
		c.exits(0, "start web --yes")
		c.awaitAddress(5*time.Second, "f")
		c.wantChanges("f", "up start", "down stopped", "down stopped", "up start")
	})
}

func TestAddressSurvivesTheEndOfProtection(t *testing.T) {
	withAddressHooks(t, "abdf", ft.MechanismMirror, func(_ *testing.T, c addressCluster) {
		c.exits(0, "unprotect web --yes")
		c.awaitProtection(overview.ProtectionLevelNone)
		c.awaitCall("f", ft.AddressUp)
		c.stop(c.nodes["f"])
		c.hook("f").LoseRoutes()
		c.run(c.nodes["f"])
		c.awaitAddress(5*time.Second, "f")
		c.wantChanges("f", "up start")

		// The alarm about a failing down does not need the guest.
		c.hook("f").Set(ft.AddressDown, addresssim.Behaviour{Fails: "busy"})
		c.nodes["f"].Delete(uuidOf("web"))
		c.awaitAlarms(`address-hook the address hook of web fails on host-f, where down exited with status 1 and printed "busy"`)
		c.hook("f").Set(ft.AddressDown, addresssim.Behaviour{})
		c.awaitNoRoute(address.RepeatEvery)
		c.awaitAlarms()
	})
}

func TestAddressGenerationGrowsAcrossTheEndOfProtection(t *testing.T) {
	withAddressHooks(t, "abdf", ft.MechanismMirror, func(t *testing.T, c addressCluster) {
		var highest uint64
		switchTo := func(letter string) {
			c.exits(0, "switch web --yes")
			c.awaitAddress(2*time.Second, letter)
			calls := c.changes(letter)
			if last := calls[len(calls)-1]; last.Generation <= highest {
				t.Errorf("got %+v, want a generation above %d", last, highest)
			}
			highest = calls[len(calls)-1].Generation
			c.awaitProtection(overview.ProtectionLevelProtected)
		}
		switchTo("b")
		switchTo("f")
		c.exits(0, "unprotect web --yes")
		c.awaitProtection(overview.ProtectionLevelNone)
		elapse(time.Minute, "the leader forgets the guest's record")
		c.protect("web", ft.MechanismMirror, "host-b")
		c.awaitProtection(overview.ProtectionLevelProtected)
		switchTo("b")
	})
}

func TestBrokenAddressHooksDegradeButDoNotBlock(t *testing.T) {
	withAddressHooks(t, "abdf", ft.MechanismMirror, func(_ *testing.T, c addressCluster) {
		for _, letter := range []string{"b", "f"} {
			c.hook(letter).Remove()
			c.says("status web", "degraded", "its address hook is missing on host-"+letter, "copy /etc/ftagent/address.d/default")
			c.hook(letter).Install()
			c.awaitProtection(overview.ProtectionLevelProtected)
		}
		b := c.hook("b")
		b.Set(ft.AddressCheck, addresssim.Behaviour{Fails: "token expired"})
		c.awaitAlarms(`address-hook the address hook of web fails on host-b, where check exited with status 1 and printed "token expired"`)
		c.says("status web", "degraded", "its address hook fails on host-b", "token expired")

		// A check hangs when the guest's host fails, and up fails at first.
		b.Set(ft.AddressCheck, addresssim.Behaviour{Takes: time.Hour})
		b.Set(ft.AddressUp, addresssim.Behaviour{Fails: "no route"})
		c.awaitCall("b", ft.AddressCheck)
		c.cutPowerOf("f")
		c.within(30*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		c.until(3*time.Second, "up has replaced check", func() bool { return len(c.changes("b")) > 0 })
		c.awaitAlarms(`address the address hook of web fails on host-b, where up exited with status 1 and printed "no route"`)
		b.Set(ft.AddressUp, addresssim.Behaviour{})
		c.awaitAddress(address.RepeatEvery, "b")
		c.awaitAlarms()
	})
}

func TestHangingUpIsCancelledWhenTheGuestLeaves(t *testing.T) {
	withAddressHooks(t, "abdf", ft.MechanismMirror, func(_ *testing.T, c addressCluster) {
		c.hook("f").Set(ft.AddressUp, addresssim.Behaviour{Takes: time.Hour})
		c.awaitCall("f", ft.AddressUp)
		c.awaitSaid(30*time.Second, "status web", "on host-f, up has been running for 20 s")
		c.awaitAlarms("address the address hook of web fails on host-f, where up did not finish within 60 s")
		c.awaitCall("f", ft.AddressUp)
		c.exits(0, "switch web --yes")
		c.awaitAddress(2*time.Second, "b")
		c.wantChanges("f", "up start", "down moved")
		c.awaitAlarms()
	})
}
