//go:build lab

package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// heal repairs everything, withdraws the operator's drains, and waits until the cluster has settled by itself.
func (c *chaos) heal(t *testing.T) {
	t.Helper()
	lab(t, "mend")
	began := time.Now()
	c.sayf("all is mended")
	for _, rack := range racks {
		if !c.say(t.Context(), "drain", "--abort", rack) {
			t.Errorf("drain --abort %s is not taken", rack)
		}
	}
	for _, h := range hosts { // guests that could not be started again in time
		c.reviveOn(t.Context(), h)
	}
	var s overview.Status
	eventually(t, 3*time.Minute, "a settled cluster without alarms in which nothing runs", func() (err error) {
		s, err = status(t, "host-b")
		if err == nil && (!s.Settled || len(alarms(s)) > 0 || s.Run != nil && s.Run.Outcome == ft.RunRunning) {
			err = fmt.Errorf("settled %v %s, alarms %+v, run %+v", s.Settled, s.Unsettled, alarms(s), s.Run)
		}
		return err
	})
	c.recovered("all mended → settled, no alarm, no plan", time.Since(began))
	if n := c.counts["VIOLATION"]; n > 0 {
		t.Errorf("%d guests died, or had died, otherwise than with their host", n)
	}
	if got := s.Summary; got.Pairs != 6 || got.Compliant+got.NonCompliant != 6 {
		t.Errorf("after all was mended: %+v, want six pairs with both halves", got)
	}
	eventually(t, 2*time.Minute, "six compliant pairs", func() error {
		if s, err := status(t, "host-b"); err == nil && s.Summary.Compliant == 6 && c.idle(t.Context()) {
			return nil
		}
		out, errs, code := ftctl(t, "host-b", "rebalance", "--approach", "optimal", "--yes")
		return fmt.Errorf("rebalance: exit %d: %s%s", code, out, errs)
	})
}

// check looks for violations of what must always hold.
func (c *chaos) check(t *testing.T) {
	t.Helper()
	s := settled(t, "host-b")
	at, runs := places(t), places(t, "--state-running")
	for guest, on := range at {
		for _, h := range on {
			if job := lab(t, "virsh", string(h), "domjobinfo", guest); !strings.Contains(job, "None") {
				t.Errorf("%s on %s has a job:\n%s", guest, h, job)
			}
		}
	}
	for guest := range c.home {
		if len(at[guest]) != 1 || !slices.Equal(at[guest], runs[guest]) {
			t.Errorf("%s is on %v, and runs on %v: want it once", guest, at[guest], runs[guest])
		}
	}
	for _, p := range s.Pairs {
		if p.Primary == nil || len(p.Secondaries) == 0 {
			t.Errorf("pair %s: %+v, want both halves", p.Name, p)
			continue
		}
		for _, instance := range []*overview.InstanceStatus{p.Primary, p.FirstSecondary()} {
			if got := at[instance.Domain]; len(got) != 1 || got[0] != instance.Host {
				t.Errorf("%s is on %v, and ftctl says on %s", instance.Domain, got, instance.Host)
			}
		}
		// A guest that died was started again on the same host, and primaries never move.
		if got, want := at[p.Primary.Domain], c.home[p.Primary.Domain]; !slices.Equal(got, want) {
			t.Errorf("primary %s is on %v, and was on %v", p.Primary.Domain, got, want)
		}
	}
	c.replay(t, at)
	c.ordersEnded(t)
	if out, errs, code := command(t, exec.Command("./lab", "verify")); code != 0 {
		t.Errorf("guests:\n%s%s", out, errs)
	} else {
		t.Logf("\n%s", out)
	}
}

// replay goes through the events of the ledger and checks that every guest is where they end.
func (c *chaos) replay(t *testing.T, at map[string][]ft.HostID) {
	t.Helper()
	told := story{home: map[string]ft.HostID{}, events: c.events(c.first), births: c.rebirth}
	for guest, hosts := range c.home {
		told.home[guest] = hosts[0]
	}
	for _, fault := range told.faults(at) {
		t.Error(fault)
	}
	for what, n := range told.counts() {
		c.counts[what] = n
	}
	for _, e := range told.events {
		t.Logf("event %d %s %v %s", e.Seq, e.At.Format("15:04:05.0"), e.Kind, e.Text)
	}
}

// ordersEnded reads the hosts' disks and reports orders that have not ended.
func (c *chaos) ordersEnded(t *testing.T) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "host", "*", "lib", "ftagent", "orders", "*"))
	if err != nil || len(files) == 0 {
		t.Errorf("orders on disk: %v, %v", files, err)
	}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Error(err)
			continue
		}
		if open, err := openOrder(b); err != nil || open != "" {
			t.Errorf("%s: %s, %v", f, open, err)
		}
	}
}
