//go:build lab

package lab

import (
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/ft/overview"
)

// Ten guests are started, switched over and backed up while eight other processes compete for each CPU, as after a power failure.
// They must keep their replicas. Half of the guests write all the time. The others are also switched back, which restarts the
// processes of their replicas. FTLAB_BUSY sets another number of processes per CPU.
func TestBusyHostsLoseNoReplica(t *testing.T) {
	emptyLab(t)
	spaceForAll(t)
	writer, err := assembleWriter(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	m := &manyGuests{t: t, bootSector: idleSector(t), boots: map[string]int{}}
	homes := hosts[:5]
	must(t, "cordon", string(archiveHost))
	m.start(homes...)
	idle := slices.Sorted(maps.Keys(m.boots))
	m.bootSector = writer
	m.add(homes...)
	all := slices.Sorted(maps.Keys(m.boots))
	archive := newArchiveHost(t)
	archive.join(all...)
	before := m.generations()
	stop := func(name string) []string {
		if slices.Contains(idle, name) { // It does not obey the power button.
			return []string{"stop", name, "--force", "--yes"}
		}
		return []string{"stop", name, "--yes"}
	}
	if err := inParallel(t, all, stop); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { tellWarnings(t) })
	saturateCPUs(t, number(t, "FTLAB_BUSY", 8))
	step := func(what string, do func() error) {
		began := time.Now()
		if err := do(); err != nil {
			errorf(t, "%s: %v", what, err)
		}
		eventually(t, 3*time.Minute, "all are protected after "+what, m.protected)
		if after := m.generations(); !maps.Equal(after, before) {
			fatalf(t, "after %s, the guests have the replicas %v, want %v", what, after, before)
		}
		t.Logf("%s: %v", what, time.Since(began).Round(time.Second))
	}
	switches := func(name string) []string { return []string{"switch", name, "--yes"} }
	step("the starts", func() error {
		return inParallel(t, all, func(name string) []string { return []string{"start", name, "--yes"} })
	})
	step("the switchovers", func() error { return inParallel(t, all, switches) })
	step("the backups", func() error {
		archive.restart(`every = "1h"`)
		eventually(t, 10*time.Minute, "each guest has a restore point", func() error {
			if i := slices.IndexFunc(all, func(name string) bool { return archive.points(name).Points == 0 }); i >= 0 {
				return errors.New(all[i] + " has none")
			}
			return nil
		})
		return nil
	})
	step("the switchovers back", func() error { return inParallel(t, idle, switches) })
}

// tellWarnings logs why the agents have given up replicas, and their other warnings, if the test has failed.
func tellWarnings(t *testing.T) {
	if !t.Failed() {
		return
	}
	for _, h := range hosts {
		lines, _ := outputOf("grep", "-aE", "WRN|ERR|why=|restarting", outside(h, "/var/log/ftagent.log")) // There may be none.
		t.Logf("%s:\n%s", h, lines)
	}
}

// saturateCPUs runs this many busy processes for each CPU until the test ends.
func saturateCPUs(t *testing.T, perCPU int) {
	for range perCPU * runtime.NumCPU() {
		// The loop also ends if the test is killed.
		busy := exec.CommandContext(t.Context(), "sh", "-c", "while kill -0 $PPID; do :; done")
		busy.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // The kernel may give the processes of one session only one share.
		if err := busy.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = busy.Wait() }) // It was killed.
	}
}

// inParallel runs one ftctl command for each guest, all at once.
func inParallel(t *testing.T, guests []string, command func(guest string) []string) error {
	errs := make([]error, len(guests))
	var commands sync.WaitGroup
	for i, name := range guests {
		commands.Go(func() {
			if out, stderr, code := ftctl(t, "host-b", command(name)...); code != 0 {
				errs[i] = fmt.Errorf("ftctl %q: exit %d\n%s%s", command(name), code, out, stderr)
			}
		})
	}
	commands.Wait()
	return errors.Join(errs...)
}

// generations returns the generation of each guest's replica. A guest that has lost its replica gets one with a higher generation.
func (m *manyGuests) generations() map[string]int {
	var s overview.Status
	eventually(m.t, time.Minute, "a status", func() (err error) { s, err = status(m.t, "host-a"); return err })
	all := map[string]int{}
	for _, p := range s.Pairs {
		if p.Protection != nil {
			all[p.Name] = p.Protection.Generation
		}
	}
	return all
}
