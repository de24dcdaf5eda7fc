package ctl

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ftagent/internal/ft"
)

var pinCommands = flag.Bool("pin-commands", false, "write today's commands and flags to "+releasedCommands)

// releasedCommands has a line for each command of the last release that its help shows, with the command's flags.
const releasedCommands = "testdata/released-commands.txt"

func listCommands(c *cobra.Command) string {
	list := c.CommandPath()
	c.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			list += fmt.Sprintf(" --%s:%s:%s", f.Name, f.Shorthand, f.Value.Type())
		}
	})
	list += "\n"
	for _, sub := range c.Commands() {
		if !sub.Hidden {
			list += listCommands(sub)
		}
	}
	return list
}

// Scripts for the last release still find their commands and flags.
func TestReleasedCommandsAreThere(t *testing.T) {
	root := Command()
	if *pinCommands {
		if err := os.WriteFile(releasedCommands, []byte(listCommands(root)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	released, err := os.ReadFile(releasedCommands)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(released)) {
		parts := strings.Split(strings.TrimSpace(line), " --")
		path := parts[0]
		c, rest, err := root.Find(strings.Fields(path)[1:])
		if err != nil || len(rest) > 0 || c.Deprecated != "" {
			t.Errorf("%s is gone, or warns: %v", path, err)
			continue
		}
		for _, option := range parts[1:] {
			was := strings.Split(option, ":") // name, letter and type
			switch f := c.Flag(was[0]); {
			case f == nil || f.Deprecated != "":
				t.Errorf("%s: --%s is gone, or warns", path, option)
			case !strings.HasPrefix(f.Value.Type(), was[2]), was[1] != "" && f.Shorthand != was[1]: // a string may have become a stringArray
				t.Errorf("%s: --%s is now %s:%s", path, option, f.Shorthand, f.Value.Type())
			}
		}
	}
}

// A snapshot of the released version gives the plan that it gave then.
func TestReleasedSnapshotIsPlannedAlike(t *testing.T) {
	const released = "../../test/stored/testdata/0.1-plan/"
	var was, is ft.Plan
	b, err := os.ReadFile(released + "rebalance.json")
	if err == nil {
		err = json.Unmarshal(b, &was)
	}
	if err != nil {
		t.Fatal(err)
	}
	got := ftctl(t.Context(), nil, "rebalance", "--dry-run", "--approach", "swap", "--from-dump", released+"snapshot.json", "-o", "json")
	if err := json.Unmarshal([]byte(got.stdout), &is); err != nil {
		t.Fatalf("%v: %s", err, got.stderr)
	}
	for i := range min(len(is.Moves), len(was.Moves)) {
		is.Moves[i] = is.Moves[i].Bare()
		is.Moves[i].Reason = was.Moves[i].Reason // The wording may change.
	}
	if diff := cmp.Diff(was.Moves, is.Moves); diff != "" || len(is.Moves) == 0 {
		t.Errorf("moves (-then +now):\n%s", diff)
	}
}
