//go:build lab

package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
)

// A replica is killed again and again under load, and comes back with its old image. It receives what was written since,
// while writes continue, and is equal to the disk each time.
func TestAReplicaThatWasAway(t *testing.T) {
	const times = 9
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	w, folder := &writer{rnd: rand.New(rand.NewPCG(2, 1))}, t.TempDir()
	w.fill()
	images := []string{filepath.Join(folder, "a"), filepath.Join(folder, "b")}
	err := errors.Join(os.WriteFile(images[0], w.want[:], 0o600), os.WriteFile(images[1], nil, 0o600), os.Truncate(images[1], int64(len(w.want))))
	p := pair{writer: w, holds: time.Second}
	if err == nil {
		p.here, err = start(ctx, t, images[0])
	}
	if err == nil {
		p.away, err = start(ctx, t, images[1])
	}
	if err == nil {
		err = p.protect(ctx, 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer p.conn.Close()
	quick := 0
	for n := 2; n <= times; n++ {
		l, err := p.comesBack(ctx, t, n)
		if err != nil {
			t.Fatalf("generation %d: %v", n, err)
		}
		if l.Since > 0 {
			quick++
		}
	}
	if quick < times/2 {
		t.Errorf("%d of %d replicas got only what had changed", quick, times-1)
	}
	t.Logf("%d acknowledged writes", w.acknowledged)
}

// comesBack kills the replica while the disk is written to, and makes the next replica from its image.
func (p *pair) comesBack(ctx context.Context, t *testing.T, generation int) (protect.Link, error) {
	primary, image := mirror.NewPrimary(p.here), p.away.image
	port, err := freePort(ctx)
	l := protect.Link{Generation: generation, Address: "127.0.0.1", Ports: ft.Ports{NBD: port}, Disks: 1, HoldWrites: p.holds, Since: generation - 1}
	if err != nil {
		return l, err
	}
	left := 1 + p.rnd.IntN(300)
	err = p.write(p.conn, func() (bool, error) {
		if left--; left == 0 {
			p.away.kill()
		}
		return left > -100, nil // a hundred more, acknowledged without the replica
	})
	if err != nil {
		return l, err
	}
	if err := primary.DetachReplica(ctx, l.Earlier()); err != nil {
		return l, err
	}
	if p.away, err = start(ctx, t, image); err != nil {
		return l, err
	}
	if err := mirror.NewSecondary(p.away).Offer(ctx, mirror.Offering{Address: l.Address, Port: port}, []ft.DiskSpec{disk}); err != nil {
		return l, err
	}
	p.span = 256
	defer func() { p.span = 0 }()
	err = primary.Resync(ctx, &l, 64<<20, func() error {
		return p.write(p.conn, func() (bool, error) {
			_, ready, err := primary.ResyncProgress(ctx, l)
			return !ready, err
		})
	})
	if err != nil {
		return l, err
	}
	if err := primary.AttachReplica(ctx, l); err != nil {
		return l, err
	}
	if err := p.write(p.conn, func() (bool, error) { left++; return left < 100, nil }); err != nil {
		return l, err
	}
	if err := errors.Join(p.check(p.here.image), p.check(image)); err != nil {
		return l, fmt.Errorf("since %d: %w", l.Since, err)
	}
	return l, nil
}
