package agent_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/qemusim"
)

// A new agent needs a moment to find the leader and to ask QEMU. After a kill, the status calls the guest protected all that time.
func TestVerifyWaitsForAnAgentThatRestarts(t *testing.T) {
	withRequired(t, func(t *testing.T, c *cluster) {
		home, other := c.nodes["f"], c.nodes["d"].client
		for _, end := range []func(*node){c.stop, c.kill} {
			for _, delay := range []time.Duration{0, 500 * time.Millisecond} {
				end(home)
				c.isolate(home, false)
				c.run(home)
				elapse(delay, "the command comes at this moment of the agent's start")
				c.expectsOf(t.Context(), other, "verify web", 0, "web: equal")
			}
		}
		c.stop(home)
		c.expectsOf(t.Context(), other, "verify web", exit.Refused, "was stopped")
	})
}

// corruptsOwnDisk silently changes the disk of web on host-f.
func (c *cluster) corruptsOwnDisk() {
	c.webOn("f", func(*qemusim.Domain) { c.nodes["f"].KVM().Damage(uuidOf("web")) })
}

// savedOnF returns the directory on host-f for what repairs have overwritten.
func (c *cluster) savedOnF() string {
	return filepath.Join(c.dir, c.nodes["f"].ip, "overwritten-"+uuidOf("web"))
}

func (c *cluster) wantReplicasSectorSaved() {
	c.t.Helper()
	files, _ := filepath.Glob(c.savedOnF() + "/*_host-b_vda_0001_0")
	if len(files) != 1 {
		c.t.Fatalf("the saved files are %v, want one", files)
	}
	if content, err := os.ReadFile(files[0]); err != nil || !bytes.Equal(content, qemusim.ReplicaSector) {
		c.t.Errorf("%s has %q, %v", files[0], content, err)
	}
}

func TestAVerificationNeverDestroysTheReplicasVersion(t *testing.T) {
	for name, prepare := range map[string]func(*cluster){
		"running":  func(c *cluster) { c.onA(protectWeb, 0, "is protected") },
		"shut off": (*cluster).stopsWithReplica,
	} {
		t.Run(name, func(t *testing.T) {
			withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
				prepare(c)
				c.corruptsOwnDisk()
				c.onA("verify web", exit.Failed, "starting at byte 0 of vda")
				c.wantReplicasSectorSaved()
				c.onA("status", 0, "either may be wrong")
				c.onA("verify web", 0, "web: equal")

				if err := os.WriteFile(c.savedOnF()+"/usage.json", []byte("67108864"), 0o600); err != nil {
					t.Fatal(err)
				}
				c.corruptsOwnDisk()
				for range 2 {
					c.onA("verify web", exit.Failed, "still differs")
				}
				if name == "running" {
					c.awaitLine(time.Second, "web", "is degraded", func(g *overview.GuestStatus) bool {
						return g.Protection == overview.ProtectionLevelDegraded && strings.Contains(g.Reason, "was not repaired")
					})
				} else {
					c.onA("switch web --yes", exit.Failed, "either may be wrong")
				}
				c.onA("verify web --overwrite --yes", exit.Failed, "without being saved")
				c.onA("verify web", 0, "web: equal")
			})
		})
	}
}

func TestTheComparisonBeforeASwitchoverSavesTheReplicasVersion(t *testing.T) {
	withFileStats(t, "abcf", func(_ *testing.T, c *cluster) {
		c.stopsWithReplica()
		c.corruptsOwnDisk()
		c.onA("switch web --yes", exit.Failed, "needs a new replica first")
		c.wantReplicasSectorSaved()
		c.awaitLine(5*time.Second, "web", "has differed", func(g *overview.GuestStatus) bool { return g.Verified.Differed() })
	})
}

func TestAStartInterruptsTheVerificationOfAGuestThatIsOff(t *testing.T) {
	withFileStats(t, "abcf", func(_ *testing.T, c *cluster) {
		c.stopsWithReplica()
		c.sim.SlowCopies(time.Minute)
		started := make(chan struct{})
		time.AfterFunc(5*time.Second, func() {
			defer close(started)
			c.sim.SlowCopies(time.Second)
			c.onA("start web --yes", 0, "")
		})
		c.onA("verify web", exit.Failed, "stopped at")
		<-started
		c.awaitLine(10*time.Second, "web", "has kept its replica", func(g *overview.GuestStatus) bool {
			return g.Protection == overview.ProtectionLevelProtected && slices.Equal(c.replicasOfWeb("f"), []int{1})
		})
	})
}
