package ctl

import (
	"encoding/json"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

// Scripts for the first and the latest release still find their commands and flags.
func TestReleasedCommandsAreThere(t *testing.T) {
	first, err1 := os.ReadFile("../../test/mixed/testdata/released/commands.txt")
	latest, err2 := os.ReadFile("testdata/commands-0.6.txt")
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	root := Command()
	for line := range strings.Lines(string(first) + string(latest)) {
		parts := strings.Split(strings.TrimSpace(line), " --")
		path := parts[0]
		c, rest, err := root.Find(strings.Fields(path)[1:])
		if err != nil || len(rest) > 0 || c.Deprecated != "" {
			t.Errorf("%s is gone, or warns: %v", path, err)
			continue
		}
		for _, flag := range parts[1:] {
			was := strings.Split(flag, ":") // name, letter and type
			switch f := c.Flag(was[0]); {
			case f == nil || f.Deprecated != "":
				t.Errorf("%s: --%s is gone, or warns", path, flag)
			case !strings.HasPrefix(f.Value.Type(), was[2]), was[1] != "" && f.Shorthand != was[1]: // a string may have become a stringArray
				t.Errorf("%s: --%s is now %s:%s", path, flag, f.Shorthand, f.Value.Type())
			}
		}
	}
}

// A snapshot of the released version gives the plan that it gave then.
func TestReleasedSnapshotIsPlannedAlike(t *testing.T) {
	const released = "../../test/mixed/testdata/released/"
	var was, is ft.Plan
	b, err := os.ReadFile(released + "answers/rebalance.json")
	if err == nil {
		err = json.Unmarshal(b, &was)
	}
	if err != nil {
		t.Fatal(err)
	}
	got := ftctl(t.Context(), nil, "rebalance", "--dry-run", "--approach", "swap", "--snapshot", released+"snapshot.json", "-o", "json")
	if err := json.Unmarshal([]byte(got.stdout), &is); err != nil {
		t.Fatalf("%v: %s", err, got.stderr)
	}
	for i, m := range is.Moves {
		is.Moves[i] = m.Bare()
	}
	if diff := cmp.Diff(was.Moves, is.Moves); diff != "" || len(is.Moves) == 0 {
		t.Errorf("moves (-then +now):\n%s", diff)
	}
}
