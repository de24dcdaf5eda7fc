//go:build lvm

// Package lvm tests thin and thick volumes below a real libvirt. It runs only in the machine that "run" boots.
package lvm

import (
	"bytes"
	"context"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/machine/lvm"
	"ftagent/internal/machine/virt"
)

const (
	uuid       = "f7a6e017-0000-4000-8000-000000000001"
	volume     = "/dev/vg/web"
	definition = `<domain type="qemu"><name>web</name><uuid>` + uuid + `</uuid><memory unit="MiB">32</memory><os><type machine="pc">hvm</type></os>
		<devices><disk type="block"><driver type="raw"/><source dev="` + volume + `"/><target dev="vda"/></disk></devices></domain>`
)

// These are the calls with which a host makes a replica, makes the next one from its volume, and removes that.
func TestAThinVolumeAsAReplica(t *testing.T) {
	ctx, c := t.Context(), connect(t)
	if pools, err := c.ImagePools(ctx); err != nil || !slices.Contains(pools, ft.ImagePool{Name: "vg", Dir: "/dev/vg", Kind: ft.PoolOfVolumes}) {
		t.Fatalf("the volume group is not among the pools %v: %v", pools, err)
	}
	wantImage(t, c, false)
	must(t, c.Define(ctx, definition))
	if made, err := c.CreateThinVolume(ctx, volume, 32<<20); err != nil || !made {
		t.Fatalf("made %v, %v", made, err)
	}
	must(t, c.StartWaiting(ctx, uuid))
	write(t, "0")
	if err := c.DeleteImage(ctx, volume); err == nil {
		t.Fatal("the volume of a running replica was deleted")
	}
	must(t, c.Destroy(ctx, uuid))

	virsh(t, "pool-destroy vg; pool-start vg") // as a reboot does
	c = connect(t)
	wantImage(t, c, true)
	must(t, c.StartWaiting(ctx, uuid))
	write(t, "1M")
	wantThin(t, c, ft.ThinDisk{Target: "vda", Pool: "vg/pool", Data: 2, Size: 32})
	must(t, c.Destroy(ctx, uuid))
	if got, err := os.ReadFile(volume); err != nil || !bytes.Equal(got, append(bytes.Repeat([]byte{7}, 2<<20), make([]byte, 30<<20)...)) {
		t.Errorf("the volume does not have both writes, and zeroes after them: %v", err)
	}

	if spared, err := c.MustKeepImage(ctx, uuid, volume, "raw"); err != nil || spared {
		t.Errorf("spared %v, %v", spared, err)
	}
	for range 2 { // an agent may repeat it
		must(t, c.DeleteImage(ctx, volume))
	}
	must(t, c.Undefine(ctx, uuid))
	wantImage(t, c, false)
}

func TestAVolumeThatDoesNotFitTheThinPoolIsThick(t *testing.T) {
	const size = 96 << 20
	ctx, c := t.Context(), connect(t)
	if made, err := c.CreateThinVolume(ctx, volume, size); err != nil || made {
		t.Fatalf("made %v, %v", made, err)
	}
	must(t, c.CreateImage(ctx, volume, "raw", size))
	if wantImage(t, c, true); c.IsThinVolume(ctx, volume) {
		t.Error("it is thin")
	}
	must(t, c.DeleteImage(ctx, volume))
	wantImage(t, c, false)
	awaitWipe(t, c)
}

func TestTheNextVolumeDoesNotShowADeletedOne(t *testing.T) {
	const size = 20 << 20
	ctx, c := t.Context(), connect(t)
	data := bytes.Repeat([]byte{7}, size)
	// This creates a volume on the extents of the previous one, reports whether it shows that one's data, and fills it.
	showsOldData := func() bool {
		must(t, c.CreateImage(ctx, volume, "raw", size))
		content, err := os.ReadFile(volume)
		must(t, err)
		must(t, os.WriteFile(volume, data, 0))
		return bytes.Contains(content, []byte{7})
	}
	showsOldData()
	virsh(t, "vol-delete --pool vg web")
	if !showsOldData() {
		t.Fatal("libvirt and LVM leave no data behind, so this test proves nothing")
	}

	open, err := os.Open(volume)
	must(t, err)
	if err := c.DeleteImage(ctx, volume); err == nil {
		t.Fatal("a volume that is open was deleted")
	}
	must(t, open.Close())
	must(t, c.DeleteImage(ctx, volume))
	wantImage(t, c, false)
	awaitWipe(t, c)
	if showsOldData() {
		t.Error("the new volume has the data of the deleted one")
	}

	// An agent was killed just after it had set the volume aside.
	request := strings.NewReader(`{"set_aside":"` + volume + `"}`)
	must(t, lvm.Serve(ctx, lvm.Installed, request, os.Stdout))
	c = connect(t)
	awaitWipe(t, c)
	if showsOldData() {
		t.Error("the next agent has not wiped the volume")
	}
	virsh(t, "vol-delete --pool vg web")
}

// awaitWipe waits until no volume is set aside. Meanwhile it reads the host's facts, as an agent does for its reports.
func awaitWipe(t *testing.T, c *virt.Client) {
	t.Helper()
	for poll := time.Tick(time.Second); ; <-poll {
		_, err := c.Facts(t.Context())
		must(t, err)
		names, err := lvm.Installed(t.Context(), "lvs", "--options", "lv_name")
		if must(t, err); !strings.Contains(names, "ftagent-wipe-") {
			return
		}
	}
}

// connect returns the client of a new agent. It stands in for ftagent-volumes.socket.
func connect(t *testing.T) *virt.Client {
	t.Helper()
	ln, err := net.Listen("unix", t.TempDir()+"/s")
	must(t, err)
	context.AfterFunc(t.Context(), func() { ln.Close() })
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			lvm.Serve(t.Context(), lvm.Installed, conn, conn)
			conn.Close()
		}
	}()
	c, err := virt.New(virt.Options{VolumesSocket: ln.Addr().String(), CallTimeout: time.Minute, Log: zerolog.New(os.Stderr)})
	must(t, err)
	go c.Run(t.Context())
	must(t, c.Ping(t.Context()))
	return c
}

func wantImage(t *testing.T, c *virt.Client, want bool) {
	t.Helper()
	_, missing := os.Stat(volume)
	if got, err := c.HasImage(t.Context(), volume); err != nil || got != want || (missing == nil) != want {
		t.Fatalf("it has the volume: got %v and %v, want %v; the kernel says %v", got, err, want, missing)
	}
}

// wantThin checks what the host reports about the disk and its pool.
func wantThin(t *testing.T, c *virt.Client, want ft.ThinDisk) {
	t.Helper()
	if !c.IsThinVolume(t.Context(), volume) {
		t.Error("it is not thin")
	}
	if f, err := c.Facts(t.Context()); err != nil || !slices.ContainsFunc(f.Pools, func(p ft.Pool) bool { return p.Name == want.Pool }) {
		t.Errorf("got the pools %+v and %v, want %s among them", f.Pools, err, want.Pool)
	}
	if all, err := c.Guests(t.Context()); err != nil || len(all) != 1 || !slices.Equal(all[0].Thin, []ft.ThinDisk{want}) {
		t.Errorf("got %+v and %v, want a guest with %+v", all, err, want)
	}
}

// write has QEMU fill one MiB of the volume with sevens.
func write(t *testing.T, offset string) {
	t.Helper()
	virsh(t, "qemu-monitor-command", "web", "--hmp", `qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -f -P 7 `+offset+` 1M"`)
}

func virsh(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command("virsh", args...).CombinedOutput(); err != nil {
		t.Fatalf("virsh %s: %v: %s", strings.Join(args, " "), err, out)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
