//go:build lab

package mirror

import (
	"context"
	"math"
	"slices"
	"testing"

	"ftagent/internal/host/protect/colo"
	"ftagent/internal/machine/qmp"
)

// A real guest's disk moves onto a quorum and off it, as for COLO or when it leaves the mirror of a released version. Its owner resumes it
// after each command of that pause. A write that finds no image is not acknowledged, and QEMU repeats it later.
func TestAResumeWhileADiskChangesItsQuorum(t *testing.T) {
	t.Parallel()
	for _, d := range devicesWithDMA {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			p, ctx := newPair(t), t.Context()
			p.rhel = false // it is about the quorum
			p.bootGuest(d.args...)
			p.repeated = math.MaxInt64
			primary := colo.NewPrimary(resumer{p})
			for _, change := range []func() error{
				func() error { return primary.InsertQuorums(ctx, p.disks) },
				func() error { return primary.Primary.RemoveQuorums(ctx, p.disks) },
			} {
				p.must(p.q.Stop(ctx))
				p.must(change())
				p.must(p.q.Continue(ctx))
				p.guestWrites()
			}
			p.must(p.q.Stop(ctx))
			p.hasGuests(p.here.image)
			p.isPlain(libvirts)
			if !slices.ContainsFunc(p.here.events, func(e qmp.Event) bool { return e.Event == "BLOCK_IO_ERROR" }) {
				t.Error("no write has met a placeholder")
			}
		})
	}
}

// resumer is the monitor of a paused guest that runs after each command, until it has written or QEMU has paused it for an error.
type resumer struct{ *pair }

func (r resumer) QMP(ctx context.Context, command string, args, reply any) error {
	err := r.here.QMP(ctx, command, args, reply)
	before := r.stats().Stats.Writes
	r.must(r.q.Cont(ctx))
	r.until("the guest writes, or is paused", func() bool {
		run, err := r.q.QueryStatus(ctx)
		r.must(err)
		return !run.Running || r.stats().Stats.Writes > before
	})
	r.must(r.q.Stop(ctx))
	return err
}
