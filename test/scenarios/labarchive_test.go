//go:build lab

package scenarios

import (
	"context"
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/base/clock"
)

// startArchive has an archive on the lab's switch back up all guests, as soon as the ledger can record an archive. At the end
// of the scenario, each restore point must be a state that the guest has had, and is counted in checked.
func (w *labWorld) startArchive(t *testing.T, checked *int) {
	site := t.TempDir()
	w.archive = store.Store{Dir: site + "/points"}
	must(t, os.Symlink(w.dir+"/pki", site+"/ca"))
	must(t, os.WriteFile(site+"/archive.toml", []byte("directory = '"+site+"/points'\nevery = '5s'\nkeep_all = '10m'\nkeep_free = '64MiB'\n"), 0o600))
	must(t, lab("client", "ip", "address", "add", "10.77.0.1/24", "dev", "mgmt"))
	const script = `cd "$1"; until "$0/ftctl" archive join far --config archive.toml; do sleep 2; done; exec "$0/ftagent" archive --config archive.toml`
	bin, _ := filepath.Abs("../../bin")
	var log strings.Builder
	stop := clock.Go(t.Context(), func(ctx context.Context) {
		invite := []string{"archive", "invite", "far", "--all", "--config", site + "/ftagent.toml", "--out", site + "/far"}
		for ctx.Err() == nil && w.Ftctl(ctx, Process{On: Hosts[0]}, invite).Code != 0 {
			clock.Sleep(ctx, 2*time.Second)
		}
		archive := exec.CommandContext(ctx, "../lab/lab", "client", "sh", "-c", script, bin, site)
		archive.Stderr, archive.SysProcAttr = &log, &syscall.SysProcAttr{Setpgid: true}
		archive.Cancel = func() error { return syscall.Kill(-archive.Process.Pid, syscall.SIGKILL) }
		archive.Run()
	})
	t.Cleanup(func() {
		stop()
		*checked += checkPoints(t, w.archive)
		if panicked.MatchString(log.String()) {
			t.Error("the archive has panicked")
		}
		if t.Failed() || *logs {
			t.Logf("the archive:\n%s", &log)
		}
	})
}

func (w *labWorld) NewestPoint(uuid string) Point {
	guests, _ := w.archive.Guests() // an archive that has not joined yet has no restore point
	for _, g := range guests {
		if points, _ := g.Points(); g.UUID == uuid && len(points) > 0 {
			return Point{Exists: true}
		}
	}
	return Point{}
}

func checkPoints(t *testing.T, s store.Store) (checked int) {
	guests, _ := s.Guests()
	for _, g := range guests {
		must(t, g.Check(context.Background(), time.Now(), 0))
		points, err := g.Points()
		must(t, err)
		for _, p := range points {
			must(t, execute("qemu-img", "convert", "-U", "-f", "qcow2", g.File(p.Number, "-vda.qcow2"), s.Dir+"/raw"))
			disk, err := os.ReadFile(s.Dir + "/raw")
			if must(t, err); p.Damaged != "" || !hasWholeRing(disk) {
				t.Errorf("point %d of %s is no state of the guest: %+v", p.Number, p.Guest, p)
			}
		}
		t.Logf("the archive has %d points of %s", len(points), g.UUID)
		checked += len(points)
	}
	return checked
}

// hasWholeRing reports whether a disk has the boot sector of writer.s, and all records up to its newest.
func hasWholeRing(disk []byte) bool {
	const slots = 128
	found, newest := map[uint32]bool{}, uint32(0)
	for slot := range slots {
		record := binary.LittleEndian.Uint32(disk[(2048+64*slot)*512:])
		found[record], newest = true, max(newest, record)
	}
	for record := newest; record > 0 && newest-record < slots; record-- {
		if !found[record] {
			return false
		}
	}
	return disk[510] == 0x55
}
