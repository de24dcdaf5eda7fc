//go:build !race

package main

import (
	"regexp"
	"strings"
	"testing"

	"ftagent/internal/base/tier"
)

// repeated is a command that is typed twice, with the values of "changed" that each run prints.
type repeated struct{ line, first, again string }

func (o *owner) wantsChanges(steps []repeated) {
	t := o.t
	t.Helper()
	changes := func(line string) string {
		said, code := o.run(line + " -o json")
		if code != 0 {
			t.Fatalf("ftctl %s: exit code %d:\n%s", line, code, said)
		}
		var all []string
		for _, key := range regexp.MustCompile(`(?m)^  "changed": (\w+)`).FindAllStringSubmatch(said, -1) {
			all = append(all, key[1])
		}
		return strings.Join(all, " ")
	}
	for _, step := range steps {
		if first, again := changes(step.line), changes(step.line); first != step.first || again != step.again {
			t.Errorf("ftctl %s: got %q and then %q, want %q and %q", step.line, first, again, step.first, step.again)
		}
	}
}

func TestPairsAndGroupsSayWhetherTheyHaveChanged(t *testing.T) {
	t.Parallel()
	o := newOwnerWho(t, func(*owner) {}) // a replicated pair has a secondary, which is no word for mirrored guests
	o.await("a leader", settled)
	o.wantsChanges([]repeated{
		{"pair set db --primary host-a/other-a --secondary host-d/other-d", "true", "false"},
		{"pair set db --primary host-a/other-a --secondary host-d/other-d --pinned --post-copy yes", "true", "false"},
		{"pair set db --primary host-a/other-a --secondary host-d/other-d --pinned", "true", "false"},
		{"group set trio --member other-b --member host-c/other-c --member other-e", "true", "false"},
		{"group set trio --member other-b --member other-c --member other-e --pinned other-e", "true", "false"},
	})
}

func TestCommandsSayWhetherTheyHaveChangedSomething(t *testing.T) {
	tier.Check(t)
	t.Parallel()
	o := newOwner(t)
	o.await("a leader", settled)
	o.wantsChanges([]repeated{
		{"protect web-b --dry-run", "", ""},
		{"protect web-b --yes", "true", "false"},
		{"protect web-a web-b --yes", "true false", "false false"},
		{"status web-b", "", ""},
		{"protect web-b --priority 3", "true", "false"},
		{"protect web-b --replicas 2 --priority 3 --yes", "true", "false"},
		{"resize web-a vda 40GiB --yes", "true", "false"},
		{"suspend-mirror web-a --end", "false", "false"},
		{"switch web-a --to host-f --yes", "true", "false"},
		{"unprotect web-b --yes", "true", "false"},
		{"cordon host-d", "true", "false"},
	})
	for line, hint := range map[string]string{
		"status host-a":              "ftctl guests host-a",
		"status rack=fd1":            "ftctl guests rack=fd1",
		"status --watch":             "watch ftctl status",
		"events --watch":             "--follow",
		"switch web-a host-b":        "ftctl switch web-a --to host-b",
		"protect web-c host-b --yes": "ftctl protect web-c --to host-b",
		"drill web-a":                "ftctl test-boot web-a",
		"drill web-c":                "ftctl status web-c",
	} {
		if said, code := o.run(line); code != 2 || !strings.Contains(said, hint) {
			t.Errorf("ftctl %s: exit code %d, want 2 and the hint %q:\n%s", line, code, hint, said)
		}
	}
}
