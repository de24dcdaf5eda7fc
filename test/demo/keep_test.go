//go:build !race

package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// This is make demo KEEP=1. It tells the story that README.md shows, and everything works that it says to try.
func TestKeptDemo(t *testing.T) {
	keepDemo(t, nil, func(said string) {
		if !storyOfReadme(t).MatchString(said) {
			t.Fatalf("README.md shows another story. The demo said:\n%s", said)
		}
		if strings.Contains(said, "does not fail over") {
			t.Errorf("the story warns of what three racks cannot avoid:\n%s", said)
		}
		for _, command := range commandsOfReadme(t) {
			if !strings.Contains(said, "\n  "+command) {
				t.Errorf("README.md suggests %q, and the demo does not", command)
			}
		}
		run := trySuggestions(t, said, map[string]string{
			"ftctl guests":       `ftctl guests | grep -x 'GUESTS 8   UNPROTECTED 1   PROTECTED 7'`,
			"ftctl doctor":       `! ftctl doctor | grep -Ei '^ *(error|warning)'`,
			"ftctl status web-d": `ftctl status web-d | grep -c ': in sync' | grep -x 2`,
			"power off host-f":   `ftctl status | grep -E 'web-d.* running again on host-[a-e] after [0-9]+s' && ftctl status | grep 'scratch is down'`,
			"power on host-f":    `ftctl check && ftctl doctor`,
		})
		tryMore(t, run)
	})
}

// This is make demo-pairs KEEP=1. A pair stays one guest with one name through its failover, and the advice for its old primary works.
func TestKeptDemoOfPairs(t *testing.T) {
	keepDemo(t, []string{"-pairs"}, func(said string) {
		run := trySuggestions(t, said, map[string]string{
			"power off host-f":                       `ftctl status | grep 'vm-4, vm-6 are down. Make sure' && ftctl drill --all | grep 'another copy is on a dead host (vm-4, vm-6)'`,
			"ftctl failover --all host-f --force -y": `ftctl status | grep '^GUESTS 18   DOWN 2 ' && ftctl guests | grep '^vm-4  *running'`,
			"power on host-f":                        `ftctl status | grep 'vm-4p on host-f is the old primary' && ftctl status | grep '^GUESTS 18 '`,
		})
		if out, err := run(`eval "$(ftctl status vm-4p | grep -o 'ftctl pair set .*/vm-4p$')"`); err != nil || !strings.Contains(out, "pair vm-4 is set") {
			t.Errorf("the advice for the old primary: %v: %s", err, out)
		}
	})
}

// commandsOfReadme returns the commands in the table of "Try it".
func commandsOfReadme(t *testing.T) (commands []string) {
	t.Helper()
	readme, err := os.ReadFile("../../README.md")
	_, table, _ := strings.Cut(string(readme), "| To | Type |")
	table, _, _ = strings.Cut(table, "\n\n")
	for _, quoted := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(table, -1) {
		commands = append(commands, quoted[1])
	}
	if len(commands) == 0 {
		t.Fatalf("README.md suggests nothing: %v", err)
	}
	return commands
}

// keepDemo runs a demo while try uses it. Then its output is cut off, as by a pipe to head, and nothing of it must be left.
func keepDemo(t *testing.T, flags []string, try func(said string)) {
	bin, tmp := programs(t), t.TempDir()
	t.Parallel()
	demo := exec.CommandContext(t.Context(), filepath.Join(bin, "demo"), append(flags, "-keep")...)
	demo.Env = append(os.Environ(), "TMPDIR="+tmp)
	out, err := demo.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	demo.Stderr = os.Stderr
	if err := demo.Start(); err != nil {
		t.Fatal(err)
	}
	var said strings.Builder
	for lines := bufio.NewScanner(out); lines.Scan() && !strings.HasPrefix(lines.Text(), "In a browser: "); {
		said.WriteString(lines.Text() + "\n")
	}
	if !strings.Contains(said.String(), "alias ftctl=") {
		t.Fatalf("the demo ended before its suggestions, with %v. It said:\n%s", demo.Wait(), &said)
	}
	try(said.String())
	if err := out.Close(); err != nil {
		t.Fatal(err)
	}
	_ = demo.Wait() // it ends by itself, as after Ctrl-C
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("it leaves %v behind, %v", left, err)
	}
}

// storyOfReadme matches what README.md shows of the demo. There, … stands for anything. Times and spaces may differ, and
// which host of the third rack gets a replica.
func storyOfReadme(t *testing.T) *regexp.Regexp {
	t.Helper()
	readme, err := os.ReadFile("../../README.md")
	_, shown, _ := strings.Cut(string(readme), "```console\n")
	if shown, _, _ = strings.Cut(shown, "```"); err != nil || !strings.Contains(shown, "protected again") {
		t.Fatalf("README.md has no story: %v", err)
	}
	loose := strings.NewReplacer("…\n", ".*", "host-e", "host-[ef]").Replace(regexp.QuoteMeta(shown))
	loose = regexp.MustCompile(`\d[\d.\\]* ?s\b`).ReplaceAllString(loose, `[0-9.m]+\x20?s`)
	return regexp.MustCompile("(?s)" + regexp.MustCompile(` +`).ReplaceAllString(loose, " +"))
}

// shell runs a line with the demo's aliases.
type shell func(line string) (string, error)

// trySuggestions types them in their order. After some it waits for their effect, as a person would.
func trySuggestions(t *testing.T, said string, effects map[string]string) shell {
	t.Helper()
	aliases := strings.Join(regexp.MustCompile(`(?m)^  alias .*\n`).FindAllString(said, -1), "")
	run := func(line string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", aliases+line).CombinedOutput()
		return string(out), err
	}
	for _, suggested := range regexp.MustCompile(`(?m)^  ((?:ftctl|power)(?: \S+)+)`).FindAllStringSubmatch(said, -1) {
		line := suggested[1]
		if out, err := run(line); err != nil {
			t.Fatalf("%s: %v:\n%s", line, err, out)
		}
		var out string
		if err := until(t.Context(), "its effect", func() (err error) { out, err = run(effects[line]); return err }); err != nil {
			t.Fatalf("%s: %v: %s:\n%s", line, err, effects[line], out)
		}
		delete(effects, line)
	}
	if len(effects) > 0 {
		t.Errorf("it does not suggest all of %q", effects)
	}
	return run
}

// tryMore types what the demo does not suggest.
func tryMore(t *testing.T, run shell) {
	t.Helper()
	if out, err := run("ftctl status shop | grep -F 'ftctl verify shop' && ftctl verify shop"); err != nil || strings.Count(out, ": equal") != 2 {
		t.Errorf("the verification that ftctl status suggests: %v: %s", err, out)
	}
	for _, line := range []string{"ftctl test-boot shop", "ftctl test-boot shop --dry-run"} {
		if out, err := run(line); err == nil || !strings.Contains(out, "its guests are simulated") {
			t.Errorf("%s: %v: %s", line, err, out)
		}
	}
	if out, err := run("power off host-a && ftctl version"); err != nil {
		t.Errorf("the host whose agent ftctl has asked is off: %v: %s", err, out)
	}
	if out, err := run("power off host-z"); err == nil || !strings.Contains(out, `there is no "host-z"`) {
		t.Errorf("an unknown host: %v: %s", err, out)
	}
}
