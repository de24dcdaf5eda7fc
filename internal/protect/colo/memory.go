package colo

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/protect"
	"ftagent/internal/qmp"
)

// Seed starts to copy memory to the secondary and to enter COLO (seeding). bandwidth is in bytes per second; 0: no
// limit.
func (p *Primary) Seed(ctx context.Context, l protect.Link, checkpoint time.Duration, bandwidth int64) error {
	if err := enableCOLO(ctx, qmp.On(p.QEMU.Monitor)); err != nil {
		return err
	}
	return p.SendMemory(ctx, l, bandwidth, protect.Args{"x-checkpoint-delay": checkpoint.Milliseconds(), "downtime-limit": downtimeLimit(0).Milliseconds()})
}

// downtimeLimit returns how long it may take to send the last of a guest's memory, while the guest is paused. QEMU sends
// what the guest has changed in one pass after another until the rest is small enough. A guest that changes too much
// for that is paused for longer, because it is unprotected meanwhile.
func downtimeLimit(pass uint64) time.Duration {
	if pass <= 3 {
		return 30 * time.Millisecond
	}
	return 300 * time.Millisecond << min(pass-4, 8)
}

// Seeding is how far a copy of memory to a secondary is.
type Seeding struct {
	ft.Progress
	InCOLO bool // it is complete, and COLO has begun
}

// Seeded returns how far the copy of memory is. An error means that it failed and the primary runs alone.
func (p *Primary) Seeded(ctx context.Context) (c Seeding, err error) {
	m, err := qmp.On(p.QEMU.Monitor).QueryMigrate(ctx)
	if err != nil {
		return c, err
	}
	c.TotalBytes, c.RemainingBytes, c.DoneBytes, c.Iteration = m.RAM.Total, m.RAM.Remaining, m.RAM.Transferred, m.RAM.Passes
	switch m.Status {
	case qmp.MigrationFailed, qmp.MigrationCancelled, qmp.MigrationCompleted:
		return Seeding{}, fmt.Errorf("the copy of memory has %s: %s", m.Status, m.Error)
	case qmp.MigrationCOLO:
		s, err := protect.Ask(ctx, p.QEMU.Monitor)
		c.InCOLO = s.Mode == qmp.COLOPrimary
		return c, err
	}
	return c, nil
}
