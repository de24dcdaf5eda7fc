package agent_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/base/tier"
	"ftagent/internal/ctl"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// types runs ftctl without a terminal on host-b, which is no voter. An underscore in the line is a space in a word.
func (c *cluster) types(line string) (code int, said string) {
	args := strings.Fields(line)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "_", " ")
	}
	var out lines
	code = ctl.Run(c.t.Context(), ctl.Options{
		Args: args, Stdin: &bytes.Buffer{}, Stdout: &out, Stderr: &out,
		Connect: func(t ctl.Target) (ctl.Cluster, error) { return c.nodes["b"].client.WithReason(t.Reason), nil },
	})
	return code, out.String()
}

// state is all that operators can change: the events but for stored plans, the voters, the gossip key, and the metadata of all guests.
func (c *cluster) state() string {
	ctx, at := c.t.Context(), c.nodes["b"].client
	elapse(3*time.Second, "a change that nobody has asked for has the time to show")
	var all []any
	for e, err := range at.Events(ctx, wire.EventFilter{}) {
		if e.Kind != ft.EventPlan {
			all = append(all, e.Text, err)
		}
	}
	s, _ := at.Status(ctx)
	voters, _ := at.Voters(ctx)
	all = append(all, s.Run, s.Controls, voters, strings.Count(c.log.String(), "the gossip keys have changed"))
	for _, letter := range strings.Split(everyone, "") {
		guests, _ := c.nodes[letter].Guests(ctx)
		for _, g := range guests {
			all = append(all, g.Name, g.State, g.Pair, g.Group)
		}
	}
	text, _ := json.Marshal(all)
	return string(text)
}

func TestDryRunsAndRefusalsChangeNothing(t *testing.T) {
	tier.Long(t)
	withWebAs(t, ft.MechanismMirror, "", func(t *testing.T, c *cluster) {
		c.single("a", "db-1")
		c.single("d", "db-2")
		c.single("e", "db-3")
		c.awaitReported("db-1", "db-2", "db-3")
		if code, said := c.types("group set old --member vm-1p --member vm-3p"); code != 0 {
			t.Fatal(said)
		}
		letLeaderLook()
		before := c.state()
		for _, line := range []string{
			"protect db-1 --kind mirror", "unprotect web", "unprotect --all", "switch web", "suspend-mirror web --begin", "suspend-mirror web --end", "pair unset web",
			"pair set db --primary host-a/db-1 --secondary host-d/db-2", "pair unset vm-1", "group set db --member db-1 --member db-2 --member db-3",
			"group unset old", "pause", "resume", "cordon host-c", "uncordon host-c", "drain host-c", "drain host-c --abort", "cancel", "rebalance",
			"leader transfer", "voters add host-d host-f", "voters remove host-e", "voters replace host-c", "voters auto", "keyring rotate",
		} {
			if code, said := c.types(line + " --dry-run --yes --reason why"); code != 0 || !strings.Contains(said, "dry run: nothing was") {
				t.Errorf("%s --dry-run: exit %d: %s", line, code, said)
			}
			if after := c.state(); after != before {
				t.Fatalf("%s --dry-run has changed\n%s\nto\n%s", line, before, after)
			}
		}
		for line, want := range map[string]int{
			"protect db-1 --kind mirror --to host-z": exit.Usage, "protect db-1 --kind mirror --to host-b": exit.Refused, "protect web --to host-z": exit.Usage,
			"failover web": exit.Refused, "switch vm-1": exit.Usage, "unprotect vm-1": exit.Usage, "cordon host-z": exit.Usage, "forget host-c": exit.Refused,
			"pair set db --primary host-a/db-1 --secondary host-d/vm-2s": exit.Usage, "group set db --member db-1 --member nobody": exit.Usage,
			"group unset none": exit.Usage, "leader transfer host-b": exit.Usage, "voters remove host-b": exit.Usage, "fence host-d": exit.Refused,
			"plan apply p-none": exit.Usage, "cancel p-none": exit.Usage, "drain host-z --abort": exit.Usage,
		} {
			dryCode, dry := c.types(line + " --dry-run")
			if code, said := c.types(line + " --yes"); code != want || dryCode != code || dry != said {
				t.Errorf("%s: exit %d, want %d: %s--dry-run: exit %d: %s", line, code, want, said, dryCode, dry)
			}
			if after := c.state(); after != before {
				t.Fatalf("%s was refused, and has changed\n%s\nto\n%s", line, before, after)
			}
		}
		if code, said := c.types("pair unset web"); code != exit.Usage || !strings.Contains(said, "ftctl unprotect web") {
			t.Errorf("pair unset of a mirrored guest: exit %d: %s", code, said)
		}
		if _, said := c.types("failover web --yes"); !strings.Contains(said, "it is running on host-f") || !strings.Contains(said, "ftctl switch web") {
			t.Errorf("failover of a guest that runs: %s", said)
		}
		c.types("pause")
		before = c.state()
		for _, line := range []string{"protect db-1 --kind mirror", "protect --all --kind mirror"} {
			dry, _ := c.types(line + " --dry-run")
			if code, said := c.types(line + " --yes"); code != exit.Refused || dry != code || c.state() != before {
				t.Errorf("%s in a pause: exit %d, %d in a dry run: %s", line, code, dry, said)
			}
		}
		for _, line := range []string{"rebalance", "drain host-c", "drain host-f --primaries"} { // their dry runs show the plan
			_, dry := c.types(line + " --dry-run")
			if code, said := c.types(line + " --yes"); code != exit.Refused || !strings.Contains(dry, "would be refused") || c.state() != before {
				t.Errorf("%s in a pause: exit %d: %s--dry-run: %s", line, code, said, dry)
			}
		}
	})
}

func TestAGuestIsCalledByItsName(t *testing.T) {
	tier.Long(t)
	names := []string{"Windows 10", "Windows-10", "müller-db", "möller-db", "数据库", "服务器"}
	inBubble(t, func(t *testing.T, c *cluster) {
		for i, name := range names {
			c.nodes["f"].Start(ft.Guest{UUID: fmt.Sprintf("a%d-uuid", i), Name: name, Demand: ft.Resources{CPU: 1, MemoryMiB: 512}})
		}
		c.up()
		must := func(line, says string) {
			t.Helper()
			if code, said := c.types(line); code != 0 || !strings.Contains(said, says) {
				t.Fatalf("%s: exit %d, want %q in: %s", line, code, says, said)
			}
			c.awaitNextReports()
		}
		must("protect 数据库 --kind mirror --yes", "数据库 is protected")
		must("protect --all --kind mirror --yes", "5 guests protected")
		for _, name := range names {
			word := strings.ReplaceAll(name, " ", "_")
			must("protect "+word, name+" has its replica")
			must("pairs "+word, name)
			must("switch "+word+" --dry-run", name+" moves from host-f")
			must("suspend-mirror "+word+" --begin --dry-run", name+" would be unprotected")
			must("unprotect "+word+" --dry-run", "delete the replica of "+name+" on host-")
		}
		must("drain host-f --primaries --dry-run", "Windows 10 moves from host-f")
		must("drain host-f --dry-run -o wide", "ftctl switch 'Windows 10'")
		must("drill host=host-f", "müller-db")
		must("switch müller-db --yes", "müller-db")
		must("events --kind failover", "müller-db moves from host-f")
		if _, said := c.types("failover Windows_10 --yes"); !strings.Contains(said, "Windows 10 was not failed over") || !strings.Contains(said, "ftctl switch 'Windows 10'") {
			t.Errorf("failover of a guest that runs: %s", said)
		}
		must("unprotect Windows_10 --yes --reason it_is_100%_off", "Windows 10 is no longer protected")
		must("unprotect Windows_10 --yes", "Windows 10 is not protected (already)")
		if code, said := c.types("unprotect Windows_11 --yes"); code != exit.Usage {
			t.Errorf("a guest that does not exist: exit %d: %s", code, said)
		}
		must("pairs Windows-10", "compliant")
		audit, err := c.nodes["b"].client.AuditRound(t.Context(), 0)
		if !slices.ContainsFunc(audit.Records, func(r wire.AuditedRequest) bool { return r.Reason == "it is 100% off" }) {
			t.Errorf("the reason is not in the audit: %+v, %v", audit.Records, err)
		}
	})
}
