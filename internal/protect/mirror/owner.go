package mirror

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
)

// A guest that its owner has paused stays paused. Work that pauses a running guest resumes it. Work that finds a guest paused,
// such as a rollback, asks libvirt who has paused it.

// checkNotPaused refuses to switch a guest that its owner has paused: it would run on the other host.
func (t *job) checkNotPaused(ctx context.Context) error {
	if is, err := t.Session.Suspended(ctx); err != nil || !is {
		return err
	}
	return protect.Refuse(ft.RefusedBlocked, "%s is paused on %s, and would run after a switchover: resume it there first, with virsh resume", t.Metadata.Name, t.Host)
}

// resumeHere makes a guest the one that serves again after its memory was sent. QEMU gives it its disks back only when it is
// resumed. So a guest that its owner has paused meanwhile runs for a moment.
func (t *job) resumeHere(ctx context.Context) error {
	suspended, err := t.Session.Suspended(ctx)
	if err == nil {
		err = t.p.QEMU.Refill(ctx)
	}
	if err == nil {
		err = t.p.QEMU.Continue(ctx)
	}
	if err == nil && suspended {
		err = t.Session.Suspend(ctx)
	}
	return err
}
