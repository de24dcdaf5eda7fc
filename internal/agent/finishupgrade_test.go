package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ctl/exit"
	"ftagent/internal/ft"
)

const finishUpgrade = "cluster finish-upgrade"

// beginWithOlderLedger makes a cluster that has not started yet keep its ledger below ft.LedgerOwnership, as after an upgrade.
// Its hosts already know an id of the cluster, so the cluster is not new.
func (c *cluster) beginWithOlderLedger() {
	c.t.Helper()
	id := ft.NewClusterID("")
	for _, n := range c.nodes {
		dir := filepath.Join(c.dir, n.ip)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			c.t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "cluster"), []byte(id+"\n"), 0o600); err != nil {
			c.t.Fatal(err)
		}
	}
}

// awaitLedgerVersion waits until the ledgers of some voters have a version.
func (c *cluster) awaitLedgerVersion(letters string, want int) {
	c.t.Helper()
	c.within(10*time.Second, "the ledger's version", func() error {
		for _, letter := range strings.Split(letters, "") {
			is, err := c.nodes[letter].client.Version(c.t.Context())
			if err != nil {
				return err
			}
			if is.Ledger.Has != want {
				return fmt.Errorf("host-%s has version %d, want %d", letter, is.Ledger.Has, want)
			}
		}
		return nil
	})
}

// reportWithoutOwnership sends the leader a report of a stopped voter, as an agent of 766b3a25 would.
func (c *cluster) reportWithoutOwnership(voter *node) {
	c.t.Helper()
	if _, err := c.pretend(voter, c.leader("b")).Report(c.t.Context(), ft.Report{
		Availability: ft.Availability{Host: voter.name, ReportVersion: ft.ReportVersion{Epoch: voter.epoch, Seq: 1 << 40}, Relay: true},
		Ledger:       ft.LedgerOf{Applies: ft.LedgerSets, Has: ft.LedgerMirrors},
	}); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) wantAdviceToFinish(want bool) {
	c.t.Helper()
	if _, said := c.types("status"); strings.Contains(said, "finish-upgrade") != want {
		c.t.Errorf("the status should advise to finish the upgrade: %v, but says\n%s", want, said)
	}
}

func TestANewClusterBeginsWithTheNewestLedger(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.wantAdviceToFinish(false)
		c.expects(t.Context(), finishUpgrade, 0, "(already)")

		voter := c.other(c.leader("b"), c.nodes["b"], c.nodes["d"], c.nodes["f"])
		c.kill(voter)
		c.reportWithoutOwnership(voter)
		s, err := c.nodes["b"].client.Status(t.Context())
		if err != nil || !slices.ContainsFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code == ft.AlarmVersion && a.Host == voter.name }) {
			t.Errorf("got %+v, %v; want an alarm about the version of %s", s.Alarms, err, voter.name)
		}
	})
}

func TestOnlyAnOperatorFinishesAnUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.beginWithOlderLedger()
		c.up()
		c.awaitLedgerVersion("ace", ft.LedgerMirrors)
		voter := c.other(c.leader("b"), c.nodes["b"], c.nodes["d"], c.nodes["f"])
		c.kill(voter)
		c.reportWithoutOwnership(voter)
		c.wantAdviceToFinish(false)
		c.expects(ctx, finishUpgrade+" --yes", exit.Refused, "has an older agent: "+string(voter.name))
		elapse(20*time.Second, "the voter's last report grows old")
		c.expects(ctx, finishUpgrade+" --dry-run", exit.Refused, "its version is not known: "+string(voter.name))

		c.isolate(voter, false)
		voter.epoch++
		c.run(voter)
		c.settled("b", 6)
		elapse(70*time.Second, "the leader may align the ledgers again")
		c.wantAdviceToFinish(true)
		checkCode, check := c.types("check")
		c.expects(ctx, finishUpgrade+" --dry-run", 0, "would be finished")
		if code, said := c.types(finishUpgrade); code == 0 {
			t.Errorf("without a confirmation: %s", said)
		}
		c.awaitLedgerVersion("ace", ft.LedgerMirrors)

		c.expects(ctx, finishUpgrade+" --yes --reason tested -o json", 0, `"changed": true`)
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		c.wantAdviceToFinish(false)
		c.expects(ctx, "events", 0, "the upgrade is finished")
		c.expects(ctx, "audit", 0, "finish the upgrade")
		if code, said := c.types("check"); code != checkCode || strings.Contains(check, "upgrade") {
			t.Errorf("ftctl check ended with %d before: %s\nand with %d afterwards: %s", checkCode, check, code, said)
		}
	})
}
