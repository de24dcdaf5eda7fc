package protect

import (
	"context"
	"errors"

	"ftagent/internal/machine/qmp"
)

// Monitor is the monitor of one QEMU, through libvirt. libvirt carries out `cont` itself (virDomainResume), so the guest also gets its
// interfaces and its disk locks.
type Monitor = qmp.Monitor

// QEMU adds to the typed commands the sequences that all drivers need.
type QEMU struct{ qmp.Client }

// On returns the QEMU behind a monitor.
func On(m Monitor) QEMU { return QEMU{qmp.On(m)} }

// State is what QEMU reports about itself.
type State struct {
	Run     string // query-status: running, paused, inmigrate, ...
	Running bool
	Migrate string // query-migrate: empty, setup, active, completed, failed, ...
	Error   string // of the last outgoing migration
}

// Ask queries QEMU's state. This takes two queries and a few milliseconds.
func Ask(ctx context.Context, m Monitor) (State, error) {
	c := qmp.On(m)
	run, err := c.QueryStatus(ctx)
	if err != nil {
		return State{}, err
	}
	migration, err := c.QueryMigrate(ctx)
	if err != nil {
		return State{}, err
	}
	return State{Run: run.State, Running: run.Running, Migrate: migration.Status, Error: migration.Error}, nil
}

// ErrSendsMemory is the error of work that cannot be done while a guest SendsMemory.
var ErrSendsMemory = errors.New("the guest's memory is being saved")

// SendsMemory reports whether the guest's nodes are inactive, or may become so at any moment, as in virsh save. libvirt lets monitor
// commands pass meanwhile, and QEMU aborts if one of them writes to an inactive node.
func (s State) SendsMemory() bool { return qmp.Sending(s.Migrate) || s.Run == qmp.RunPostMigrate }

// Resume resumes a guest, but never on a placeholder. One that its owner has paused only gets its disks back.
func (q QEMU) Resume(ctx context.Context) error {
	if err := q.Refill(ctx); err != nil {
		return err
	}
	suspended, err := q.suspended(ctx)
	switch {
	case err != nil:
		return err
	case suspended:
		return q.back(ctx)
	}
	return q.Continue(ctx)
}

// suspended reports whether the guest's owner has paused it. Only libvirt knows that: QEMU alone has no owner.
func (q QEMU) suspended(ctx context.Context) (bool, error) {
	s, ok := q.Monitor.(interface {
		Suspended(ctx context.Context) (bool, error)
	})
	if !ok {
		return false, nil
	}
	return s.Suspended(ctx)
}

// Continue makes a paused guest continue, but never with a disk on a placeholder of an I/O thread.
func (q QEMU) Continue(ctx context.Context) error {
	if has, err := q.HasThreads(ctx); err != nil {
		return err
	} else if has {
		if err := q.back(ctx); err != nil {
			return err
		}
	}
	return q.Cont(ctx)
}

// Cont resumes a guest whose disks are where they belong. It tries twice.
func (q QEMU) Cont(ctx context.Context) error {
	err := q.Client.Cont(ctx)
	if qmp.Refused(err) { // not every caller can go back
		err = q.Client.Cont(ctx)
	}
	return err
}
