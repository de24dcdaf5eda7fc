package daemon

import (
	"context"
	"slices"

	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// This file manages task connections. A task connection to libvirt serves one operation at a time, which may have to wait for a
// guest's QEMU or for storage. If it times out, only that operation fails, and the main connection is not affected.

// idleMax is how many task connections are kept for reuse.
const idleMax = 4

// WithTaskConn calls work with exclusive use of a task connection, so that a slow call cannot block the main connection or
// other tasks. It reuses an idle connection if there is one. It fails immediately if the main connection is known to be down.
func (d *Daemon) WithTaskConn(ctx context.Context, work func(*Conn) error) error {
	main, err := d.MainConn(ctx)
	if err != nil {
		return err
	}
	k := d.takeIdle()
	if k == nil {
		if k, err = d.Open(ctx, driver.ForTask); err != nil {
			return err
		}
	}
	defer d.releaseTaskConn(k, main)
	return work(k)
}

// Query is like WithTaskConn, for work that changes nothing. It repeats the work once on a new connection if the first one may
// have lost one of libvirt's modular daemons (see mayBeLostDaemon).
func (d *Daemon) Query(ctx context.Context, work func(*Conn) error) error {
	return d.WithTaskConnRetry(ctx, func() bool { return true }, work)
}

// WithTaskConnRetry is like query, but repeats the work only if isHarmless reports that the first attempt has changed nothing.
func (d *Daemon) WithTaskConnRetry(ctx context.Context, isHarmless func() bool, work func(*Conn) error) error {
	var mayHaveLostDaemon bool
	err := d.WithTaskConn(ctx, func(k *Conn) error {
		err := work(k)
		mayHaveLostDaemon = k.mayHaveLostDaemon.Load()
		return err
	})
	if !mayHaveLostDaemon || !isHarmless() {
		return err
	}
	return d.WithTaskConn(ctx, work)
}

// mayBeLostDaemon reports whether an error is one that follows a restart of virtstoraged, virtsecretd or virtnetworkd. virtqemud connects
// to these daemons once for each client, and never reconnects (remoteOpenConn), so only a new client can reach them again.
func mayBeLostDaemon(code libvirt.ErrorNumber) bool {
	return code == libvirt.ErrInternalError || code == libvirt.ErrRPC || code == libvirt.ErrSystemError
}

// takeIdle returns an idle task connection, or nil. Connections are reused because libvirt and polkit need much longer to admit
// a new client than to answer most calls.
func (d *Daemon) takeIdle() *Conn {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.idle = slices.DeleteFunc(d.idle, (*Conn).IsClosed)
	if len(d.idle) == 0 {
		return nil
	}
	k := d.idle[len(d.idle)-1]
	d.idle = d.idle[:len(d.idle)-1]
	return k
}

// releaseTaskConn keeps a task connection for reuse. It closes the connection instead if it may have lost one of libvirt's
// modular daemons, still has a pending call, belongs to an earlier main connection, or is not needed.
func (d *Daemon) releaseTaskConn(k, main *Conn) {
	if k.mayHaveLostDaemon.Load() {
		k.Close()
		d.closeIdle() // The idle connections have lost the same daemon.
		return
	}
	d.mu.Lock()
	keep := d.main == main && len(d.idle) < idleMax && k.isReusable()
	if keep {
		d.idle = append(d.idle, k)
	}
	d.mu.Unlock()
	if !keep {
		k.Close()
	}
}

// isReusable reports whether the connection is open and has no pending call.
func (k *Conn) isReusable() bool { return k.pendingCalls.Load() == 0 && !k.IsClosed() }

func (d *Daemon) closeIdle() {
	d.mu.Lock()
	idle := d.idle
	d.idle = nil
	d.mu.Unlock()
	for _, k := range idle {
		k.Close()
	}
}
