//go:build lab

package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
)

// A disk with an I/O thread gets a replica, then another one, during which the first is lost, and is put back. The device
// writes at each stage, and the replicas have all of it. An export would not do: QEMU 7.2 can end when it moves one between
// threads while somebody is connected.
func TestIOThreads(t *testing.T) {
	thread := []string{"-object", "iothread,id=iothread1", "-device"}
	t.Run("virtio", func(t *testing.T) {
		withIOThread(t, "/machine/peripheral/"+disk.Device+"/virtio-backend", append(thread[:3:3], "virtio-blk-pci,iothread=iothread1"))
	})
	t.Run("virtio-scsi", func(t *testing.T) {
		withIOThread(t, disk.Device, append(thread[:3:3], "virtio-scsi-pci,id=scsi0,iothread=iothread1", "-device", "scsi-hd,bus=scsi0.0"))
	})
}

// withIOThread tests a disk. writer is the device that its QEMU knows as the user of the disk.
func withIOThread(t *testing.T, writer string, device0 []string) {
	t.Helper()
	const size, area = 32 << 20, 1 << 16
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	folder := t.TempDir()
	images := []string{filepath.Join(folder, "a"), filepath.Join(folder, "b"), filepath.Join(folder, "c"), filepath.Join(folder, "d")}
	var all []*qemu
	for i, image := range images {
		err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, size))
		var device []string
		if i == 0 {
			device = device0
		}
		q, err2 := start(ctx, t, image, device...)
		if err = errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		all = append(all, q)
	}
	here, primary, disks := all[0], mirror.NewPrimary(all[0]), []ft.DiskSpec{disk}
	stage, want := 0, map[int]byte{}
	writes := func() error { // by the device; QEMU prints the result where nobody reads it
		stage++
		at, pattern := stage%(size/area), byte(1+stage%255)
		want[at] = pattern
		wrong := ""
		err := here.QMP(ctx, "human-monitor-command", map[string]any{
			"command-line": fmt.Sprintf(`qemu-io -d %s "write -P %d %d %d"`, writer, pattern, at*area, area),
		}, &wrong)
		if err == nil && wrong != "" {
			err = errors.New(wrong)
		}
		return err
	}
	has := func(image string) error {
		data, err := os.ReadFile(image)
		for at, b := range want {
			for _, got := range data[at*area : (at+1)*area] {
				if got != b {
					return fmt.Errorf("%s has %d in area %d, want %d", filepath.Base(image), got, at, b)
				}
			}
		}
		return err
	}
	qmp := func(command string) func() error { return func() error { return here.QMP(ctx, command, nil, nil) } }
	link := func(generation int) protect.Link {
		return protect.Link{Generation: generation, Address: "127.0.0.1", Disks: 1, HoldWrites: 20 * time.Second}
	}
	port := 0
	copies := func(generation int, meanwhile ...func() error) func() error {
		return func() error {
			l, away := link(generation), all[generation]
			var err error
			port, err = freePort(ctx)
			if err != nil {
				return err
			}
			l.Ports.NBD = port
			if err := mirror.NewSecondary(away).Offer(ctx, mirror.Offering{Address: l.Address, Port: port}, disks); err != nil {
				return err
			}
			if err := primary.StartResync(ctx, l, 8<<20); err != nil {
				return err
			}
			for _, do := range append(meanwhile, writes) {
				if err := do(); err != nil {
					return err
				}
			}
			for ready := false; !ready; {
				if err := writes(); err != nil {
					return err
				}
				if _, ready, err = primary.ResyncProgress(ctx, l); err != nil {
					return err
				}
			}
			return primary.AttachReplica(ctx, l)
		}
	}
	parts := func(generation int) func() error {
		return func() error { return primary.DetachReplica(ctx, link(generation)) }
	}
	catchUp := func() error { // the third replica gets what has changed: more than fits into a pause, where QEMU allows it
		for range 100 {
			if err := writes(); err != nil {
				return err
			}
		}
		l := link(4)
		l.Since, l.Ports.NBD = 3, port
		err := primary.Resync(ctx, &l, 0, func() error {
			for ready := false; !ready; {
				err := writes()
				if err == nil {
					_, ready, err = primary.ResyncProgress(ctx, l)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
		if err == nil && l.Since != 3 {
			err = errors.New("the whole disk was copied")
		}
		if err != nil {
			return err
		}
		return primary.AttachReplica(ctx, l)
	}
	for i, step := range []func() error{
		writes,
		func() error { return primary.InsertQuorums(ctx, disks) }, writes, qmp("cont"), writes,
		copies(1), writes, func() error { return has(images[1]) },
		copies(2, writes, func() error { all[1].kill(); return nil }, parts(1)), writes, func() error { return has(images[2]) },
		copies(3), writes, func() error { return errors.Join(has(images[2]), has(images[3])) },
		parts(2), parts(3), writes, catchUp, writes, func() error { return has(images[3]) }, parts(4), writes, qmp("stop"), func() error { return primary.RemoveQuorums(ctx, disks) }, qmp("cont"), writes,
		func() error { return has(images[0]) },
	} {
		if err := step(); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
	t.Logf("%d writes", stage)
}
