//go:build lab

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Operators can override the cluster. They pause it, cancel a running plan, drain a host, and withdraw a drain, with real
// migrations and from hosts that are not the leader.
func TestOperators(t *testing.T) {
	placed(t, "swap")
	must(t, "pause", "--for", "10m", "--reason", "audit")
	refusedWith(t, 5, "paused until", "rebalance", "--yes")
	if out := must(t, "status"); !strings.Contains(out, "PAUSED  no moves are started until ") || !strings.Contains(out, "audit") {
		t.Errorf("status does not show the pause:\n%s", out)
	}
	must(t, "resume")
	must(t, "resume")

	// Cancel in the middle of a run: running migrations end cleanly, and waiting moves are not started.
	must(t, "rebalance", "--approach", "swap", "--yes", "--wait=false")
	eventually(t, time.Minute, "a migration", func() error {
		if rv := planRun(t); rv.Run.Summary().Running == 0 && rv.Run.Outcome == ft.RunRunning {
			return errors.New("none yet")
		}
		return nil
	})
	t.Logf("\n%s", must(t, "migrations"))
	t.Logf("\n%s", must(t, "cancel", "--abort-running", "--reason", "second thoughts"))
	rv := planEnded(t)
	if rv.Run.Outcome != ft.RunCancelled || rv.Run.Cancel == nil || rv.Run.Cancel.Reason != "second thoughts" {
		t.Errorf("outcome %v, %+v; want cancelled with the reason", rv.Run.Outcome, rv.Run.Cancel)
	}
	must(t, "leader", "transfer")
	settled(t, "host-b")
	must(t, "rebalance", "--yes")
	if s := settled(t, "host-b"); s.Summary.Compliant != 6 {
		t.Errorf("the rest planned anew: %+v, want 6 of 6 compliant", s.Summary)
	}

	// A drain of a rack is withdrawn before the rack is empty.
	must(t, "drain", "rack=fd2", "--yes", "--wait=false", "--reason", "power")
	t.Logf("\n%s", must(t, "drain", "--abort", "rack=fd2"))
	must(t, "drain", "--abort", "rack=fd2")
	planEnded(t)
	if s := settled(t, "host-b"); s.Controls != nil && len(s.Controls.Drains) > 0 || s.Summary.Compliant != 6 {
		t.Errorf("after the abort: controls %+v, %+v", s.Controls, s.Summary)
	}
	must(t, "drain", "rack=fd2", "--yes")
	for _, p := range settled(t, "host-b").Pairs {
		if p.FirstSecondary().FaultDomain == "fd2" {
			t.Errorf("%s is still on %s", p.FirstSecondary().Domain, p.FirstSecondary().Host)
		}
	}
	must(t, "drain", "--abort", "rack=fd2")
	t.Logf("\n%s\n%s\n%s", must(t, "events", "--kind", "operator", "--kind", "leader", "--kind", "plan"), must(t, "plan", "list"), must(t, "history"))
	// An alarm from an earlier test may last for some minutes.
	if out, _, code := ftctl(t, "host-f", "check"); code != 0 && !strings.Contains(out, "- 1 alarm") || len(alarms(settled(t, "host-f"))) > 0 {
		t.Errorf("check: exit %d: %s", code, out)
	}
	t.Logf("\n%s", lab(t, "verify"))
}

// refusedWith requires an exit code and a text on stderr.
func refusedWith(t *testing.T, want int, text string, args ...string) {
	t.Helper()
	out, errs, code := command(t, exec.Command(bin("ftctl"), append([]string{"--socket", socket("host-b")}, args...)...))
	if code != want || !strings.Contains(errs, text) {
		t.Errorf("ftctl %s: exit %d\n%s%s\nwant %d, %q", strings.Join(args, " "), code, out, errs, want, text)
	}
}

func planRun(t *testing.T) wire.RunView {
	t.Helper()
	var rv wire.RunView
	if err := json.Unmarshal([]byte(must(t, "plan", "show", "-o", "json")), &rv); err != nil {
		t.Fatal(err)
	}
	return rv
}

// planEnded waits for the end of the run.
func planEnded(t *testing.T) (rv wire.RunView) {
	t.Helper()
	eventually(t, 3*time.Minute, "the end of the plan", func() error {
		if rv = planRun(t); rv.Run.Outcome == ft.RunRunning {
			return fmt.Errorf("%+v", rv.Run.Moves)
		}
		return nil
	})
	return rv
}
