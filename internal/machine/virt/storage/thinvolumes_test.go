package storage

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/lvm"
)

func TestThinVolumes(t *testing.T) {
	c := New(Options{Files: hostfs.New("", time.Second), VolumesSocket: filepath.Join(t.TempDir(), "s")})
	c.thinReadAt = time.Now().Add(time.Hour)
	ln, err := net.Listen("unix", c.volumesSocket)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	listed := "thin-pool|1|vg|full||21474836480|90.00\nthin-pool|1|vg|pool||10737418240|50.00\n"
	program := func(_ context.Context, args ...string) (string, error) {
		if args[0] == "lvcreate" {
			listed += "thin|1|vg|web|" + args[len(args)-2] + "|4294967296|25.00\n"
		}
		return listed, nil
	}
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			lvm.Serve(t.Context(), program, conn, conn)
			conn.Close()
		}
	}()
	for image, gib := range map[string]uint64{"/dev/vg/large": 6, "/dev/other/web": 1, "/images/web": 1, "/dev/vg/web": 4} {
		if made, err := c.CreateThinVolume(t.Context(), image, gib<<30); err != nil || made != (image == "/dev/vg/web") {
			t.Errorf("%s: made %v, %v", image, made, err)
		}
	}
	if space, known := c.ThinPoolSpace(t.Context(), "/dev/vg/web"); !known || space != (ft.FreeSpace{FileSystem: "vg/pool", Bytes: 5 << 30}) {
		t.Errorf("the thin volume has the space %+v, %t", space, known)
	}
	if space, known := c.ThinPoolSpace(t.Context(), "/dev/vg/thick"); known {
		t.Errorf("a thick volume has the space %+v", space)
	}
	group := ft.Pool{CapacityGiB: 31, FreeGiB: 1}
	want := []ft.Pool{{Name: "vg/full", CapacityGiB: 20, FreeGiB: 2}, {Name: "vg/pool", CapacityGiB: 10, FreeGiB: 5}}
	if got := c.thinPools(t.Context(), &group, "/dev/vg"); !slices.Equal(got, want) || group.CapacityGiB != 1 {
		t.Errorf("got %+v in %+v, want %+v", got, group, want)
	}
	if got, _ := c.LastThin().At("/dev/vg/web"); got != (lvm.Volume{Group: "vg", Pool: "pool", Name: "web", Bytes: 4 << 30, Used: 1 << 30}) {
		t.Errorf("got %+v, want the new volume in the last known list", got)
	}
	if ln.Close(); !c.IsThinVolume(t.Context(), "/dev/vg/web") {
		t.Error("the volume is taken for missing while LVM does not answer")
	}
}
