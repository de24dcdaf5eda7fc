package virt

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestNoPeriodicQueryTouchesAMediumOnAFileServer(t *testing.T) {
	for fsType, wantQueries := range map[string]int32{"ext4": 3, "nfs4": 0, "fuse.rclone": 0} {
		isos, images := t.TempDir(), t.TempDir()
		table, image := filepath.Join(images, "mounts"), filepath.Join(images, "b")
		mounts := "/dev/vda / ext4 rw 0 0\nsource " + isos + " " + fsType + " rw 0 0\n"
		if err := errors.Join(os.WriteFile(table, []byte(mounts), 0o600), os.WriteFile(image, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		drive := `<disk type='file' device='cdrom'><source file='` + isos + `/debian.iso'/><target dev='sda'/><readonly/></disk></devices>`
		definition := strings.NewReplacer("</devices>", drive, "/a/b", image).Replace(small("b", 1))
		synctest.Test(t, func(t *testing.T) {
			var queries atomic.Int32
			d := hosting()
			d.set(procLookupByUUID, func([]byte) reply { return reply{payload: dom(nil, "b", 1, 7)} })
			d.set(procGetXML, func([]byte) reply { return reply{payload: str(nil, definition)} })
			d.set(procAllStats, func(args []byte) reply {
				if args[3] == 0 { // the states of all guests
					return reply{payload: record(u32(nil, 1), "b", 1, 7, 1, 1, false)}
				}
				queries.Add(1)
				return reply{payload: record(u32(nil, 1), "b", 1, 7, 0, 0, true)}
			})
			c := start(t, d)
			c.mountTable = table
			if _, err := c.Guests(t.Context()); err != nil || queries.Swap(0) != 1 {
				t.Fatalf("%s: %v, or the sizes were not measured once", fsType, err)
			}
			time.Sleep(sizesTTL + time.Second)
			guests, err := c.Guests(t.Context())
			if err != nil || guests[0].Demand.DiskGiB != 2 {
				t.Errorf("%s: got %+v, %v, want a guest with 2 GiB", fsType, guests, err)
			}
			if err := c.DiskTimes(t.Context(), func(string, uint64, time.Duration) {}); err != nil {
				t.Error(err)
			}
			c.writtenBytes(t.Context(), uuidN(1))
			if got := queries.Load(); got != wantQueries {
				t.Errorf("%s: %d queries of block statistics, want %d", fsType, got, wantQueries)
			}
		})
	}
}
