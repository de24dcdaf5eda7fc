package agent_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

func (c *cluster) cutPower(n *node) {
	c.kill(n)
	n.Crash()
}

// bootAgain starts the agent of a host that has lost its power, as the first of a new boot.
func (c *cluster) bootAgain(n *node) {
	c.t.Helper()
	if err := os.Remove(filepath.Join(c.dir, n.ip, "boot")); err != nil {
		c.t.Fatal(err)
	}
	n.PowerOn()
	c.isolate(n, false)
	c.run(n)
}

func (c *cluster) awaitRetired(n *node) {
	c.t.Helper()
	c.within(time.Minute, "the old copy is retired", func() error {
		g, err := n.Guest(c.t.Context(), uuidOf("web"))
		if err == nil && g.Pair.State() != ft.FormerPrimary {
			err = fmt.Errorf("it is %v", g.Pair.State())
		}
		return err
	})
}

func TestAnAutostartThatFailsOutdatesNothing(t *testing.T) {
	withWebOn(t, "abf", "[failover]\nmode = \"confirm\"\n", func(t *testing.T, c *cluster) {
		home := c.nodes["f"]
		c.exits(0, "autostart web on")
		letLeaderLook()
		c.cutPower(home)
		home.FailStarts(errors.New("cannot access storage file"))
		c.bootAgain(home)
		c.throughout(time.Minute, func() {
			if record := c.record("web"); record.Outdated(1) {
				t.Fatalf("the guest has never run, and its replica is outdated: %+v", record)
			}
		})
		home.FailStarts(nil)
		c.exits(0, "start web") // a start that has failed is not repeated by itself
		c.catch(2*time.Second, 5*time.Millisecond, "web runs", func() bool { return c.serves("f") == nil })
		if record := c.record("web"); !record.Outdated(1) {
			t.Errorf("web runs, and its replica could take over: %+v", record)
		}
		c.again("a", "f")
	})
}

// The host fails just after a virsh define.
func TestAHostWhoseOldCopyHasNoMetadataTakesAReplica(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		old := c.nodes["f"]
		letLeaderLook()
		for _, other := range []string{"host-a", "host-c", "host-d", "host-e"} {
			c.exits(0, "cordon "+other)
		}
		c.kill(old)
		if err := old.Redefine(uuidOf("web")); err != nil {
			t.Fatal(err)
		}
		old.Crash()
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
		c.bootAgain(old)
		c.again("a", "b")
		c.exits(0, "switch web --yes")
		if err := c.serves("f"); err != nil {
			t.Error(err)
		}
	})
}

func TestARetiredCopyIsFreedWithoutALeader(t *testing.T) {
	withWebOn(t, "abcf", autoFailover, func(t *testing.T, c *cluster) {
		old := c.nodes["f"]
		for _, at := range []string{"f", "b"} { // the guest, and its replica
			_, err := c.nodes[at].client.RetiredCopy(t.Context(), "web")
			wantFault(t, "a current copy", err, ft.FaultRefused, "not an old copy")
		}
		_, err := old.client.RetiredCopy(t.Context(), "nobody")
		wantFault(t, "an unknown name", err, ft.FaultInput, `"nobody"`)

		c.cutPower(old)
		c.within(time.Minute, "web serves on host-b", func() error { return c.serves("b") })
		c.again("a", "b")
		c.bootAgain(old)
		c.awaitRetired(old)
		c.isolate(old, true)
		elapse(time.Minute, "the host is without a leader")
		if said := c.ftctl(old, "free", "web", "--yes"); !strings.Contains(said, "virsh start web") {
			t.Fatal(said)
		}
		c.isolate(old, false)
		c.throughout(2*time.Minute, func() {
			if g, err := old.Guest(t.Context(), uuidOf("web")); err != nil || g.Pair != nil || g.State.Active() {
				t.Errorf("got %+v, %v; want an ordinary guest that is off", g, err)
			}
		})
		if _, err := os.Stat(filepath.Join(c.dir, old.ip, "copy-"+uuidOf("web")+".json")); err == nil {
			t.Error("it still has a label")
		}
		c.again("a", "b")
	})
}
