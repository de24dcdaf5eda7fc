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

// This is make demo KEEP=1. It tells the story that README.md shows, and everything works that it says to try. Then its output is cut off, as by a pipe to
// head, and nothing of it is left.
func TestKeptDemo(t *testing.T) {
	bin, tmp := programs(t), t.TempDir()
	t.Parallel()
	demo := exec.CommandContext(t.Context(), filepath.Join(bin, "demo"), "-keep")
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
	if !storyOfReadme(t).MatchString(said.String()) {
		t.Fatalf("README.md shows another story. The demo said:\n%s", &said)
	}
	trySuggestions(t, said.String())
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

// trySuggestions types them in their order. After some it waits for their effect, as a person would.
func trySuggestions(t *testing.T, said string) {
	t.Helper()
	aliases := strings.Join(regexp.MustCompile(`(?m)^  alias .*\n`).FindAllString(said, -1), "")
	run := func(line string) (string, error) {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", aliases+line).CombinedOutput()
		return string(out), err
	}
	effects := map[string]string{
		"ftctl doctor":     `! ftctl doctor | grep -Ei '^ *(error|warning)'`,
		"power off host-b": `ftctl hosts | grep '^host-b.*dead' && ftctl events | grep 'web-b serves on host-[c-f]'`,
		"power on host-b":  `ftctl check && ftctl doctor`,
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
	if out, err := run("ftctl status shop | grep -F 'ftctl verify shop' && ftctl verify shop"); err != nil || strings.Count(out, ": equal") != 2 {
		t.Errorf("the verification that ftctl status suggests: %v: %s", err, out)
	}
	for _, line := range []string{"ftctl drill pair shop", "ftctl drill pair shop --dry-run"} {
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
