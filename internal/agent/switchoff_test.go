package agent_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// byItself is what the leader logs before it switches a host off.
const byItself = "the leader is switching off a host automatically"

// withMirror runs withWeb's machines with web as a mirrored guest that needs its host stopped, and a leader that does so.
// told returns the commands that the device of host-f received.
func withMirror(t *testing.T, how string, f func(t *testing.T, c *cluster, told func() string)) {
	t.Helper()
	device, dir := fenceFile(t, how)
	withWebAs(t, ft.MechanismMirror, "[failover]\nmode = \"auto\"\nfence = true\nrequire_watchdog = true\n"+device, func(t *testing.T, c *cluster) {
		f(t, c, func() string {
			b, _ := os.ReadFile(filepath.Join(dir, "host-f.calls")) // does not exist before the first call
			return strings.ReplaceAll(strings.TrimSpace(string(b)), " host-f\n", ", ")
		})
	})
}

// The agent is dead and the host is cut off. Nobody can tell whether its guest runs until the leader has switched the
// host off.
func TestTheLeaderSwitchesALostHostOff(t *testing.T) {
	tier.Long(t)
	withMirror(t, "", func(t *testing.T, c *cluster, told func() string) {
		f, cl := c.nodes["f"], c.nodes["b"].client
		c.log.at(1, byItself, f.Crash)
		c.kill(f)
		f.Unlink(true)
		took := c.within(20*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		if got := told(); got != "off, status host-f" {
			t.Errorf("the device was told %q", got)
		}
		t.Logf("web serves on host-b %v after host-f was lost", took)
		s, err := cl.Status(t.Context())
		if err != nil || s.Controls == nil || len(s.Controls.Fenced) != 1 || s.Controls.Fenced[0].By != "" || !strings.Contains(s.Controls.Fenced[0].Reason, "web could continue elsewhere") {
			t.Errorf("%v: %+v, want that the leader has switched host-f off, and why", err, s.Controls)
		}
		c.throughout(5*time.Minute, func() {
			if got := told(); got != "off, status host-f" {
				t.Errorf("the device was told %q: once is enough", got)
			}
		})
	})
}

// The next leader continues.
func TestTheLeaderDiesWhileItSwitchesAHostOff(t *testing.T) {
	withMirror(t, "", func(t *testing.T, c *cluster, told func() string) {
		f, old := c.nodes["f"], c.leader("b")
		c.log.at(1, byItself, func() {
			f.Crash()
			c.isolate(old, true)
		})
		c.kill(f)
		f.Unlink(true)
		at := "a"
		if old == c.nodes[at] {
			at = "d"
		}
		c.within(time.Minute, "host-f is off for another leader", func() error { return c.isOff(at, "host-f") })
		if got := told(); !strings.HasSuffix(got, "status host-f") {
			t.Errorf("the device was told %q", got)
		}
		c.within(10*time.Second, "web serves on host-b", func() error { return c.serves("b") })
	})
}

// The device does not answer, so nobody knows whether the host is off. The leader tells the operators what to look at, and
// one of them has the guest started.
func TestTheLeaderCannotSwitchAHostOff(t *testing.T) {
	tier.Long(t)
	withMirror(t, "deaf", func(t *testing.T, c *cluster, _ func() string) {
		c.kill(c.nodes["f"])
		c.nodes["f"].Crash()
		c.within(time.Minute, "the failover is offered", func() error {
			s, err := c.nodes["b"].client.Status(t.Context())
			if err != nil {
				return err
			}
			for _, a := range s.Alarms {
				if a.Pair == "web" && strings.Contains(a.Text, "web may still be running on host-f. First check whether host-f has power") {
					return nil
				}
			}
			return fmt.Errorf("alarms: %+v", s.Alarms)
		})
		c.throughout(5*time.Minute, func() {
			if at := c.sim.Serving(uuidOf("web")); len(at) > 0 {
				t.Fatalf("web serves on %v: want it to wait for an operator", at)
			}
		})
		if _, err := c.nodes["b"].client.StartFailover(t.Context(), wire.FailoverRequest{Pair: "web", By: "ann"}); err != nil {
			t.Fatal(err)
		}
		c.within(10*time.Second, "web serves on host-b", func() error { return c.serves("b") })
		s, err := c.nodes["b"].client.Status(t.Context())
		if err != nil || s.Controls == nil || len(s.Controls.SwitchOffs) != 1 || !strings.Contains(s.Controls.SwitchOffs[0].Detail, "Connection timed out") {
			t.Errorf("%v: %+v, want why host-f is not off", err, s.Controls)
		}
		c.start("f")
		c.isolate(c.nodes["f"], false)
		c.settledWith("b", func(s overview.Status) bool { return stateIn(s, "host-f") == ft.StateAlive && s.Controls == nil })
	})
}

// isOff returns nil if a host is off according to the ledger.
func (c *cluster) isOff(at string, h ft.HostID) error {
	s, err := c.nodes[at].client.Status(c.t.Context())
	if err != nil {
		return err
	}
	if s.Controls == nil || s.Controls.Fence(h) == nil {
		return errors.New(string(h) + " may be on")
	}
	return nil
}
