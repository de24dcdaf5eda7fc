//go:build lab

package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
)

// A disk gets an overlay while it is mirrored. While the mirroring is suspended the overlay is committed, as at the end of
// a backup, and the disk is written to all the time. Afterwards the replica gets only what has changed, and is equal.
func TestACommitWhileTheMirroringIsSuspended(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	w, folder := &writer{rnd: rand.New(rand.NewPCG(3, 1)), span: 1024}, t.TempDir()
	w.fill()
	images := []string{filepath.Join(folder, "a"), filepath.Join(folder, "b")}
	err := errors.Join(os.WriteFile(images[0], w.want[:], 0o600), os.WriteFile(images[1], nil, 0o600), os.Truncate(images[1], int64(len(w.want))))
	p := pair{writer: w}
	if err == nil {
		p.here, err = start(ctx, t, images[0])
	}
	if err == nil {
		p.away, err = start(ctx, t, images[1])
	}
	if err == nil {
		err = p.protect(ctx, 1)
	}
	for n := 2; err == nil && n <= 6; n++ {
		if err = p.backsUp(ctx, t, n); err != nil {
			err = fmt.Errorf("generation %d: %w", n, err)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d acknowledged writes", w.acknowledged)
}

// some writes some blocks.
func (p *pair) some(n int) error {
	return p.write(p.conn, func() (bool, error) { n--; return n > 0, nil })
}

// writesTo makes the load write to another node. Nothing is in flight.
func (p *pair) writesTo(ctx context.Context, node string) error {
	err := errors.Join(p.conn.Close(), p.here.QMP(ctx, "nbd-server-stop", nil, nil))
	if err == nil {
		err = p.here.serve(ctx, node)
	}
	if err == nil {
		p.conn, err = connect(ctx, p.here.socket(), "load")
	}
	return err
}

// backsUp does what a backup tool and the product do together.
func (p *pair) backsUp(ctx context.Context, t *testing.T, generation int) error {
	primary, disks, image := mirror.NewPrimary(p.here), []ft.DiskSpec{disk}, p.away.image
	port, err := freePort(ctx)
	if err != nil {
		return err
	}
	l := protect.Link{Generation: generation, Address: "127.0.0.1", Ports: ft.Ports{NBD: port}, Disks: 1, HoldWrites: 20 * time.Second, Since: generation - 1}
	old := l.Earlier()
	for n, step := range []func() error{
		func() error { return p.snapshot(ctx, filepath.Join(t.TempDir(), "overlay")) },
		func() error { return p.some(300) },

		func() error { return primary.DetachReplica(ctx, old) },
		func() error { return primary.TrackBelow(ctx, disks, old) },
		func() error { return primary.RemoveQuorums(ctx, disks) },
		func() error { return p.writesTo(ctx, "libvirt-2-format") },
		func() error { return p.some(300) },
		func() error { return p.commit(ctx) },
		func() error { return p.some(300) },

		func() error { p.away.kill(); p.away, err = start(ctx, t, image); return err },
		func() error {
			return mirror.NewSecondary(p.away).Offer(ctx, mirror.Offering{Address: l.Address, Port: port}, disks)
		},
		func() error { return p.here.QMP(ctx, "nbd-server-stop", nil, nil) },
		func() error { return primary.InsertQuorums(ctx, disks) },
		func() error { return primary.TrackAbove(ctx, disks, old) },
		func() error { return p.here.serve(ctx, "colo-disk0") },
		func() error { p.conn, err = connect(ctx, p.here.socket(), "load"); return err },
		func() error {
			return primary.Resync(ctx, &l, 64<<20, func() error {
				return p.write(p.conn, func() (bool, error) {
					_, ready, err := primary.ResyncProgress(ctx, l)
					return !ready, err
				})
			})
		},
		func() error { return primary.AttachReplica(ctx, l) },
		func() error { return p.some(100) },
		func() error { return p.check(p.here.image) },
		func() error { return p.check(image) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("step %d: %w", n, err)
		}
	}
	if l.Since == 0 {
		return errors.New("all of the disk was copied")
	}
	return nil
}

// snapshot puts an overlay on the disk.
func (p *pair) snapshot(ctx context.Context, overlay string) error {
	if out, err := exec.CommandContext(ctx, "qemu-img", "create", "-q", "-f", "qcow2", overlay, strconv.Itoa(len(p.want))).CombinedOutput(); err != nil {
		return fmt.Errorf("qemu-img: %w: %s", err, out)
	}
	err := p.here.QMP(ctx, "blockdev-add", map[string]any{"driver": "file", "node-name": "libvirt-2-storage", "filename": overlay}, nil)
	if err == nil {
		err = p.here.QMP(ctx, "blockdev-add", map[string]any{"driver": "qcow2", "node-name": "libvirt-2-format", "file": "libvirt-2-storage", "backing": nil}, nil)
	}
	if err == nil {
		err = p.here.QMP(ctx, "blockdev-snapshot", map[string]any{"node": "libvirt-1-format", "overlay": "libvirt-2-format"}, nil)
	}
	return err
}

// commit writes the overlay back into the disk, while the disk is written to.
func (p *pair) commit(ctx context.Context) error {
	err := p.here.QMP(ctx, "block-commit", map[string]any{
		"job-id": "commit", "device": "libvirt-2-format", "base-node": "libvirt-1-format", "auto-dismiss": false,
	}, nil)
	for _, next := range []struct{ status, command string }{{"ready", "job-complete"}, {"concluded", "job-dismiss"}} {
		if err == nil {
			err = p.write(p.conn, func() (bool, error) { is, err := p.job(ctx, "commit"); return is != next.status, err })
		}
		if err == nil {
			err = p.here.QMP(ctx, next.command, map[string]any{"id": "commit"}, nil)
		}
	}
	for _, node := range []string{"libvirt-2-format", "libvirt-2-storage"} {
		if err == nil {
			err = p.here.QMP(ctx, "blockdev-del", map[string]any{"node-name": node}, nil)
		}
	}
	return err
}

// job returns the status of a job.
func (p *pair) job(ctx context.Context, id string) (status string, err error) {
	var all []struct{ ID, Status, Error string }
	err = p.here.QMP(ctx, "query-jobs", nil, &all)
	for _, j := range all {
		if j.ID == id {
			status = j.Status
			if j.Error != "" {
				err = errors.New(j.Error)
			}
		}
	}
	return status, err
}
