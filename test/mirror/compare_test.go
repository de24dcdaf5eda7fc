//go:build lab

package mirror

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
)

// An image from before is compared with the disk while that is written to. It gets only what differs, and is equal then.
func TestAnOldImage(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	w, folder := &writer{rnd: rand.New(rand.NewPCG(3, 1))}, t.TempDir()
	w.fill()
	images := []string{filepath.Join(folder, "a"), filepath.Join(folder, "b")}
	old := append([]byte(nil), w.want[:]...)
	for range 20 { // what nobody has recorded
		old[w.rnd.IntN(len(old))]++
	}
	err := errors.Join(os.WriteFile(images[0], w.want[:], 0o600), os.WriteFile(images[1], old, 0o600))
	p := pair{writer: w}
	if err == nil {
		p.here, err = start(ctx, t, images[0])
	}
	if err == nil {
		p.away, err = start(ctx, t, images[1])
	}
	var ports [2]int
	for i := range ports {
		if err == nil {
			ports[i], err = freePort(ctx)
		}
	}
	disks, here := []ft.DiskSpec{disk}, mirror.Exports{Address: "127.0.0.1"}
	if err == nil {
		err = mirror.NewSecondary(p.away).Offer(ctx, mirror.Offering{Address: here.Address, Port: ports[1]}, disks)
	}
	primary := mirror.NewPrimary(p.here)
	if err == nil {
		err = primary.InsertQuorums(ctx, disks)
	}
	if err != nil {
		t.Fatal(err)
	}
	l := protect.Link{Generation: 2, Address: here.Address, Ports: ft.Ports{NBD: ports[1]}, Disks: 1, HoldWrites: time.Second}
	told := 0
	different, err := primary.Compare(ctx, &l, mirror.Comparison{
		Here: here, Port: ports[0], Part: 8 << 20,
		There: func(ctx context.Context, _ int, offset, length int64) ([]byte, error) {
			return here.Sums(ctx, ports[1], "parent0", offset, length)
		},
		Tell: func(ft.Progress) error {
			if told++; told == 1 {
				err := p.here.export(ctx, "colo-disk0")
				if err == nil {
					p.conn, err = connectTo(ctx, "tcp", net.JoinHostPort(here.Address, strconv.Itoa(ports[0])), "load")
				}
				if err != nil {
					return err
				}
			}
			left := 10
			return p.write(p.conn, func() (bool, error) { left--; return left > 0, nil })
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if different < 64<<10 || different > 160*64<<10 || told < 3 {
		t.Errorf("%d bytes differ, told %d times", different, told)
	}
	p.conn.Close()
	if err := p.here.serve(ctx, "colo-disk0"); err != nil {
		t.Fatal(err)
	}
	if p.conn, err = connect(ctx, p.here.socket(), "load"); err != nil {
		t.Fatal(err)
	}
	defer p.conn.Close()
	p.span = 256
	err = primary.Resync(ctx, &l, 64<<20, func() error {
		return p.write(p.conn, func() (bool, error) {
			_, ready, err := primary.ResyncProgress(ctx, l)
			return !ready, err
		})
	})
	if err != nil || l.Since == 0 {
		t.Fatalf("since %d: %v", l.Since, err)
	}
	if err := primary.AttachReplica(ctx, l); err != nil {
		t.Fatal(err)
	}
	p.span = 0
	left := 100
	if err := p.write(p.conn, func() (bool, error) { left--; return left > 0, nil }); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(p.check(images[0]), p.check(images[1])); err != nil {
		t.Error(err)
	}
	t.Logf("%d KiB differed", different>>10)
}
