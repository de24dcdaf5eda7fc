package agent_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ftagent/internal/agent"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This is the data of a cluster of version 0.1 whose agents were all killed during a plan. It is read
// completely: the plan ends, and nothing from before is lost.
func TestReleasedDataIsOpened(t *testing.T) {
	data := t.TempDir()
	if out, err := exec.Command("tar", "-xzf", "../../test/stored/testdata/0.1-plan/data.tar.gz", "-C", data).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	inBubble(t, func(t *testing.T, c *cluster) {
		moved := 0
		for _, letter := range strings.Split(everyone, "") {
			n := c.nodes[letter]
			dir := filepath.Join(c.dir, n.ip)
			if err := os.CopyFS(dir, os.DirFS(filepath.Join(data, string(n.name)))); err != nil {
				t.Fatal(err)
			}
			epoch, err := agent.NextEpoch(dir, time.Unix(0, 0))
			if err != nil || epoch < 1_700_000_000 {
				t.Errorf("%s: epoch %d, %v: want it above that of the released agent", n.name, epoch, err)
			}
			n.epoch = epoch
			orders, err := filepath.Glob(filepath.Join(dir, "orders", "*.json"))
			if err != nil {
				t.Fatal(err)
			}
			for _, file := range orders { // its migration continued without the agents
				var is struct{ Order ft.Order }
				b, err := os.ReadFile(file)
				if err == nil {
					err = json.Unmarshal(b, &is)
				}
				if err == nil { // and a newer agent may have written more
					err = os.WriteFile(file, bytes.Replace(b, []byte(`{`), []byte(`{"of_a_newer_version":{},`), 1), 0o600)
				}
				if err != nil {
					t.Fatal(err)
				}
				g := guest(is.Order.Pair.Name, ft.RoleSecondary)
				n.Remove(g.UUID)
				c.machineOf(is.Order.Move.To).Start(g)
				moved++
			}
		}
		if moved != 4 {
			t.Fatalf("%d orders were on disk, want 4", moved)
		}
		c.up()
		c.within(time.Minute, "the plan ends", func() error {
			s := c.settled("b", 6)
			if s.Run == nil || s.Run.Outcome != ft.RunDone || s.Run.Done != 4 || s.Summary.Compliant != 6 {
				return fmt.Errorf("plan %+v, pairs %+v", s.Run, s.Summary)
			}
			return nil
		})
		s := c.settled("b", 6)
		if s.Controls == nil || len(s.Controls.Cordons) != 1 || s.Controls.Cordons[0].Reason != "from the first day" {
			t.Errorf("operators' controls are %+v", s.Controls)
		}
		h, err := c.nodes["b"].client.History(t.Context())
		if err != nil || h.Record.Samples[0].Compliance.NonCompliant != 3 || h.Record.Samples[0].At.Year() < 2026 {
			t.Errorf("history %+v, %v", h, err)
		}
		next := uint64(1)
		for e, err := range c.nodes["b"].client.Events(t.Context(), wire.EventFilter{}) {
			if err != nil {
				t.Fatal(err)
			}
			if e.Seq != next {
				t.Fatalf("event %d follows %d", e.Seq, next-1)
			}
			next++
		}
		if next < 1100 {
			t.Errorf("%d events, want those of the released version too", next-1)
		}

		c.awaitLedgerVersion("ace", ft.LedgerMinimum)

		// The voters, which come from the configuration of then, change like those of a new cluster.
		c.voting("b", "ace")
		if err := c.change("b", wire.VotersChange{Remove: hosts("c"), Add: hosts("d")}); err != nil {
			t.Fatal(err)
		}
		c.voting("b", "ade")
	})
}
