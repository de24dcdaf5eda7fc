package agent_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/sim/virtsim"
)

type stampingHost struct{ *virtsim.Host }

func (stampingHost) RunFiles() statefile.Store { return new(statefile.Memory) }

func (h stampingHost) Stat(ctx context.Context, file string) (ft.FileStat, error) {
	return h.KVM().Stat(ctx, file)
}

// withFileStats runs f in a cluster that can copy guests that are off. web runs on host-f, in no pair.
func withFileStats(t *testing.T, letters string, f func(t *testing.T, c *cluster)) {
	t.Helper()
	inBubble(t, func(t *testing.T, c *cluster) {
		c.policy = oneTry
		for _, n := range c.nodes {
			n.fileStats = true
		}
		g := guest("web", ft.RolePrimary)
		g.Name, g.UUID, g.Pair = "web", uuidOf("web"), nil
		c.nodes["f"].Start(g)
		c.upWith(letters)
		f(t, c)
	})
}

func hasTwoCopies(g *overview.GuestStatus) bool { return len(g.Copies) == 2 }

// stopsWithReplica leaves web off on f, with its replica on b.
func (c *cluster) stopsWithReplica() {
	c.onA(protectWeb, 0, "is protected")
	c.onA("stop web --yes", 0, "")
	elapse(10*time.Second, "the hosts' rounds note the images")
	c.awaitLine(10*time.Second, "web", "has two copies", hasTwoCopies)
}

// hidesImages keeps the agent on f from seeing the times of its images.
func (c *cluster) hidesImages() {
	c.webOn("f", func(*qemusim.Domain) { c.nodes["f"].KVM().Unsearchable = true })
}

func (c *cluster) writesOff() {
	if err := c.nodes["f"].WriteOff(uuidOf("web")); err != nil {
		c.t.Error(err)
	}
}

// wantEqualCopies checks that web gets two copies, and that both have the same data.
func (c *cluster) wantEqualCopies() {
	c.awaitLine(3*time.Minute, "web", "has two equal copies", func(g *overview.GuestStatus) bool {
		var all []qemusim.Content
		for _, host := range g.Copies {
			c.machineOf(host).WithDomain(uuidOf("web"), func(d *qemusim.Domain) { all = append(all, d.Content()) })
		}
		return len(all) == 2 && all[0] == all[1]
	})
}

func TestOffCopyThatIsTornDoesNotCount(t *testing.T) {
	withFileStats(t, "abcf", func(t *testing.T, c *cluster) {
		c.hidesImages()
		c.stopsWithReplica()
		c.sim.SlowCopies(20 * time.Second)
		time.AfterFunc(10*time.Second, c.writesOff)
		c.onA("protect web --to host-c --move --yes", exit.Failed, "was changed while it was being copied")
		c.awaitLine(time.Second, "web", "keeps its replica", func(g *overview.GuestStatus) bool { return g.Replica == "host-b" })
		c.onA("protect web --to host-c --move --yes", 0, "")
		c.wantEqualCopies()
	})
}

func TestOffCopyIsComparedAfterAChangeOfFormat(t *testing.T) {
	withFileStats(t, "abcf", func(_ *testing.T, c *cluster) {
		c.hidesImages()
		c.stopsWithReplica()
		c.writesOff() // the same file has other data in another format
		c.webOn("f", func(d *qemusim.Domain) {
			d.Config.Disks = slices.Clone(d.Config.Disks)
			d.Config.Disks[0].Format = map[string]string{"raw": "qcow2", "qcow2": "raw"}[d.Config.Disks[0].Format]
		})
		c.wantEqualCopies()
	})
}

func TestOffCopyWithoutItsImageDoesNotCount(t *testing.T) {
	withFileStats(t, "abcf", func(_ *testing.T, c *cluster) {
		c.stopsWithReplica()
		setImage := func(there bool) {
			c.webOn("f", func(d *qemusim.Domain) { c.nodes["f"].KVM().Images[d.Config.Disks[0].Image] = there })
		}
		setImage(false)
		c.awaitLine(10*time.Second, "web", "has only its replica", func(g *overview.GuestStatus) bool { return slices.Equal(g.Copies, []ft.HostID{"host-b"}) })
		c.onA("status", 0, "WARNING  web is missing a copy")
		setImage(true)
		c.awaitLine(10*time.Second, "web", "has two copies again", hasTwoCopies)
	})
}
