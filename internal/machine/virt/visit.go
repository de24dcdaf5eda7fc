package virt

import (
	"context"
	"slices"

	"github.com/digitalocean/go-libvirt"
)

// idleMax is how many connections are kept for later visits.
const idleMax = 4

// visit does work on a connection that nobody else uses meanwhile. It fails immediately if the main connection is known to
// be down.
func (c *Client) visit(ctx context.Context, work func(*conn) error) error {
	main, err := c.conn(ctx)
	if err != nil {
		return err
	}
	k := c.takeIdle()
	if k == nil {
		if k, err = c.open(ctx, forVisit); err != nil {
			return err
		}
	}
	defer c.leaveIdle(k, main)
	return work(k)
}

// query is visit for work that changes nothing. The work is repeated once on a new connection if the first one may have been stale.
func (c *Client) query(ctx context.Context, work func(*conn) error) error {
	return c.visitRepeating(ctx, func() bool { return true }, work)
}

// visitRepeating is like query, but repeats the work only if isHarmless reports that the first attempt has changed nothing.
func (c *Client) visitRepeating(ctx context.Context, isHarmless func() bool, work func(*conn) error) error {
	var suspect bool
	err := c.visit(ctx, func(k *conn) error {
		err := work(k)
		suspect = k.suspect.Load()
		return err
	})
	if !suspect || !isHarmless() {
		return err
	}
	return c.visit(ctx, work)
}

// mayBeLostDaemon reports whether an error is one that follows a restart of virtstoraged, virtsecretd or virtnetworkd. virtqemud connects
// to these daemons once for each client, and never reconnects (remoteOpenConn), so only a new client can reach them again.
func mayBeLostDaemon(code libvirt.ErrorNumber) bool {
	return code == libvirt.ErrInternalError || code == libvirt.ErrRPC || code == libvirt.ErrSystemError
}

// takeIdle returns a connection that an earlier visit has left, or nil. libvirt and polkit need much longer to admit a new
// client than to answer most questions.
func (c *Client) takeIdle() *conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = slices.DeleteFunc(c.idle, (*conn).over)
	if len(c.idle) == 0 {
		return nil
	}
	k := c.idle[len(c.idle)-1]
	c.idle = c.idle[:len(c.idle)-1]
	return k
}

// leaveIdle keeps a visit's connection, unless it waits for an answer or belongs to an earlier daemon.
func (c *Client) leaveIdle(k, main *conn) {
	if k.suspect.Load() {
		k.fail(errEnded)
		c.closeIdle() // these connections have lost the same daemon
		return
	}
	c.mu.Lock()
	keep := c.main == main && len(c.idle) < idleMax && k.calls.Load() == 0 && !k.over()
	if keep {
		c.idle = append(c.idle, k)
	}
	c.mu.Unlock()
	if !keep {
		k.fail(errEnded)
	}
}

func (c *Client) closeIdle() {
	c.mu.Lock()
	idle := c.idle
	c.idle = nil
	c.mu.Unlock()
	for _, k := range idle {
		k.fail(errEnded)
	}
}
