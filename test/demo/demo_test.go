//go:build !race

// The demo runs as a program of its own, which the race detector would not see.

package main

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ftagent/internal/base/tier"

	"ftagent/internal/monitor/webui/webuitest"
)

// This is make demo-pairs KEEP=1 MONITORING=1, until somebody has looked at the page and ends it.
func TestDemoWithPrometheus(t *testing.T) {
	tier.Check(t)
	if _, err := exec.LookPath("prometheus"); err != nil {
		t.Skip("prometheus is missing: apt-get install prometheus")
	}
	bin, tmp := programs(t), t.TempDir()
	t.Parallel()
	rules, err := filepath.Abs("../../packaging/prometheus/ftagent.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	demo := exec.CommandContext(t.Context(), filepath.Join(bin, "demo"), "-pairs", "-keep", "-rules", rules)
	demo.Env = append(os.Environ(), "TMPDIR="+tmp)
	out, err := demo.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	demo.Stderr = os.Stderr
	if err := demo.Start(); err != nil {
		t.Fatal(err)
	}
	// The output is read to its end, because the demo ends when nobody reads it.
	var said strings.Builder
	looked := map[string]string{"In a browser: ": "vm-1", "Prometheus: ": "Alerts"}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		said.WriteString(lines.Text() + "\n")
		for what, want := range looked {
			url, ok := strings.CutPrefix(lines.Text(), what)
			if !ok {
				continue
			}
			delete(looked, what)
			page, err := get(url)
			if what == "In a browser: " {
				page = webuitest.LogIn(t, url).Get("")
			}
			if err != nil || !strings.Contains(page, want) {
				t.Errorf("%s: %v, want a page with %q: %s", url, err, want, page)
			}
		}
		if len(looked) == 0 {
			_ = demo.Process.Signal(os.Interrupt) // Ctrl-C; it may have failed by itself
		}
	}
	var exit *exec.ExitError
	if err := demo.Wait(); !errors.As(err, &exit) && err != nil || len(looked) > 0 {
		t.Errorf("%v, missing %v", err, looked)
	}
	// The alert fires, the pairs are repaired, and the alert is over.
	story := regexp.MustCompile(`(?s)FtagentPairsNotCompliant", alertstate="firing".* => 1 .*COMPLIANT 3 → 6 of 6.*4 moves done, 0 failed.*none: the alert has ended\n`)
	if !story.MatchString(said.String()) {
		t.Errorf("the demo said:\n%s", &said)
	}
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("it leaves %v behind, %v", left, err)
	}
}

// programs builds the demo and its ftctl, and returns their directory.
func programs(t *testing.T) string {
	t.Helper()
	tier.Check(t)
	bin := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", bin, "ftagent/cmd/ftctl", "ftagent/test/demo").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return bin
}

func get(url string) (string, error) {
	answer, err := http.Get(url)
	if err != nil {
		return "", err
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	return string(text), err
}
