package agent_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
)

const finishUpgrade = "cluster finish-upgrade"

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

func TestANewClusterBeginsWithTheNewestLedger(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		c.awaitLedgerVersion("ace", ft.LedgerNewest)
		if _, said := c.types("status"); strings.Contains(said, "finish-upgrade") {
			t.Errorf("the status advises to finish an upgrade:\n%s", said)
		}
		c.expects(t.Context(), finishUpgrade, 0, "(already)")
	})
}

// The leader accepts the reports of a host whose agent it does not support, so that its guests keep running, and names the host.
func TestAnUnsupportedAgentGetsAnAlarm(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.up()
		voter := c.other(c.leader("b"), c.nodes["b"], c.nodes["d"], c.nodes["f"])
		c.kill(voter)
		report := ft.Report{
			Availability: ft.Availability{Host: voter.name, ReportVersion: ft.ReportVersion{Epoch: voter.epoch, Seq: 1 << 40}},
			Ledger:       ft.LedgerOf{Applies: ft.LedgerMinimum - 1, Has: ft.LedgerMinimum - 1},
		}
		answer, err := c.pretend(voter, c.leader("b")).Report(t.Context(), report)
		if err != nil || answer.IsFromUnsupported() {
			t.Fatalf("got %+v, %v; want the report accepted", answer, err)
		}
		s, err := c.nodes["b"].client.Status(t.Context())
		alarms := slices.DeleteFunc(s.Alarms, func(a ft.Alarm) bool { return a.Code != ft.AlarmVersion })
		if err != nil || len(alarms) != 1 || !strings.Contains(alarms[0].Text, string(voter.name)+" is older than 0.8") {
			t.Errorf("got %+v, %v; want one alarm about the version of %s", alarms, err, voter.name)
		}
	})
}
