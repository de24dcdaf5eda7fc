package protect

import (
	"context"

	"ftagent/internal/ft"
)

// A guest that its owner has paused stays paused. Work that pauses a running guest resumes it. Work that finds a guest paused,
// such as a rollback, asks libvirt who has paused it.

// suspended reports whether the guest's owner has paused it. Only libvirt knows that: QEMU alone has no owner.
func (q qemu) suspended(ctx context.Context) (bool, error) {
	s, ok := q.m.(interface {
		Suspended(ctx context.Context) (bool, error)
	})
	if !ok {
		return false, nil
	}
	return s.Suspended(ctx)
}

// unlessSuspended refuses to switch a guest that its owner has paused: it would run on the other host.
func (t *orderRun) unlessSuspended(ctx context.Context) error {
	if is, err := t.s.Suspended(ctx); err != nil || !is {
		return err
	}
	return refuse(ft.RefusedBlocked, "%s is paused on %s, and would run after a switchover: resume it there first, with virsh resume", t.mark.Name, t.Engine.o.Host)
}

// takeBack makes a guest the one that serves again after its memory was sent. QEMU gives it its disks back only when it is
// resumed. So a guest that its owner has paused meanwhile runs for a moment.
func (t *orderRun) takeBack(ctx context.Context) error {
	suspended, err := t.s.Suspended(ctx)
	if err == nil {
		err = t.p.q.refill(ctx)
	}
	if err == nil {
		err = t.p.q.resume(ctx)
	}
	if err == nil && suspended {
		err = t.s.Suspend(ctx)
	}
	return err
}
