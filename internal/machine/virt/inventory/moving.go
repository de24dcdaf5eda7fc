package inventory

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/jobs"

	"github.com/digitalocean/go-libvirt"
)

// stateIfMoving returns the state of a guest that libvirt reports as paused. During a migration, both hosts report the same
// reason for the pause. On the destination, the guest is incoming. On the source, it is in the final pause and still counts as
// running. The guest's job shows which case applies. If that query fails, the client's own list of outgoing migrations decides.
func (c *Cache) stateIfMoving(ctx context.Context, s listedDomain) ft.GuestState {
	if libvirt.DomainState(s.state) != libvirt.DomainPaused {
		return ft.GuestPaused
	}
	switch libvirt.DomainPausedReason(s.reason) {
	case libvirt.DomainPausedPostcopy, libvirt.DomainPausedPostcopyFailed:
		return ft.GuestIncoming // The guest already runs on the other host.
	case libvirt.DomainPausedStartingUp:
		return ft.GuestIncoming // libvirt would answer a job query only after the start.
	case libvirt.DomainPausedMigration:
	default:
		return ft.GuestPaused
	}
	var j jobs.Stats
	err := c.daemon.WithTaskConn(ctx, func(k *daemon.Conn) (err error) {
		j, err = jobs.StatsOf(ctx, k, s.dom, 0)
		return err
	})
	switch {
	case jobs.IsNoStats(err):
		return ft.GuestIncoming
	case err == nil && j.Kind == libvirt.DomainJobNone:
		return ft.GuestPaused
	case err == nil && j.Operation() == libvirt.DomainJobOperationStrMigrationOut:
		return ft.GuestRunning
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outgoing[s.uuid()] > 0 {
		return ft.GuestRunning
	}
	return ft.GuestIncoming
}

// CountOutgoing adds n to the number of running migrations that this client has started for a guest.
func (c *Cache) CountOutgoing(uuid string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outgoing[uuid] += n
	if c.outgoing[uuid] == 0 {
		delete(c.outgoing, uuid)
	}
}
