package mirror

import (
	"context"
	"fmt"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
)

// A guest's snapshots and backup checkpoints are its owner's. They are in the images and in the libvirt of the host where they
// were made. After a switchover or a failover those images are the replica: QEMU writes to them as the guest would, so the snapshots
// stay intact, and the bitmaps of the checkpoints record what the guest writes elsewhere.

// checkIdle refuses a switchover that would break a job of the guest's owner.
func (t *job) checkIdle(ctx context.Context) error {
	name, err := protect.OwnersJob(ctx, t.Hypervisor, t.p.Primary, t.Order.GuestUUID())
	if name == "" {
		return err
	}
	return ft.BusyWith(t.Metadata.Name, name)
}

// stopOurServer stops the NBD server that a switchover has started. QEMU has only one, and that of a pull backup is left alone.
func (p *Primary) stopOurServer(ctx context.Context) error {
	id, err := p.ForeignJob(ctx)
	if err == nil && id != "" {
		var exports []protect.Args
		if err = p.QEMU.Monitor.QMP(ctx, "query-block-exports", nil, &exports); len(exports) > 0 {
			return nil
		}
	}
	if err != nil {
		return fmt.Errorf("look for a backup: %w", err)
	}
	return p.QEMU.May(ctx, "nbd-server-stop", nil)
}
