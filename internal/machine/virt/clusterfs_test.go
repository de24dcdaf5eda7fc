package virt

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/machine/virt/inventory"
	. "ftagent/internal/machine/virt/virttest"
)

// A file on NFS counts as shared in every answer, although nobody has declared it so, and stays so while its server hangs.
func TestADiskOnNFS(t *testing.T) {
	nfs := t.TempDir()
	image := filepath.Join(nfs, "b")
	if err := os.WriteFile(image, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		const procGetVersion, procSnapshotNum, procMonitor, procMigrateBegin = 4, 187, ProcOfQEMU + 1, 302
		d, doc := Hosting(), strings.Replace(SmallGuest("b", 1), "/a/b", image, 1)
		d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, doc)} })
		d.Set(ProcGetState, func([]byte) Reply { return Reply{Payload: U32(U32(nil, 1), 1)} })
		d.Set(ProcLookupByUUID, func([]byte) Reply { return Reply{Payload: Dom(nil, "b", 1, 7)} })
		for _, proc := range []uint32{procGetVersion, procSnapshotNum, procMonitor, procMigrateBegin} {
			d.Set(proc, func([]byte) Reply { return Reply{Code: 3, Message: "this function is not supported"} })
		}
		c, hangs, back := start(t, d), false, make(chan struct{})
		defer close(back)
		c.Statfs = func(dir string, s *syscall.Statfs_t) error {
			if dir == nfs && hangs {
				<-back
			}
			if dir == nfs {
				s.Type = 0x6969
			}
			return nil
		}
		shared := func() {
			t.Helper()
			if g, err := c.Guest(t.Context(), UUIDN(1)); err != nil || g.CopyGiB != 0 || g.Demand.DiskGiB != 0 {
				t.Errorf("%+v, %v: want nothing to copy", g, err)
			}
			if g, err := c.ReadSpec(doc); err != nil || len(g.Guest().Shared) != 1 {
				t.Errorf("%+v, %v: want it shared", g, err)
			}
		}
		shared()
		if n, err := c.Needs(t.Context(), UUIDN(1)); err != nil || len(n.Disks) != 1 || n.Disks[0].Inode == 0 {
			t.Errorf("%+v, %v: want its inode, for the destination", n.Disks, err)
		}
		c.OnClusterFS(t.Context(), "/local/a")

		hangs = true
		time.Sleep(2 * inventory.SizesTTL)
		shared()
		if _, err := c.Needs(t.Context(), UUIDN(1)); err == nil || !strings.Contains(err.Error(), "Check for a hung mount") {
			t.Errorf("%v: want its needs unknown", err)
		}
		if began := time.Now(); c.OnClusterFS(t.Context(), "/local/a") || time.Since(began) > 0 {
			t.Errorf("a local disk waits for that server for %v, or counts as shared", time.Since(began))
		}
	})
}
