package scenarios

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ctl"
)

func TestADrawnScenarioIsReadBack(t *testing.T) {
	for seed := range uint64(200) {
		got, err := Parse(Draw(seed).String())
		must(t, err)
		if diff := cmp.Diff(got, Draw(seed)); diff != "" {
			t.Fatalf("life %d (-got +want):\n%s", seed, diff)
		}
	}
}

// asRun returns the arguments that ftctl gets for a step.
func asRun(args Step) Step {
	if args.has(byApply) {
		return applyCommand("cluster.yaml")
	}
	return args
}

func isCommand(step Step) bool { return step[0] == "ftctl" || step[0] == "preview" || step[0] == "&" }

// drawnQueries are the read-only commands that random scenarios run.
var drawnQueries = []string{"operations", "report"}

// A scenario would mistake a mistyped command for one that is refused.
func TestFtctlKnowsEachDrawnCommand(t *testing.T) {
	seen := map[string]bool{}
	for seed := range uint64(200) {
		for _, step := range Draw(seed) {
			if seen[step.String()] || !isCommand(step) {
				continue
			}
			seen[step.String()] = true
			c, rest, err := ctl.Command().Find(asRun(step[1:]))
			must(t, err)
			must(t, c.ParseFlags(rest))
			if err := c.ValidateArgs(c.Flags().Args()); err != nil || !changes(step[1:]) && !slices.Contains(drawnQueries, step[1]) {
				t.Errorf("%s is no command that changes something: %v", step, err)
			}
		}
	}
}

// notDrawn matches the commands that need what no scenario has: a guest that runs a program, or a certificate authority.
var notDrawn = regexp.MustCompile(`^(selftest|archive (invite|join|remove))`)

func TestEachCommandThatChangesSomethingIsDrawn(t *testing.T) {
	drawn := map[string]bool{}
	root := ctl.Command()
	for seed := range uint64(2000) {
		for _, step := range Draw(seed) {
			if c, _, err := root.Find(asRun(step[1:])); err == nil && isCommand(step) {
				drawn[c.CommandPath()] = true
			}
		}
	}
	for all := root.Commands(); len(all) > 0; all = slices.Concat(all[1:], all[0].Commands()) {
		name := all[0].CommandPath()
		if words := strings.TrimPrefix(name, "ftctl "); notDrawn.MatchString(words) || setsUp.MatchString(words) {
			continue
		}
		if all[0].Flags().Lookup("yes") != nil && !all[0].Hidden && !drawn[name] {
			t.Errorf("no life has %s: add it to choices.go", name)
		}
	}
}

func TestParseNamesAWrongLine(t *testing.T) {
	for _, line := range []string{"off host-z", "virsh g1 explode", "wait", "ctrl-c switch g1", "expect (", "await (", "simulated expect (", "simulated off host-a"} {
		if _, err := Parse("# a comment\n" + line); err == nil || !strings.HasPrefix(err.Error(), "line 2: ") {
			t.Errorf("%q: got %v, want an error in line 2", line, err)
		}
	}
}

func TestShrinkKeepsOnlyWhatMatters(t *testing.T) {
	long := slices.Concat(Draw(1), List{{"&", "first"}}, Draw(2), List{{"ctrl-c", "1", "second"}}, Draw(3))
	got := Shrink(long, func(l List) bool {
		return strings.Contains(l.String(), "& first") && strings.Contains(l.String(), "second")
	})
	if want := "& first\nftctl second\n"; got.String() != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAdviceIsFoundInSentences(t *testing.T) {
	for text, want := range map[string]string{
		"ftctl: hint: create a new plan: ftctl rebalance\n":                "rebalance\n",
		"see ftctl status; ftctl cancel withdraws the request":             "cancel\n",
		"run ftctl start g1 --force or ftctl failover g1 --to host-b.":     "start g1 --force\nfailover g1 --to host-b\n",
		"use ftctl switch g1 --to HOST, or end that with ftctl unprotect.": "",
	} {
		if got := List(advised(text)).String(); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
