//go:build lab

package lab

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// failure is a row of the table in DESIGN.md: what is done to the move of vm-1s from host-b to host-c, and
// what a user sees of it.
type failure struct {
	name   string
	before func(t *testing.T) // runs before the plan is applied; nil: nothing
	during func(t *testing.T) // runs once vm-5 has moved and vm-1s is being migrated
	repair func(t *testing.T) // runs once the first attempt has ended
	// codes: the first attempt must fail with one of these; none: it must succeed.
	codes []string
	says  string // part of the text that the user reads
}

var failures = []failure{
	{
		name:   "operator aborts the job",
		during: func(t *testing.T) { lab(t, "virsh", "host-b", "domjobabort", "vm-1s") },
		codes:  []string{ft.RefusedMigration}, says: "abort",
	},
	{
		name:   "destination libvirtd killed",
		during: func(t *testing.T) { lab(t, "daemon", "host-c", "kill") },
		repair: func(t *testing.T) { lab(t, "daemon", "host-c", "start") },
		codes:  []string{ft.RefusedMigration},
	},
	{
		name:   "destination libvirtd frozen",
		during: func(t *testing.T) { lab(t, "daemon", "host-c", "stop") },
		repair: func(t *testing.T) { lab(t, "daemon", "host-c", "cont") },
		codes:  []string{ft.RefusedMigration},
	},
	{
		name:   "destination libvirtd frozen before",
		before: func(t *testing.T) { lab(t, "daemon", "host-c", "stop") },
		repair: func(t *testing.T) { lab(t, "daemon", "host-c", "cont") },
		codes:  []string{ft.RefusedHypervisor, ft.RefusedDestination}, says: "host-c",
	},
	{
		name: "source libvirtd killed",
		during: func(t *testing.T) {
			lab(t, "daemon", "host-b", "kill")
			alarm(t, ft.AlarmHypervisor, "on host-b, libvirt ")
			if m := moveOf(t, "vm-1"); m.Phase != ft.MoveIntent {
				t.Errorf("while nobody can look: %+v, want the move open", m)
			}
			lab(t, "daemon", "host-b", "start")
		},
		codes: []string{ft.RefusedMigration},
	},
	{
		name: "source libvirtd frozen for a while",
		during: func(t *testing.T) {
			lab(t, "daemon", "host-b", "stop")
			alarm(t, ft.AlarmHypervisor, "on host-b, libvirt ")
			lab(t, "daemon", "host-b", "cont")
			hurry(t)
		},
	},
	{
		name:   "source libvirtd frozen before",
		before: func(t *testing.T) { lab(t, "daemon", "host-b", "stop") },
		repair: func(t *testing.T) { lab(t, "daemon", "host-b", "cont") },
		codes:  []string{ft.RefusedHypervisor, ft.RefusedPrimary}, says: "libvirt",
	},
	{
		name: "destination cut off for 5 s",
		during: func(t *testing.T) {
			lab(t, "link", "host-c", "down")
			<-time.After(5 * time.Second) // the length of the cut
			lab(t, "link", "host-c", "up")
			hurry(t)
		},
	},
	{
		name:   "destination cut off",
		during: func(t *testing.T) { lab(t, "link", "host-c", "down") },
		repair: func(t *testing.T) { lab(t, "link", "host-c", "up") },
		codes:  []string{ft.RefusedStalled, ft.RefusedMigration},
	},
	{
		name:   "destination cut off before",
		before: func(t *testing.T) { lab(t, "link", "host-c", "down") },
		repair: func(t *testing.T) { lab(t, "link", "host-c", "up") },
		codes:  []string{ft.RefusedUnreachable, ft.RefusedDestination}, says: "host-c",
	},
	{
		name: "destination QEMU killed",
		during: func(t *testing.T) {
			lab(t, "exec", "host-c", "sh", "-c", "kill -9 $(cat /run/libvirt/qemu/vm-1s.pid)")
		},
		codes: []string{ft.RefusedMigration},
	},
	{
		name: "client killed",
		before: func(t *testing.T) {
			cmd := exec.Command(bin("ftctl"), "--socket", socket("host-b"), "rebalance", "--approach", "swap", "--yes")
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			underWay(t)
			if err := errors.Join(cmd.Process.Kill()); err != nil {
				t.Error(err)
			}
			_ = cmd.Wait() // killed
		},
		during: hurry,
	},
	{
		name: "agents of both ends and of the leader killed",
		during: func(t *testing.T) {
			for _, h := range []string{"host-a", "host-b", "host-c"} {
				lab(t, "agent", h, "kill")
			}
			for _, h := range []string{"host-a", "host-b", "host-c"} {
				lab(t, "agent", h, "start")
			}
			hurry(t)
		},
	},
	{
		name: "operator migrates a guest that is on its way",
		during: func(t *testing.T) {
			if err := byHand("vm-1s", "host-b", "host-d"); err == nil {
				t.Error("libvirt has let an operator migrate a guest that was on its way")
			}
			hurry(t)
		},
	},
	{
		name: "source QEMU killed",
		during: func(t *testing.T) {
			lab(t, "exec", "host-b", "sh", "-c", "kill -9 $(cat /run/libvirt/qemu/vm-1s.pid)")
		},
		repair: func(t *testing.T) { revive(t, "vm-1s", "host-b") },
		codes:  []string{ft.RefusedNotHere}, says: "is running neither on host-b nor on host-c",
	},
	{
		// The guest dies with its host. The move stays open until a migration that the host was about to start can no
		// longer begin.
		name:   "source host crashed",
		during: func(t *testing.T) { lab(t, "crash", "host-b") },
		repair: func(t *testing.T) {
			lab(t, "hostup", "host-b")
			lab(t, "agent", "host-b", "start")
			for _, guest := range []string{"vm-1s", "vm-2p", "vm-5s"} {
				revive(t, guest, "host-b")
			}
		},
		codes: []string{"host-down"}, says: "host-b died before the switchover",
	},
	{
		name:   "destination host crashed",
		during: func(t *testing.T) { lab(t, "crash", "host-c") },
		repair: func(t *testing.T) {
			lab(t, "hostup", "host-c")
			lab(t, "agent", "host-c", "start")
			revive(t, "vm-3p", "host-c")
		},
		codes: []string{ft.RefusedStalled, ft.RefusedMigration},
	},
	{
		name: "operator's migration runs already",
		before: func(t *testing.T) {
			gone := make(chan error, 1)
			go func() { gone <- byHand("vm-1s", "host-b", "host-d", "--bandwidth", "1") }()
			t.Cleanup(func() {
				if err := <-gone; err != nil {
					t.Error(err)
				}
			})
			underWay(t)
		},
		during: func(t *testing.T) {
			eventually(t, time.Minute, "the migration is watched", func() error {
				rv := planRun(t)
				if !slices.ContainsFunc(rv.Orders, func(s ft.OrderStatus) bool { return s.Phase == ft.OrderMigrating && s.Progress.TotalBytes > 0 }) {
					return fmt.Errorf("%+v", rv.Orders)
				}
				return nil
			})
			hurry(t)
		},
		codes: []string{ft.RefusedNotHere}, says: "moved or stopped",
	},
}

// TestFailures runs the table of DESIGN.md. Each move ends as documented, with the reason, the guest runs
// exactly once and has noticed nothing, and the rest of the plan continues.
//
//test:long
func TestFailures(t *testing.T) {
	t.Cleanup(func() { lab(t, "configure") })
	t.Setenv("FTLAB_AT_ONCE", "2") // so that some moves still wait when the fault occurs
	placed(t, "swap")
	lab(t, "configure")
	for _, f := range failures {
		t.Run(f.name, f.test)
	}
}

func (f failure) test(t *testing.T) {
	resetSwapExample(t)
	if f.repair == nil {
		f.repair = func(*testing.T) {}
	}
	repaired := false
	defer func() {
		if !repaired { // leave a healthy cluster to the next test
			f.repair(t)
			lab(t, "mend")
			allEnded(t)
		}
	}()
	if f.before != nil {
		f.before(t)
	}
	if rv, err := runOf("host-f"); err != nil || rv.Run.Outcome != ft.RunRunning {
		must(t, "rebalance", "--approach", "swap", "--yes", "--wait=false")
	}
	if f.during != nil {
		underWay(t)
		eventually(t, time.Minute, "half of the swap", func() error {
			if m := moveOf(t, "vm-5"); m.Phase != ft.MoveDone {
				return fmt.Errorf("%+v", m)
			}
			return nil
		})
		f.during(t)
	}
	began := time.Now()
	m := ended(t, 3*time.Minute)
	t.Logf("after %v: %+v", time.Since(began).Round(100*time.Millisecond), m)
	switch {
	case len(f.codes) == 0 && (m.Phase != ft.MoveDone || m.Attempt != 1):
		t.Errorf("move %+v, want it done at the first attempt", m)
	case len(f.codes) > 0 && (!slices.Contains(f.codes, m.Code) || !strings.Contains(m.Detail, f.says)):
		t.Errorf("move %+v, want one of %q that says %q", m, f.codes, f.says)
	}
	f.repair(t)
	repaired = true
	quick(t)
	if rv := allEnded(t); rv.Run.Outcome == ft.RunPartly {
		// The swap approach, taken literally, may find no partner for the rest. The default approach solves it.
		t.Logf("partly: %+v", rv.Run.Moves)
		eventually(t, 2*time.Minute, "another plan", func() error {
			out, errs, code := ftctl(t, "host-f", "rebalance", "--yes")
			if code != 0 {
				return errors.New(out + errs)
			}
			return nil
		})
	}
	var s overview.Status
	eventually(t, 3*time.Minute, "six compliant pairs, no alarm, nothing that runs", func() (err error) {
		if s, err = status(t, "host-f"); err == nil && (s.Summary.Compliant != 6 || len(alarms(s)) > 0 || !s.Settled || s.Run.Outcome == ft.RunRunning) {
			err = fmt.Errorf("%+v %+v %+v %s", s.Summary, s.Run, alarms(s), s.Unsettled)
		}
		return err
	})
	at := places(t, "--state-running")
	for _, p := range s.Pairs {
		for _, instance := range []*overview.InstanceStatus{p.Primary, p.FirstSecondary()} {
			if got := at[instance.Domain]; len(got) != 1 || got[0] != instance.Host {
				t.Errorf("%s runs on %v, and ftctl says on %s", instance.Domain, got, instance.Host)
			}
		}
	}
	lab(t, "verify")
}

// resetSwapExample moves every secondary back to its host in the swap example, gives vm-1s a slow migration, and makes host-a
// the leader.
func resetSwapExample(t *testing.T) {
	t.Helper()
	var wg sync.WaitGroup
	at := places(t, "--state-running")
	for guest, primaryHost := range swapPlacement {
		if h := at[guest]; len(h) != 1 {
			t.Errorf("%s runs on %v", guest, h)
		} else if h[0] != primaryHost {
			wg.Go(func() {
				if err := byHand(guest, h[0], primaryHost); err != nil {
					t.Error(err)
				}
			})
		}
	}
	wg.Wait()
	eventually(t, 2*time.Minute, "three violations and no alarm", func() error {
		s, err := status(t, "host-f")
		if err == nil && (s.Summary.Compliant != 3 || s.Summary.NonCompliant != 3 || !s.Settled || len(alarms(s)) > 0) {
			err = fmt.Errorf("%+v settled %v %s %+v", s.Summary, s.Settled, s.Unsettled, alarms(s))
		}
		for _, p := range s.Pairs {
			if err == nil && (len(p.Secondaries) == 0 || p.FirstSecondary().Host != swapPlacement[p.FirstSecondary().Domain]) {
				err = fmt.Errorf("%+v is not at home", p)
			}
		}
		return err
	})
	must(t, "pair", "set", "vm-1", "--primary", "host-a/vm-1p", "--secondary", "host-b/vm-1s", "--bandwidth", "1MiB/s")
	if leaderOf(t, "host-f") != "host-a" {
		must(t, "leader", "transfer", "host-a")
		settled(t, "host-f")
	}
}

// hurry lifts the speed limit of the running migration.
func hurry(t *testing.T) {
	t.Helper()
	lab(t, "virsh", "host-b", "migrate-setspeed", "vm-1s", "1000")
}

// quick lifts the speed limit for the next migration of vm-1s. If the next attempt is already running, because it
// started before the fault was repaired, quick speeds that up as well.
func quick(t *testing.T) {
	t.Helper()
	eventually(t, 2*time.Minute, "the mark of vm-1s", func() error {
		_ = labErr("virsh", "host-b", "migrate-setspeed", "vm-1s", "1000") // fails if the guest is not there
		if !slices.Contains(places(t)["vm-1s"], "host-b") {
			return nil
		}
		_, errs, code := ftctl(t, "host-f", "pair", "set", "vm-1", "--primary", "host-a/vm-1p", "--secondary", "host-b/vm-1s")
		if code != 0 {
			return errors.New(errs)
		}
		return nil
	})
}

func moveOf(t *testing.T, pair string) ft.MoveRun {
	t.Helper()
	rv, err := runOf("host-f")
	if err != nil {
		t.Fatal(err)
	}
	for i, m := range rv.Run.Plan.Moves {
		if m.Pair == pair {
			return rv.Run.Moves[i]
		}
	}
	t.Fatalf("no move of %s", pair)
	return ft.MoveRun{}
}

// allEnded waits for the end of the plan, including retries.
func allEnded(t *testing.T) (rv wire.RunView) {
	t.Helper()
	eventually(t, 3*time.Minute, "the end of the plan", func() (err error) {
		if rv, err = runOf("host-f"); err == nil && rv.Run.Outcome == ft.RunRunning {
			err = fmt.Errorf("%+v held %q", rv.Run.Moves, rv.Held)
		}
		return err
	})
	return rv
}
