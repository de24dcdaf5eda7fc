//go:build lab

package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
	"ftagent/internal/qmp"
)

// The serving QEMU is killed 200 times under load. Each time, the replica has every acknowledged write; it serves next,
// with a new replica of its own.
func TestKills(t *testing.T) {
	const kills, atOnce = 200, 8
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var all sync.WaitGroup
	for n := range atOnce {
		w, folder := &writer{rnd: rand.New(rand.NewPCG(1, uint64(n)))}, t.TempDir()
		all.Go(func() {
			if err := w.killed(ctx, t, folder, kills/atOnce); err != nil {
				t.Error(err)
			}
			t.Logf("%d acknowledged writes", w.acknowledged)
		})
	}
	all.Wait()
}

// killed kills the QEMU that serves the disk the given number of times.
func (w *writer) killed(ctx context.Context, t *testing.T, folder string, times int) error {
	w.fill()
	images := []string{filepath.Join(folder, "a"), filepath.Join(folder, "b")}
	if err := os.WriteFile(images[0], w.want[:], 0o600); err != nil {
		return err
	}
	here, err := start(ctx, t, images[0])
	if err != nil {
		return err
	}
	for n := 1; n <= times; n++ {
		if err := errors.Join(os.WriteFile(images[n%2], nil, 0o600), os.Truncate(images[n%2], int64(len(w.want)))); err != nil {
			return err
		}
		away, err := start(ctx, t, images[n%2])
		if err != nil {
			return err
		}
		p := pair{writer: w, here: here, away: away}
		if err = p.protect(ctx, n); err == nil {
			err = p.lose(ctx)
		}
		if err != nil {
			return fmt.Errorf("kill %d: %w", n, err)
		}
		here = away
	}
	return nil
}

// pair is a disk that one QEMU serves, and its replica in another QEMU.
type pair struct {
	*writer
	here, away *qemu
	conn       net.Conn
	holds      time.Duration // how long writes wait for the replica; 0: 20 s, more than a test needs
	port       int           // of the replica
}

// protect has the product's code make the replica while the disk is written to, and checks that both images are equal.
func (p *pair) protect(ctx context.Context, generation int) error {
	port, err := freePort(ctx)
	if err != nil {
		return err
	}
	disks := []ft.DiskSpec{disk}
	link := protect.Link{Generation: generation, Address: "127.0.0.1", Ports: ft.Ports{NBD: port}, Disks: len(disks), HoldWrites: cmp.Or(p.holds, 20*time.Second)}
	if err := mirror.NewSecondary(p.away).Offer(ctx, mirror.Offering{Address: link.Address, Port: port}, disks); err != nil {
		return err
	}
	p.port = port
	primary := mirror.NewPrimary(p.here)
	if err := primary.InsertQuorums(ctx, disks); err != nil {
		return err
	}
	if err := p.here.serve(ctx, "colo-disk0"); err != nil {
		return err
	}
	if p.conn, err = connect(ctx, p.here.socket(), "load"); err != nil {
		return err
	}
	if err := primary.StartResync(ctx, link, 64<<20); err != nil { // so slow that an incomplete replica would be noticed
		return err
	}
	err = p.write(p.conn, func() (bool, error) {
		_, ready, err := primary.ResyncProgress(ctx, link)
		return !ready, err
	})
	if err != nil {
		return err
	}
	if err := primary.AttachReplica(ctx, link); err != nil { // nothing writes now, as if the guest were paused
		return err
	}
	return errors.Join(p.check(p.here.image), p.check(p.away.image))
}

// lose kills the serving QEMU while it writes, and checks the replica.
func (p *pair) lose(ctx context.Context) error {
	defer p.conn.Close()
	left := 1 + p.rnd.IntN(500)
	err := p.write(p.conn, func() (bool, error) {
		if left--; left == 0 {
			p.here.kill()
		}
		return true, nil
	})
	if left > 0 {
		return fmt.Errorf("the load ended before: %w", err)
	}
	if err := qmp.On(p.away).NBDServerStop(ctx); err != nil {
		return err
	}
	return p.check(p.away.image)
}
