//go:build lab

package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// slowly sets flags on vm-1 of the swap example that make its migration slow, and starts the plan whose first move is
// vm-1s from host-b to host-c.
func slowly(t *testing.T, flags ...string) {
	t.Helper()
	placed(t, "swap")
	lab(t, "agent", "all", "restart") // an earlier test may have left them with other settings
	settled(t, "host-b")
	set := append([]string{"pair", "set", "vm-1", "--primary", "host-a/vm-1p", "--secondary", "host-b/vm-1s"}, flags...)
	must(t, set...)
	lab(t, "virsh", "host-b", "autostart", "vm-1s")
	t.Cleanup(func() {
		if at := places(t)["vm-1s"]; len(at) == 1 {
			lab(t, "virsh", string(at[0]), "autostart", "--disable", "vm-1s")
			must(t, "pair", "set", "vm-1", "--primary", "host-a/vm-1p", "--secondary", string(at[0])+"/vm-1s")
		}
	})
	eventually(t, time.Minute, "the mark is seen", func() error {
		s, err := status(t, "host-b")
		if err == nil && s.Summary.Compliant+s.Summary.NonCompliant != 6 {
			err = fmt.Errorf("%+v", s.Summary)
		}
		return err
	})
	must(t, "rebalance", "--approach", "swap", "--yes", "--wait=false")
}

// underWay waits until the migration of vm-1s has sent some memory.
func underWay(t *testing.T) {
	t.Helper()
	eventually(t, time.Minute, "a migration out of host-b", func() error {
		out := lab(t, "virsh", "host-b", "domjobinfo", "vm-1s")
		if !strings.Contains(out, "Outgoing migration") || !strings.Contains(out, "Data processed") || strings.Contains(out, "Data processed:   0.000") {
			return errors.New(out)
		}
		return nil
	})
}

// ended waits until the move of vm-1 has ended, and returns its entry in the ledger.
func ended(t *testing.T, within time.Duration) (m ft.MoveRun) {
	t.Helper()
	eventually(t, within, "an end of vm-1's move", func() error {
		out, errs, code := ftctl(t, "host-f", "plan", "show", "-o", "json")
		if code != 0 {
			return errors.New(errs)
		}
		var v wire.RunView
		if err := json.Unmarshal([]byte(out), &v); err != nil {
			return err
		}
		for i, move := range v.Run.Plan.Moves {
			if m = v.Run.Moves[i]; move.Pair == "vm-1" && m.Code != "" || move.Pair == "vm-1" && m.Phase == ft.MoveDone {
				return nil
			}
		}
		return fmt.Errorf("moves %+v", v.Run.Moves)
	})
	return m
}

func cancelAll(t *testing.T) {
	t.Helper()
	c, err := api.NewClient(api.Options{Socket: socket("host-f")})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Operate(t.Context(), wire.Operation{Do: ledger.EntryCancel, Abort: true, By: "test"}); err != nil {
		t.Fatal(err)
	}
}

// The source's agent is killed in the middle of a migration. While there is no leader to tell it, it finds the
// migration again from its own disk.
func TestMigrationFoundAgainFromDisk(t *testing.T) {
	slowly(t, "--bandwidth", "4MiB/s")
	underWay(t)
	lab(t, "agent", "host-b", "kill")
	for _, voter := range []string{"host-a", "host-c", "host-e"} {
		lab(t, "agent", voter, "kill")
	}
	file := filepath.Join(dir, "host", "host-b", "log", "ftagent.log")
	before, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lab(t, "agent", "host-b", "start")
	eventually(t, time.Minute, "the migration is watched", func() error {
		now, err := os.ReadFile(file)
		if err == nil && !strings.Contains(string(now[len(before):]), "the guest is already being migrated: watching it") {
			err = fmt.Errorf("log: %s", now[len(before):])
		}
		return err
	})
	lab(t, "virsh", "host-b", "migrate-setspeed", "vm-1s", "1000") // the test has seen enough: let it finish
	for _, voter := range []string{"host-a", "host-c", "host-e"} {
		lab(t, "agent", voter, "start")
	}
	swapped(t)
}

// A migration is aborted half-way: the guest keeps running on its host, without a reboot.
func TestAbortInMidMigration(t *testing.T) {
	slowly(t, "--bandwidth", "1MiB/s")
	underWay(t)
	// An abort that meets the end of another migration can hang in libvirt: see docs/troubleshooting.md.
	eventually(t, time.Minute, "the other moves done", func() error {
		if rv := planRun(t); rv.Run.Summary().Done != 3 {
			return fmt.Errorf("%+v", rv.Run.Moves)
		}
		return nil
	})
	began := time.Now()
	cancelAll(t)
	m := ended(t, time.Minute)
	t.Logf("ended %v after the abort: %+v", time.Since(began).Round(10*time.Millisecond), m)
	if m.Phase != ft.MoveFailed || m.Code != ft.RefusedAborted {
		t.Errorf("move %+v, want failed, aborted", m)
	}
	wantAt(t, guestHosts{"vm-1s": "host-b"})
	if out := lab(t, "virsh", "host-b", "domjobinfo", "vm-1s"); !strings.Contains(out, "None") {
		t.Errorf("a job is there still:\n%s", out)
	}
	t.Logf("\n%s", lab(t, "verify"))
}

// A migration that takes longer than the guest's size allows is aborted; on a slow machine, before any memory is sent.
//
//test:long
func TestTimeout(t *testing.T) {
	slowly(t, "--bandwidth", "1MiB/s", "--timeout-per-gib", "5s")
	m := ended(t, 2*time.Minute)
	cancelAll(t)
	if m.Code != ft.RefusedTimeout || !strings.Contains(m.Detail, "longer than 5s") {
		t.Errorf("move %+v, want a timeout of 5s", m)
	}
	wantAt(t, guestHosts{"vm-1s": "host-b"})
	t.Logf("%+v\n%s", m, lab(t, "verify"))
}

// When the destination's QEMU is frozen, the migration stalls although every connection stays up. It is aborted after
// stall_timeout, 10 s here. libvirt accepts the abort at once, but the migration ends only when the destination's
// libvirtd stops waiting for that QEMU: here, when the QEMU is killed.
//
//test:long
func TestStall(t *testing.T) {
	slowly(t, "--bandwidth", "1MiB/s")
	underWay(t)
	pid := strings.TrimSpace(lab(t, "exec", "host-c", "cat", "/run/libvirt/qemu/vm-1s.pid"))
	lab(t, "exec", "host-c", "kill", "-STOP", pid)
	t.Cleanup(func() {
		_ = labErr("exec", "host-c", "kill", "-KILL", pid) // has already ended
		if t.Failed() {
			log, _ := os.ReadFile(filepath.Join(dir, "host", "host-b", "log", "ftagent.log"))
			t.Logf("host-b:\n%s\n%s", log[max(0, len(log)-4000):], lab(t, "virsh", "host-b", "domjobinfo", "vm-1s"))
		}
	})
	eventually(t, 2*time.Minute, "the stall is seen", func() error {
		out, errs, code := ftctl(t, "host-f", "plan", "show", "-o", "json")
		if code != 0 || !strings.Contains(out, "being aborted: nothing has been sent for 10s") {
			return fmt.Errorf("exit %d: %s%s", code, out, errs)
		}
		return nil
	})
	lab(t, "exec", "host-c", "kill", "-KILL", pid)
	m := ended(t, 2*time.Minute)
	cancelAll(t)
	if m.Code != ft.RefusedStalled {
		t.Errorf("move %+v, want stalled", m)
	}
	wantAt(t, guestHosts{"vm-1s": "host-b"})
	t.Logf("%+v\n%s", m, lab(t, "verify"))
}

// userfaultfd lets QEMU 7.2 use post-copy, until the test ends. The setting is for the whole machine.
func userfaultfd(t *testing.T) {
	t.Helper()
	const setting = "/proc/sys/vm/unprivileged_userfaultfd"
	was, err := os.ReadFile(setting)
	if err == nil {
		err = os.WriteFile(setting, []byte("1\n"), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.WriteFile(setting, was, 0o644); err != nil {
			t.Error(err)
		}
	})
}

// The last resort: a migration that does not converge in time switches to post-copy.
//
//test:long
func TestPostCopyInTheEnd(t *testing.T) {
	userfaultfd(t)
	t.Cleanup(func() { lab(t, "agent", "all", "restart") })
	t.Setenv("FTLAB_MIGRATION_TLS", "false") // An encrypted migration never uses post-copy.
	slowly(t, "--bandwidth", "2MiB/s", "--timeout-per-gib", "8s", "--post-copy", "yes")
	m := ended(t, 3*time.Minute)
	if m.Phase != ft.MoveDone {
		t.Errorf("move %+v, want done", m)
	}
	wantAt(t, guestHosts{"vm-1s": "host-c"})
	if info := lab(t, "virsh", "host-c", "dominfo", "vm-1s"); !strings.Contains(strings.Join(strings.Fields(info), " "), "Autostart: enable") {
		t.Errorf("it does not start with host-c, as it did with host-b:\n%s", info)
	}
	log, err := os.ReadFile(filepath.Join(dir, "host", "host-b", "log", "ftagent.log"))
	if err != nil || !strings.Contains(string(log), "switching to post-copy") || strings.Contains(string(log), "post-copy refused") {
		t.Errorf("no word of a post-copy in the log of host-b: %v", err)
	}
	eventually(t, 2*time.Minute, "the plan's end", func() error {
		s, err := status(t, "host-f")
		if err == nil && (s.Run == nil || s.Run.Outcome == ft.RunRunning) {
			err = fmt.Errorf("%+v", s.Run)
		}
		return err
	})
	t.Logf("%+v\n%s", m, lab(t, "verify"))
}

// The network fails during a post-copy, when neither host has the whole guest, and for so long that the connections end.
// The agent resumes the migration when the network is back. libvirt 9.0 of Debian 12 takes the order to resume it, and does
// nothing: this wants SYSTEM=debian13-backports.
//
//test:only-backports
func TestPostCopyIsResumed(t *testing.T) {
	userfaultfd(t)
	t.Cleanup(func() { lab(t, "agent", "all", "restart") })
	t.Setenv("FTLAB_MIGRATION_TLS", "false") // An encrypted migration never uses post-copy.
	placed(t, "swap")
	// Else the post-copy is over at once. Unlike a slow link, this limit does not delay the pages that the guest asks for.
	lab(t, "virsh", "host-b", "migrate-setspeed", "vm-1s", "1", "--postcopy")
	slowly(t, "--bandwidth", "2MiB/s", "--timeout-per-gib", "8s", "--post-copy", "yes")
	state := func(at, want string) {
		t.Helper()
		eventually(t, 3*time.Minute, at+": "+want, func() error {
			if out := lab(t, "virsh", at, "domstate", "--reason", "vm-1s"); !strings.Contains(out, want) {
				return errors.New(out)
			}
			return nil
		})
	}
	t.Cleanup(func() {
		t.Logf("\n%s", lab(t, "exec", "host-b", "sh", "-c", "grep -a -e vm-1s -e post-copy /var/log/ftagent.log; tail -n 4 /var/log/libvirt/qemu/vm-1s.log; virsh domstate --reason vm-1s; virsh domjobinfo vm-1s; true"))
		t.Logf("\n%s", lab(t, "exec", "host-c", "sh", "-c", "tail -n 4 /var/log/libvirt/qemu/vm-1s.log; virsh domstate --reason vm-1s; true"))
	})
	state("host-b", "paused (post-copy)")
	state("host-c", "running (post-copy)") // before that, the guest's new QEMU ends with its connection
	// An emulated processor delivers interrupts under QEMU's global lock. If it then misses a page, QEMU no longer answers libvirt,
	// and nobody can resume the migration. A guest that has ticked a few times has the pages for its interrupts.
	ticks := func() int {
		return strings.Count(lab(t, "exec", "host-c", "cat", "/var/log/libvirt/qemu/vm-1s.console"), "tick ")
	}
	before := ticks()
	eventually(t, time.Minute, "three ticks on host-c", func() error {
		if n := ticks() - before; n < 3 {
			return fmt.Errorf("%d ticks", n)
		}
		return nil
	})
	state("host-b", "paused (post-copy)")
	lab(t, "link", "host-c", "down")
	t.Cleanup(func() { lab(t, "link", "host-c", "up") })
	for _, h := range []string{"host-b", "host-c"} { // as the kernel does after a quarter of an hour
		lab(t, "exec", h, "ss", "-K", "( dport >= 49152 and dport <= 49215 ) or ( sport >= 49152 and sport <= 49215 )")
	}
	state("host-b", "paused (post-copy failed)")
	lab(t, "link", "host-c", "up")
	if m := ended(t, 2*time.Minute); m.Phase != ft.MoveDone {
		t.Errorf("move %+v, want done", m)
	}
	wantAt(t, guestHosts{"vm-1s": "host-c"})
	t.Logf("\n%s", lab(t, "verify", "vm-1s"))
}

func preflight(t *testing.T, pair, host string) (ft.Preflight, int) {
	t.Helper()
	out, errs, code := ftctl(t, "host-b", "preflight", pair, host, "-o", "json")
	var f ft.Preflight
	if err := json.Unmarshal([]byte(out), &f); err != nil {
		t.Fatalf("exit %d: %v: %s%s", code, err, out, errs)
	}
	return f, code
}

// Preflight lists what prevents a move, with codes, and moves nothing.
func TestPreflight(t *testing.T) {
	placed(t, "swap")
	fails := func(f ft.Preflight) (codes []string) {
		for _, c := range f.Checks {
			if c.Result == ft.CheckFails {
				codes = append(codes, c.Code)
			}
		}
		return codes
	}
	f, code := preflight(t, "vm-1", "host-c")
	if code != 0 || len(fails(f)) > 0 {
		t.Errorf("host-c: exit %d, %+v", code, f)
	}
	for _, want := range []string{ft.RefusedCPU, ft.RefusedMachine, ft.RefusedVersion, ft.RefusedNetwork, ft.RefusedPorts, "room", "name", "secondary"} {
		if !slices.ContainsFunc(f.Checks, func(c ft.Check) bool { return c.Code == want && c.Result == ft.CheckOK }) {
			t.Errorf("host-c: %s is not ok: %+v", want, f.Checks)
		}
	}
	t.Logf("\n%s", must(t, "preflight", "vm-1", "host-c"))

	if f, code := preflight(t, "vm-1", "host-a"); code != 5 || !slices.Contains(fails(f), ft.RefusedFaultDomain) {
		t.Errorf("host-a, where the primary is: exit %d, fails %v", code, fails(f))
	}
	// host-c gets a guest of the same name, and its bridge br0 is renamed.
	xml := lab(t, "virsh", "host-b", "dumpxml", "--inactive", "vm-1s")
	file := filepath.Join(dir, "preflight.xml")
	if err := os.WriteFile(file, []byte(without(without(xml, "<uuid>", "</uuid>"), "<metadata>", "</metadata>")), 0o600); err != nil {
		t.Fatal(err)
	}
	lab(t, "virsh", "host-c", "define", file)
	defer lab(t, "virsh", "host-c", "undefine", "vm-1s")
	lab(t, "exec", "host-c", "ip", "link", "set", "br0", "down")
	lab(t, "exec", "host-c", "ip", "link", "set", "br0", "name", "br9")
	f, code = preflight(t, "vm-1", "host-c")
	lab(t, "exec", "host-c", "ip", "link", "set", "br9", "name", "br0")
	lab(t, "exec", "host-c", "ip", "link", "set", "br0", "up")
	if got := fails(f); code != 5 || !slices.Contains(got, ft.RefusedClash) || !slices.Contains(got, ft.RefusedNetwork) {
		t.Errorf("host-c with a clash and without a bridge: exit %d, fails %v", code, got)
	}
	lab(t, "daemon", "host-d", "stop")
	f, code = preflight(t, "vm-1", "host-d")
	lab(t, "daemon", "host-d", "cont")
	if got := fails(f); code != 5 || !slices.Contains(got, ft.RefusedHypervisor) {
		t.Errorf("host-d, frozen: exit %d, fails %v", code, got)
	}
	if _, errs, code := ftctl(t, "host-b", "preflight", "vm-1", "host-z"); code != 2 {
		t.Errorf("host-z: exit %d: %s", code, errs)
	}
	wantAt(t, guestHosts{"vm-1s": "host-b"})
	quiet(t)
}
