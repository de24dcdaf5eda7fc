package virt

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/machine/qmp"
	"ftagent/internal/machine/virt/inventory"
	. "ftagent/internal/machine/virt/virttest"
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
		definition := strings.NewReplacer("</devices>", drive, "/a/b", image).Replace(SmallGuest("b", 1))
		synctest.Test(t, func(t *testing.T) {
			var queries atomic.Int32
			d := Hosting()
			d.Set(ProcLookupByUUID, func([]byte) Reply { return Reply{Payload: Dom(nil, "b", 1, 7)} })
			d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, definition)} })
			d.Set(ProcAllStats, func(args []byte) Reply {
				if args[3] == 0 { // the states of all guests
					return Reply{Payload: Record(U32(nil, 1), "b", 1, 7, 1, 1, false)}
				}
				queries.Add(1)
				return Reply{Payload: Record(U32(nil, 1), "b", 1, 7, 0, 0, true)}
			})
			c := start(t, d)
			c.MountTable = table
			if _, err := c.Guests(t.Context()); err != nil || queries.Swap(0) != 1 {
				t.Fatalf("%s: %v, or the sizes were not measured once", fsType, err)
			}
			time.Sleep(inventory.SizesTTL + time.Second)
			guests, err := c.Guests(t.Context())
			if err != nil || guests[0].Demand.DiskGiB != 2 {
				t.Errorf("%s: got %+v, %v, want a guest with 2 GiB", fsType, guests, err)
			}
			if err := c.DiskTimes(t.Context(), func(string, uint64, time.Duration) {}); err != nil {
				t.Error(err)
			}
			c.writtenBytes(t.Context(), UUIDN(1))
			if got := queries.Load(); got != wantQueries {
				t.Errorf("%s: %d queries of block statistics, want %d", fsType, got, wantQueries)
			}
		})
	}
}

// onFileServer is a running guest whose drive has an ISO on NFS.
type onFileServer struct {
	*Client
	iso        string
	statistics atomic.Int32  // how often libvirt was asked for block statistics
	commands   atomic.Int32  // how many commands QEMU has received
	capacity   atomic.Uint64 // the size of its disk according to the storage pool
}

func startOnFileServer(t *testing.T) *onFileServer {
	const procMonitorCommand, procVolumeByName, procVolumeInfo = ProcOfQEMU + 1, 95, 378
	isos, images := t.TempDir(), t.TempDir()
	g := &onFileServer{iso: isos + "/debian.iso"}
	table := filepath.Join(images, "mounts")
	if err := os.WriteFile(table, []byte("source "+isos+" nfs4 rw 0 0\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	drive := `<disk type='file' device='cdrom'><source file='` + g.iso + `'/><target dev='sda'/><readonly/></disk></devices>`
	definition := strings.NewReplacer("</devices>", drive, "/a/b", images+"/b").Replace(SmallGuest("b", 1))
	d := Hosting()
	d.Set(ProcLookupByUUID, func([]byte) Reply { return Reply{Payload: Dom(nil, "b", 1, 7)} })
	d.Set(ProcGetXML, func([]byte) Reply { return Reply{Payload: Str(nil, definition)} })
	d.Set(ProcAllStats, func(args []byte) Reply {
		if args[3] == 0 { // the states of all guests
			return Reply{Payload: Record(U32(nil, 1), "b", 1, 7, 1, 1, false)}
		}
		g.statistics.Add(1)
		return Reply{Payload: Record(U32(nil, 1), "b", 1, 7, 0, 0, true)}
	})
	d.Set(procMonitorCommand, func([]byte) Reply { g.commands.Add(1); return Reply{Payload: Str(nil, `{"return": []}`)} })
	d.Set(ProcPoolByPath, func([]byte) Reply { return Reply{Payload: append(Str(nil, "images"), make([]byte, 16)...)} })
	d.Set(procVolumeByName, func([]byte) Reply { return SomeVolume() })
	d.Set(procVolumeInfo, func([]byte) Reply { return Reply{Payload: U64(U64(U32(nil, 0), g.capacity.Load()), 0)} })
	g.Client = start(t, d)
	g.MountTable = table
	if _, err := g.Guests(t.Context()); err != nil {
		t.Fatal(err)
	}
	return g
}

func TestQEMUIsNotMadeToWaitForAStalledMedium(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startOnFileServer(t)
		isBack := make(chan struct{})
		var waiting atomic.Int32
		g.Refresh = func(name string) error {
			if name == g.iso { // The agent may not see the file itself.
				return fs.ErrPermission
			}
			waiting.Add(1)
			<-isBack
			return nil
		}
		m, err := g.OpenMonitor(t.Context(), UUIDN(1))
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		q := qmp.On(m)
		_, drivesErr := q.QueryBlock(t.Context())
		_, nodesErr := q.QueryNamedBlockNodes(t.Context())
		if !qmp.IsWithheld(drivesErr) || !qmp.IsWithheld(nodesErr) || !qmp.Refused(nodesErr) {
			t.Errorf("got %v and %v, want refusals that name the medium", drivesErr, nodesErr)
		}
		if g.commands.Load() != 0 || waiting.Load() != 1 {
			t.Errorf("QEMU got %d commands, and %d threads wait for the server; want 0 and 1", g.commands.Load(), waiting.Load())
		}
		if _, err := q.QueryBlockstats(t.Context()); err != nil {
			t.Errorf("a query that needs no file: %v", err)
		}
		close(isBack)
		synctest.Wait()
		if _, err := q.QueryBlock(t.Context()); err != nil {
			t.Errorf("after the server has returned: %v", err)
		}
	})
}

func TestAPeriodicQueryIsSentOnlyIfTheKernelAnswersIt(t *testing.T) {
	for _, tt := range []struct {
		mount      string
		refreshErr error
		isLinked   bool // The medium has a second hard link.
		wantSent   bool
	}{
		{mount: "nfs4 rw,hard", wantSent: true},
		{mount: "nfs rw,acregmin=1,acdirmin=0", wantSent: true},
		{mount: "cifs rw,cache=strict,actimeo=1", wantSent: true},
		{mount: "ext4 rw", wantSent: true},
		{mount: "ext4 rw", refreshErr: fs.ErrNotExist, wantSent: true},
		{mount: "nfs4 rw,sync,noac"},
		{mount: "nfs4 rw,acregmin=0"},
		{mount: "smb3 rw,actimeo=0"},
		{mount: "cifs rw,acregmax=0,acdirmax=1"},
		{mount: "nfs4 rw,hard", refreshErr: fs.ErrPermission},
		{mount: "ceph rw"},
		{mount: "cifs rw,actimeo=1", isLinked: true},
		{mount: "cifs rw,serverino,actimeo=1", isLinked: true, wantSent: true},
		{mount: "nfs4 rw,hard", isLinked: true, wantSent: true},
		{mount: "fuse.sshfs rw"},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := startOnFileServer(t)
			table := "source " + filepath.Dir(g.iso) + " " + tt.mount + " 0 0\n"
			if err := errors.Join(os.WriteFile(g.MountTable, []byte(table), 0o600), os.WriteFile(g.iso, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
			if tt.isLinked {
				if err := os.Link(g.iso, g.iso+".old"); err != nil {
					t.Fatal(err)
				}
			}
			g.Refresh = func(string) error { return tt.refreshErr }
			m, err := g.OpenMonitor(t.Context(), UUIDN(1))
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			_, err = qmp.On(m).QueryNamedBlockNodes(qmp.Periodic(t.Context()))
			if isSent := g.commands.Load() == 1; isSent != tt.wantSent || qmp.IsWithheld(err) == tt.wantSent {
				t.Errorf("%+v: sent: %v, error: %v", tt, isSent, err)
			}
			if _, err := qmp.On(m).QueryNamedBlockNodes(t.Context()); err != nil {
				t.Errorf("%+v: a query that is not periodic: %v", tt, err)
			}
		})
	}
}

func TestALocalLinkToARemoteMediumIsFollowed(t *testing.T) {
	for mount, wantSent := range map[string]bool{"ext4 rw": true, "nfs4 rw,noac": false, "fuse.sshfs rw": false} {
		synctest.Test(t, func(t *testing.T) {
			g := startOnFileServer(t)
			share := t.TempDir()
			second := filepath.Join(filepath.Dir(g.iso), "latest.iso")
			if err := errors.Join(
				os.WriteFile(g.MountTable, []byte("source "+share+" "+mount+" 0 0\n"), 0o600),
				os.WriteFile(share+"/debian.iso", nil, 0o600), os.Symlink(share+"/debian.iso", second), os.Symlink("latest.iso", g.iso),
			); err != nil {
				t.Fatal(err)
			}
			m, err := g.OpenMonitor(t.Context(), UUIDN(1))
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			_, err = qmp.On(m).QueryNamedBlockNodes(qmp.Periodic(t.Context()))
			if mayAsk := g.MayAskForStatistics(t.Context(), UUIDN(1)); qmp.IsWithheld(err) == wantSent || mayAsk != wantSent {
				t.Errorf("%s: the query returned %v, and block statistics are allowed: %v", mount, err, mayAsk)
			}
		})
	}
}

func TestAnEnlargedDiskIsMeasuredOnceDespiteARemoteMedium(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startOnFileServer(t)
		for i, step := range []struct {
			capacity uint64
			want     int32
		}{{1 << 30, 0}, {5 << 30, 1}, {5 << 30, 0}} {
			g.statistics.Store(0)
			g.capacity.Store(step.capacity)
			time.Sleep(inventory.SizesTTL + time.Second)
			if _, err := g.Guests(t.Context()); err != nil || g.statistics.Load() != step.want {
				t.Errorf("step %d: %d queries of block statistics (%v), want %d", i, g.statistics.Load(), err, step.want)
			}
		}
	})
}

func TestAnEjectChangesOnlyTheSourceOfTheRunningDrive(t *testing.T) {
	const procUpdateDevice = 174
	const drive = `<disk type='volume' device='cdrom'><source pool='isos' volume='debian.iso'/><backingStore/><target dev='sda'/><alias name='sata0-0-0'/></disk>`
	synctest.Test(t, func(t *testing.T) {
		var got string
		d := Hosting()
		d.Set(ProcLookupByUUID, func([]byte) Reply { return Reply{Payload: Dom(nil, "b", 1, 7)} })
		d.Set(ProcGetXML, func([]byte) Reply {
			return Reply{Payload: Str(nil, strings.Replace(SmallGuest("b", 1), "</devices>", drive+"</devices>", 1))}
		})
		d.Set(procUpdateDevice, func(args []byte) Reply { got = string(args); return Reply{} })
		if err := start(t, d).Eject(t.Context(), UUIDN(1), "sda"); err != nil {
			t.Fatal(err)
		}
		const want, liveAndForce = `<disk type='file' device='cdrom'><target dev='sda'/><alias name='sata0-0-0'/></disk>`, "\x05"
		if !strings.Contains(got, want) || !strings.HasSuffix(got, liveAndForce) {
			t.Errorf("got %q, want %s, live and forced", got, want)
		}
	})
}
