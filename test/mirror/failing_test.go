//go:build lab

package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/protect/mirror"
)

// A replica is killed, or its disk is full, at each stage of a resync. No write of the guest fails, and the resync does. A
// replica whose disk has room again is in sync after the next one: nothing that was lost has left the bitmap.
func TestAReplicaFailsDuringAResync(t *testing.T) {
	signal.Ignore(syscall.SIGXFSZ) // the QEMU processes started below inherit this
	stages := []struct {
		name   string
		resync func(*failing, context.Context) error
	}{
		{"first sync", (*failing).firstSync},
		{"first sync that is ready", (*failing).readySync},
		{"comparison", (*failing).comparison},
		{"round", (*failing).round},
		{"last round", (*failing).lastRound},
		{"variables", (*failing).variables},
	}
	for _, stage := range stages {
		for _, fault := range []string{"killed", "full"} {
			t.Run(stage.name+"/"+fault, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				f := outdated(ctx, t, fault == "killed")
				err := stage.resync(f, ctx)
				if !f.failed || err == nil || ctx.Err() != nil {
					t.Fatalf("the replica has failed: %v; the resync has ended with %v", f.failed, err)
				}
				t.Log(err)
				f.writes(200) // before anybody has cleaned up
				if err := f.primary.DetachReplica(ctx, f.link); err != nil {
					t.Fatal(err)
				}
				f.writes(200)
				if err := f.check(f.here.image); err != nil {
					t.Error(err)
				}
				if err := errors.Join(f.again(ctx), f.check(f.away.image)); err != nil {
					t.Errorf("the next resync: %v", err)
				}
			})
		}
	}
}

// failing is a pair whose replica is outdated, and fails during its resync.
type failing struct {
	pair
	t       *testing.T
	primary *mirror.Primary
	link    protect.Link
	kill    bool // else its disk is full
	failed  bool
}

// variablesNode is libvirt's name for the variables of a guest's firmware.
const variablesNode = "libvirt-pflash1-format"

func outdated(ctx context.Context, t *testing.T, kill bool) *failing {
	t.Helper()
	f, folder := &failing{pair: pair{writer: &writer{rnd: rand.New(rand.NewPCG(4, 1))}, holds: time.Second}, t: t, kill: kill}, t.TempDir()
	f.fill()
	images := []string{filepath.Join(folder, "a"), filepath.Join(folder, "b")}
	err := errors.Join(os.WriteFile(images[0], f.want[:], 0o600), os.WriteFile(images[1], f.want[:], 0o600))
	if err == nil {
		f.here, err = startWithVariables(ctx, t, images[0])
	}
	if err == nil {
		f.away, err = startWithVariables(ctx, t, images[1])
	}
	if err == nil {
		err = f.protect(ctx, 1)
	}
	f.primary = mirror.NewPrimary(f.here)
	f.link = protect.Link{Generation: 2, Since: 1, Address: "127.0.0.1", Ports: ft.Ports{NBD: f.port}, Disks: 1, HoldWrites: f.holds}
	if err == nil {
		err = f.primary.DetachReplica(ctx, f.link.Earlier())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.conn.Close() })
	return f
}

func startWithVariables(ctx context.Context, t *testing.T, image string) (*qemu, error) {
	if err := os.WriteFile(image+"-vars", make([]byte, 1<<20), 0o600); err != nil {
		return nil, err
	}
	return start(ctx, t, image, "-blockdev", "driver=raw,node-name="+variablesNode+",file.driver=file,file.filename="+image+"-vars",
		"-device", "virtio-blk-pci,id=vars,share-rw=on,drive="+variablesNode, "-device", "virtio-blk-pci")
}

func (f *failing) fail() {
	if f.failed = true; f.kill {
		f.away.kill()
	} else if err := f.room(0); err != nil {
		f.t.Fatal(err)
	}
}

// room sets up to which offset the replica can write.
func (f *failing) room(bytes uint64) error {
	return unix.Prlimit(f.away.process.Process.Pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: bytes, Max: unix.RLIM_INFINITY}, nil)
}

// writes ends the test if one of the guest's writes fails.
func (f *failing) writes(n int) {
	f.t.Helper()
	if err := f.write(f.conn, func() (bool, error) { n--; return n > 0, nil }); err != nil {
		f.t.Fatalf("the guest: %v", err)
	}
}

// sent waits for the jobs of a link while the guest writes.
func (f *failing) sent(ctx context.Context, l protect.Link) error {
	for {
		f.writes(1)
		if _, ready, err := f.primary.ResyncProgress(ctx, l); ready || err != nil {
			return err
		}
	}
}

// firstSync is also how a disk is copied that was attached later.
func (f *failing) firstSync(ctx context.Context) error {
	f.link.Since = 0
	if err := f.primary.StartResync(ctx, f.link, 16<<20); err != nil {
		return err
	}
	f.fail()
	f.writes(200)
	return f.sent(ctx, f.link)
}

func (f *failing) readySync(ctx context.Context) error {
	f.link.Since = 0
	if err := errors.Join(f.primary.StartResync(ctx, f.link, 0), f.sent(ctx, f.link)); err != nil {
		return err
	}
	f.fail()
	f.writes(200)
	return f.primary.AttachReplica(ctx, f.link)
}

func (f *failing) comparison(ctx context.Context) error {
	f.writes(500)
	f.conn.Close()
	port, err := freePort(ctx)
	if err = errors.Join(err, f.here.QMP(ctx, "nbd-server-stop", nil, nil)); err != nil { // QEMU has only one
		return err
	}
	here := mirror.Exports{Address: f.link.Address}
	_, err = f.primary.Compare(ctx, &f.link, mirror.Comparison{
		Here: here, Port: port, Part: 8 << 20,
		There: func(ctx context.Context, _ int, offset, length int64) ([]byte, error) {
			return here.Sums(ctx, f.port, "parent0", offset, length)
		},
		Tell: func(p ft.Progress) (err error) {
			if p.DoneBytes == 0 || f.failed {
				return nil
			}
			if err := f.here.export(ctx, "colo-disk0"); err != nil {
				return err
			}
			if f.conn, err = connectTo(ctx, "tcp", net.JoinHostPort(here.Address, strconv.Itoa(port)), "load"); err == nil {
				f.fail()
				f.writes(200)
				f.conn.Close()
			}
			return err
		},
	})
	if err := f.here.serve(ctx, "colo-disk0"); err != nil {
		f.t.Fatal(err)
	}
	conn, err2 := connect(ctx, f.here.socket(), "load")
	if f.conn = conn; err2 != nil {
		f.t.Fatal(err2)
	}
	if err != nil {
		return err
	}
	return f.primary.Resync(ctx, &f.link, 0, func() error { return f.sent(ctx, f.link) })
}

func (f *failing) round(ctx context.Context) error {
	f.writes(500)
	return f.primary.Resync(ctx, &f.link, 4<<20, func() error {
		f.fail()
		f.writes(200)
		return f.sent(ctx, f.link)
	})
}

// lastRound ends while its job may still run, as when it takes too long: the guest continues then.
func (f *failing) lastRound(ctx context.Context) error {
	f.span = 256
	f.writes(100)
	if err := f.primary.Resync(ctx, &f.link, 0, func() error { return errors.New("a round was needed") }); err != nil {
		return err
	}
	f.fail()
	return mirror.NewPrimary(impatient{f.here}).AttachReplica(ctx, f.link)
}

// impatient is a monitor that does not say how far jobs are.
type impatient struct{ *qemu }

func (m impatient) QMP(ctx context.Context, command string, args, reply any) error {
	if command == "query-jobs" {
		return errors.New("no answer in time")
	}
	return m.qemu.QMP(ctx, command, args, reply)
}

func (f *failing) variables(ctx context.Context) error {
	if err := f.primary.KeepVariables(ctx, f.link); err != nil {
		return err
	}
	f.fail()
	// QEMU prints the result where nobody reads it, but counts only writes that have succeeded.
	err := f.here.QMP(ctx, "human-monitor-command", map[string]any{"command-line": `qemu-io -d /machine/peripheral/vars/virtio-backend "aio_write -P 7 4096 4096"`}, nil)
	for done := false; err == nil && !done; {
		var all []struct {
			QDev  string
			Stats struct {
				Done   int `json:"wr_operations"`
				Failed int `json:"failed_wr_operations"`
			}
		}
		err = f.here.QMP(ctx, "query-blockstats", nil, &all)
		for _, b := range all {
			if done = done || b.Stats.Done > 0; b.Stats.Failed > 0 {
				err = fmt.Errorf("a write to %s has failed", b.QDev)
			}
		}
	}
	if err != nil {
		f.t.Fatal(err)
	}
	for ctx.Err() == nil {
		if err := f.primary.VariablesKept(ctx, f.link); err != nil {
			return err
		}
	}
	return nil
}

// again sends the replica what has changed since it was last in sync.
func (f *failing) again(ctx context.Context) (err error) {
	if !f.kill {
		err = f.room(unix.RLIM_INFINITY)
	} else if f.away, err = startWithVariables(ctx, f.t, f.away.image); err == nil {
		err = mirror.NewSecondary(f.away).Offer(ctx, mirror.Offering{Address: f.link.Address, Port: f.port}, []ft.DiskSpec{disk})
	}
	l := f.link
	l.Generation, l.Since, f.span = 3, max(l.Since, 1), 256
	if err == nil {
		err = f.primary.Resync(ctx, &l, 0, func() error { return f.sent(ctx, l) })
	}
	if err == nil && l.Since == 0 {
		err = errors.New("the whole disk was copied")
	}
	if err != nil {
		return err
	}
	return f.primary.AttachReplica(ctx, l)
}
