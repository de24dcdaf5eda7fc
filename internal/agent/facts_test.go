package agent_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
)

// awaitReported waits until the status lists these guests.
func (c *cluster) awaitReported(names ...string) {
	c.t.Helper()
	for _, name := range names {
		c.awaitLine(30*time.Second, name, "is reported", func(*overview.GuestStatus) bool { return true })
	}
}

// awaitNextReports waits until the leader has a report from each live host that shows the present state of its guests.
func (c *cluster) awaitNextReports() {
	c.t.Helper()
	listed := time.Now().Add(time.Second) // each host lists its guests that often
	c.settledWith("a", func(s overview.Status) bool { return s.ViewAgeS < time.Since(listed).Seconds() })
}

// awaitCopy waits until a guest's disks are being copied.
func (c *cluster) awaitCopy(name string) {
	c.t.Helper()
	c.awaitLine(30*time.Second, name, "is being copied", func(g *overview.GuestStatus) bool { return g.Sync != nil })
}

// awaitSaid waits until a command on host-a prints a text.
func (c *cluster) awaitSaid(limit time.Duration, command, text string) {
	c.t.Helper()
	c.within(limit, "ftctl "+command+" says "+text, func() error {
		if _, out, errs := c.typesTo(c.t.Context(), c.nodes["a"].client, command); !strings.Contains(out, text) {
			return errors.New(out + errs)
		}
		return nil
	})
}

// awaitRecordedOn waits until the ledger has the host of a replicated pair's primary.
func (c *cluster) awaitRecordedOn(pair, letter string) {
	c.t.Helper()
	c.until(30*time.Second, "the ledger has "+pair+" on host-"+letter, func() bool {
		h, err := c.nodes["a"].client.History(c.t.Context())
		return err == nil && slices.ContainsFunc(h.Record.Pairs, func(p ft.PairExposure) bool { return p.Pair == pair && p.Primary == hostOf(letter) })
	})
}

// awaitGone waits until a settled status no longer calls a host alive.
func (c *cluster) awaitGone(at, letter string) {
	c.t.Helper()
	c.settledWith(at, func(s overview.Status) bool { return s.Settled && stateIn(s, hostOf(letter)) != ft.StateAlive })
}

// awaitDead waits until a settled status calls a host dead.
func (c *cluster) awaitDead(at, letter string) {
	c.t.Helper()
	c.settledWith(at, func(s overview.Status) bool { return s.Settled && stateIn(s, hostOf(letter)) == ft.StateDead })
}

// awaitLostReplica waits until web goes on without its replica on a dead host.
func (c *cluster) awaitLostReplica(letter string) {
	c.t.Helper()
	c.awaitDead("a", letter)
	c.within(30*time.Second, "web goes on alone", func() error { return c.protection("a", ft.ProtectionUnprotected) })
}

func (c *cluster) awaitLeader(at string) {
	c.t.Helper()
	c.settledWith(at, func(s overview.Status) bool { return s.Leader != nil })
}

func (c *cluster) awaitNoLeader(at string) {
	c.t.Helper()
	c.until(30*time.Second, "host-"+at+" has no leader", func() bool {
		_, err := c.nodes[at].client.Status(c.t.Context())
		return ft.HasCode(err, ft.FaultUnavailable)
	})
}

// awaitClusterID waits until these hosts know which cluster they are in.
func (c *cluster) awaitClusterID(letters string) {
	c.t.Helper()
	for _, letter := range strings.Split(letters, "") {
		c.until(30*time.Second, "host-"+letter+" knows its cluster", func() bool {
			v, err := c.nodes[letter].client.Version(c.t.Context())
			return err == nil && v.Cluster != ""
		})
	}
}

// awaitRecoverable waits until a voter would begin a new ledger without the missing voters.
func (c *cluster) awaitRecoverable(at, missing string) {
	c.t.Helper()
	c.within(30*time.Second, "host-"+at+" can be recovered", func() error {
		r, err := c.nodes[at].client.Recovery(c.t.Context())
		if err == nil && (r.Refused != "" || !slices.Equal(r.Missing, hosts(missing))) {
			err = fmt.Errorf("%+v", r)
		}
		return err
	})
}

// letLeaderLook gives an idle leader its turn to act on the present state, rightly or wrongly.
func letLeaderLook() { elapse(2*leader.LookEvery, "the leader looks twice") }

// outlastPromoteAfter lets a host be away for so long that no failover waits for it any more.
func outlastPromoteAfter() { elapse(30*time.Second, "failover.promote_after runs out") }
