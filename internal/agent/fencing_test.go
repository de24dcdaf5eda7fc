package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// withFences runs withWeb's machines. Each has a fence device: a file that says whether the machine is on.
func withFences(t *testing.T, how string, f func(t *testing.T, c *cluster)) {
	t.Helper()
	device, _ := fenceFile(t, how)
	withWebAnd(t, "[failover]\nmode = \"auto\"\n"+device, f)
}

// fenceFile returns a [[fence]] for all machines, and the directory of its files.
func fenceFile(t *testing.T, how string) (device, dir string) {
	t.Helper()
	dir = t.TempDir()
	agent, err := filepath.Abs("../machine/fence/testdata/fence_file")
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range everyone {
		if err := os.WriteFile(filepath.Join(dir, string(hostOf(string(l)))), []byte("on\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return fmt.Sprintf("[[fence]]\nagent = %q\noptions = { power = %q, mode = %q }\n", agent, filepath.Join(dir, "{host}"), how), dir
}

// fenced waits until a fence has ended.
func (c *cluster) fenced(at string, h ft.HostID) (is wire.FenceView) {
	c.t.Helper()
	c.within(time.Minute, "the fence of "+string(h)+" has ended", func() (err error) {
		is, err = c.nodes[at].client.Fencing(c.t.Context(), h)
		if err == nil && is.Pending() {
			err = fmt.Errorf("it is %v, and the host %v", is.Phase, is.State)
		}
		return err
	})
	return is
}

// The agent of a primary's host has stopped. Nobody knows whether the guest still runs, so there is no failover until
// the host is known to be off.
func TestAFencedHostIsOff(t *testing.T) {
	withFences(t, "", func(t *testing.T, c *cluster) {
		f, cl := c.nodes["f"], c.nodes["b"].client
		c.stop(f)
		c.throughout(time.Minute, func() {
			if err := c.serves("f"); err != nil {
				t.Fatal(err)
			}
		})
		c.log.at(1, "host is being switched off", f.Crash)
		is, err := cl.Fence(t.Context(), wire.FenceRequest{Host: "host-f", Reason: "it hangs", By: "ann"})
		if err != nil || is.Phase != ft.FenceRunning || !slices.Contains(is.Guests, ft.FencedGuest{Name: "web", Pair: "web", Role: ft.RolePrimary}) {
			t.Fatalf("%v: %+v, want it to run, and who is there", err, is)
		}
		if is := c.fenced("b", "host-f"); is.Phase != ft.FenceOff || is.State != ft.StateDead || len(is.Guests) > 0 {
			t.Errorf("%+v, want it off", is)
		}
		// This device is faster than the secondary, which misses its primary after checkpoint_delay + hang_after.
		c.within(15*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		s, err := cl.Status(t.Context())
		if err != nil || s.Controls == nil || len(s.Controls.Fenced) != 1 || s.Controls.Fenced[0].Reason != "it hangs" || !strings.HasPrefix(s.Controls.Fenced[0].By, "ann") {
			t.Errorf("%v: %+v, want who has switched host-f off, and why", err, s.Controls)
		}
		c.kill(c.leader("b")) // every later leader knows it
		c.settledWith("b", func(s overview.Status) bool { return stateIn(s, "host-f") == ft.StateDead && s.Controls != nil })
		c.start("f")
		c.settledWith("b", func(s overview.Status) bool { return stateIn(s, "host-f") == ft.StateAlive && s.Controls == nil })
	})
}

// The device says off, but the host keeps running: the device switches another machine.
func TestAHostThatIsHeardIsNotOff(t *testing.T) {
	withFences(t, "", func(t *testing.T, c *cluster) {
		cl := c.nodes["b"].client
		if _, err := cl.Fence(t.Context(), wire.FenceRequest{Host: "host-f", By: "ann"}); err != nil {
			t.Fatal(err)
		}
		if is := c.fenced("b", "host-f"); is.Phase != ft.FenceFailed || is.State != ft.StateAlive || !strings.Contains(is.Detail, "it has been seen since") {
			t.Errorf("%+v, want the device not believed", is)
		}
		c.settledWith("b", func(s overview.Status) bool { return s.Controls == nil })
		var last ft.Event
		for e, err := range cl.Events(t.Context(), wire.EventFilter{Kinds: []ft.EventKind{ft.EventOperator}}) {
			if err != nil {
				t.Fatal(err)
			}
			last = e
		}
		if !strings.Contains(last.Text, "it was never off") {
			t.Errorf("last event: %q", last.Text)
		}
		if err := c.serves("f"); err != nil {
			t.Error(err)
		}
	})
}

func TestFencesThatAreRefusedOrFail(t *testing.T) {
	withFences(t, "deaf", func(t *testing.T, c *cluster) {
		cl := c.nodes["b"].client
		fence := func(h ft.HostID) error {
			_, err := cl.Fence(t.Context(), wire.FenceRequest{Host: h})
			return err
		}
		wantFault(t, "fence what is none", fence("host-x"), ft.FaultInput, `"host-x" is not a host`)
		wantFault(t, "fence the leader", fence(c.leader("b").name), ft.FaultRefused, "it is the leader")
		is, err := cl.Fence(t.Context(), wire.FenceRequest{Host: "host-f", Test: true})
		if err != nil || len(is.Devices) != 1 || is.Devices[0].Power != ft.PowerOn || is.Phase != ft.FenceNone {
			t.Errorf("%v: %+v, want host-f on by its device", err, is)
		}
		if err := fence("host-f"); err != nil {
			t.Fatal(err)
		}
		if is := c.fenced("b", "host-f"); is.Phase != ft.FenceFailed || !strings.Contains(is.Detail, "Connection timed out") {
			t.Errorf("%+v, want the device's words", is)
		}
		if s, err := cl.Status(t.Context()); err != nil || s.Controls != nil {
			t.Errorf("%v: %+v, want nothing said of host-f", err, s.Controls)
		}
		leads := c.leader("b")
		others := slices.DeleteFunc(strings.Split(c.voters, ""), func(l string) bool { return l == leads.letter })
		c.stop(c.nodes[others[0]])
		c.settledWith("b", func(s overview.Status) bool { return stateIn(s, hostOf(others[0])) != ft.StateAlive })
		wantFault(t, "fence a voter that is needed", fence(hostOf(others[1])), ft.FaultRefused, "no majority of the voters")
	})
}

// Another voter reaches a device that the leader cannot reach.
func TestAnotherVoterSwitchesAHostOff(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		closed, _ := fenceFile(t, "deaf")
		open, dir := fenceFile(t, "")
		c.own = map[string]string{}
		for _, l := range c.voters {
			c.own[string(l)] = closed
		}
		c.own["e"] = open
		c.start(everyone)
		c.settled("b", 6)
		if c.leader("b").letter == "e" {
			c.handOver("b")
		}
		c.log.at(1, "host is being switched off", func() { c.isolate(c.nodes["f"], true) })
		if _, err := c.nodes["b"].client.Fence(t.Context(), wire.FenceRequest{Host: "host-f", By: "ann"}); err != nil {
			t.Fatal(err)
		}
		if is := c.fenced("b", "host-f"); is.Phase != ft.FenceOff || !strings.HasSuffix(is.Detail, "fence_file, asked by host-e,") {
			t.Errorf("%+v, want it off by host-e", is)
		}
		if b, err := os.ReadFile(filepath.Join(dir, "host-f")); err != nil || string(b) != "off\n" {
			t.Errorf("%v: its power is %q", err, b)
		}
	})
}
