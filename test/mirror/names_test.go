//go:build lab

package mirror

import (
	"bytes"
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

// A replica is lost, and another guest's replica listens on its port before the disk has left it. The disk's QEMU connects again, but
// is refused: none of its writes reach the other replica.
func TestThePortOfAnotherGuest(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	w, folder, disks := &writer{rnd: rand.New(rand.NewPCG(6, 1))}, t.TempDir(), []ft.DiskSpec{disk}
	images := []string{filepath.Join(folder, "a"), filepath.Join(folder, "b"), filepath.Join(folder, "c")}
	var all []*qemu
	for _, image := range images {
		err := os.WriteFile(image, w.want[:], 0o600)
		q, err2 := start(ctx, t, image)
		if err = errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		all = append(all, q)
	}
	port, err := freePort(ctx)
	if err != nil {
		t.Fatal(err)
	}
	offer := func(q *qemu, uuid string) error {
		return mirror.NewSecondary(q).Offer(ctx, mirror.Offering{Names: protect.Names{UUID: uuid, Known: true}, Address: "127.0.0.1", Port: port}, disks)
	}
	here, primary := all[0], mirror.NewPrimary(all[0])
	p := pair{writer: w, here: here}
	l := protect.Link{UUID: "u-1", Generation: 1, Address: "127.0.0.1", Ports: ft.Ports{NBD: port}, Disks: 1, HoldWrites: 5 * time.Second}
	for i, step := range []func() error{
		func() error { return offer(all[1], "u-1") },
		func() error { return primary.InsertQuorums(ctx, disks) },
		func() error { return here.serve(ctx, "colo-disk0") },
		func() error { p.conn, err = connect(ctx, here.socket(), "load"); return err },
		func() error { return primary.StartResync(ctx, l, 0) },
		func() error {
			for {
				if _, ready, err := primary.ResyncProgress(ctx, l); ready || err != nil {
					return err
				}
			}
		},
		func() error { return primary.AttachReplica(ctx, l) },
		func() error { return p.some(100) },
		func() error { all[1].kill(); return offer(all[2], "u-2") },
		func() error { return p.some(100) }, // they wait, and then only the guest's own disk has them
		func() error { return p.check(images[0]) },
	} {
		if err := step(); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
	other, err := os.ReadFile(images[2])
	if err != nil || !bytes.Equal(other, make([]byte, len(other))) {
		t.Errorf("the disk of one guest was written to the replica of another: %v", err)
	}
}
