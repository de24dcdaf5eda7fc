//go:build lab

package mirror

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
)

// Disks on each bus that a guest may have are mirrored, written to, and put back, twice. TestIOThreads has those with I/O
// threads.
func TestDevices(t *testing.T) {
	for _, tt := range []struct {
		name   string
		device []string
	}{
		{"virtio", []string{"-device", "virtio-blk-pci"}},
		{"virtio-scsi", []string{"-device", "virtio-scsi-pci,id=scsi0", "-device", "scsi-hd,bus=scsi0.0"}},
		{"sata", []string{"-device", "ich9-ahci,id=sata0", "-device", "ide-hd,bus=sata0.0"}},
		{"ide", []string{"-device", "ide-hd,bus=ide.0"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			w, folder := &writer{rnd: rand.New(rand.NewPCG(4, 1))}, t.TempDir()
			w.fill()
			image := filepath.Join(folder, "a")
			err := os.WriteFile(image, w.want[:], 0o600)
			p := pair{writer: w}
			if err == nil {
				p.here, err = start(ctx, t, image, tt.device...)
			}
			for n := 1; err == nil && n <= 2; n++ {
				err = p.thereAndBack(ctx, t, filepath.Join(folder, "b"), n)
			}
			if err != nil {
				t.Fatal(err)
			}
		})
	}
}

// thereAndBack mirrors the disk, and ends that again.
func (p *pair) thereAndBack(ctx context.Context, t *testing.T, image string, generation int) error {
	err := errors.Join(os.WriteFile(image, nil, 0o600), os.Truncate(image, int64(len(p.want))))
	if err == nil {
		p.away, err = start(ctx, t, image)
	}
	if err != nil {
		return err
	}
	defer p.away.kill()
	primary, disks := mirror.NewPrimary(p.here), []ft.DiskSpec{disk}
	for _, step := range []func() error{
		func() error { return primary.InsertQuorums(ctx, disks) },
		func() error { return p.here.QMP(ctx, "cont", nil, nil) }, // the firmware uses the disk
		func() error { return p.protect(ctx, generation) },
		func() error { return p.some(300) },
		func() error { return errors.Join(p.check(p.here.image), p.check(image)) },
		func() error { return primary.DetachReplica(ctx, protect.Link{Generation: generation, Disks: 1}) },
		func() error { return p.here.QMP(ctx, "stop", nil, nil) },
		func() error { return errors.Join(p.conn.Close(), p.here.QMP(ctx, "nbd-server-stop", nil, nil)) },
		func() error { return primary.RemoveQuorums(ctx, disks) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
