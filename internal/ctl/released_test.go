package ctl

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"

	"ftagent/internal/ft"
)

// Scripts for the released version still find its commands and flags.
func TestReleasedCommandsAreThere(t *testing.T) {
	b, err := os.ReadFile("../../test/mixed/testdata/released/commands.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		path, flags, _ := strings.Cut(strings.TrimSpace(line), " --")
		words := strings.Fields(path)[1:]
		c, rest, err := Command().Find(words)
		if err != nil || len(rest) > 0 {
			t.Errorf("%s: %v", path, err)
			continue
		}
		var now []string
		for _, set := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags(), c.InheritedFlags()} {
			set.VisitAll(func(f *pflag.Flag) {
				now = append(now, f.Name+":"+f.Shorthand+":"+f.Value.Type(), f.Name+"::"+f.Value.Type()) // it may have got a letter since
			})
		}
		for _, f := range strings.Split(flags, " --") {
			if f != "" && !slices.Contains(now, f) {
				t.Errorf("%s: --%s is gone, of %v", path, f, now)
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
