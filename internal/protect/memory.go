package protect

import (
	"context"
	"fmt"
	"time"

	"ftagent/internal/ft"
)

// Seed starts to copy memory to the secondary and to enter COLO (seeding). bandwidth is in bytes per second; 0: no
// limit.
func (p *Primary) Seed(ctx context.Context, l Link, checkpoint time.Duration, bandwidth int64) error {
	if err := p.q.enable(ctx); err != nil {
		return err
	}
	return p.sendMemory(ctx, l, bandwidth, args{"x-checkpoint-delay": checkpoint.Milliseconds(), "downtime-limit": restWithin(0).Milliseconds()})
}

// restWithin returns how long it may take to send the last of a guest's memory, while the guest is paused. QEMU sends
// what the guest has changed in one pass after another until the rest is small enough. A guest that changes too much
// for that is paused for longer, because it is unprotected meanwhile.
func restWithin(pass uint64) time.Duration {
	if pass <= 3 {
		return 30 * time.Millisecond
	}
	return 300 * time.Millisecond << min(pass-4, 8)
}

// AllowRest changes the limit of a copy of memory that has begun.
func (p *Primary) AllowRest(ctx context.Context, d time.Duration) error {
	return p.q.may(ctx, "migrate-set-parameters", args{"downtime-limit": d.Milliseconds()})
}

// sendMemory starts to copy memory with these parameters and this bandwidth; 0: no limit.
func (p *Primary) sendMemory(ctx context.Context, l Link, bandwidth int64, parameters args) error {
	if parameters["max-bandwidth"] = bandwidth; bandwidth <= 0 {
		parameters["max-bandwidth"] = int64(1 << 40)
	}
	if err := p.q.do(ctx, "migrate-set-parameters", parameters); err != nil {
		return err
	}
	return p.q.do(ctx, "migrate", args{"uri": incomingAt(l.Address, l.Ports)})
}

// stopMemory cancels a copy of memory.
func (p *Primary) stopMemory(ctx context.Context) error {
	if err := p.q.may(ctx, "migrate_cancel", nil); err != nil {
		return err
	}
	return until(ctx, "end of the copy of memory", func(ctx context.Context) (bool, error) {
		m, err := p.migration(ctx)
		return !sending(m.Status) && m.Status != "cancelling", err
	})
}

// migration is QEMU's status of a copy of memory.
type migration struct {
	Status string `json:"status"`
	Error  string `json:"error-desc"`
	RAM    struct {
		Total       uint64 `json:"total"`
		Remaining   uint64 `json:"remaining"`
		Transferred uint64 `json:"transferred"`
		Passes      uint64 `json:"dirty-sync-count"`
	} `json:"ram"`
}

func (p *Primary) migration(ctx context.Context) (m migration, err error) {
	err = p.q.m.QMP(ctx, "query-migrate", nil, &m)
	return m, err
}

// Seeding is how far a copy of memory to a secondary is.
type Seeding struct {
	ft.Progress
	InCOLO bool // it is complete, and COLO has begun
}

// Seeded returns how far the copy of memory is. An error means that it failed and the primary runs alone.
func (p *Primary) Seeded(ctx context.Context) (c Seeding, err error) {
	m, err := p.migration(ctx)
	if err != nil {
		return c, err
	}
	c.TotalBytes, c.RemainingBytes, c.DoneBytes, c.Iteration = m.RAM.Total, m.RAM.Remaining, m.RAM.Transferred, m.RAM.Passes
	switch m.Status {
	case "failed", "cancelled", "completed":
		return Seeding{}, fmt.Errorf("the copy of memory has %s: %s", m.Status, m.Error)
	case "colo":
		s, err := Ask(ctx, p.q.m)
		c.InCOLO = s.Mode == "primary"
		return c, err
	}
	return c, nil
}
