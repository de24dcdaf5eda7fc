package protect

import (
	"context"
	"fmt"
	"strings"

	"ftagent/internal/ft"
)

// Sending reports whether an outgoing migration with this status is still in progress.
func Sending(status string) bool {
	switch status {
	case "setup", "active", "pre-switchover", "device", "wait-unplug":
		return true
	}
	return false
}

// SendMemory starts to copy memory with these parameters and this bandwidth; 0: no limit.
func (p *Primary) SendMemory(ctx context.Context, l Link, bandwidth int64, parameters Args) error {
	if parameters["max-bandwidth"] = bandwidth; bandwidth <= 0 {
		parameters["max-bandwidth"] = int64(1 << 40)
	}
	if err := p.QEMU.Do(ctx, "migrate-set-parameters", parameters); err != nil {
		return err
	}
	return p.QEMU.Do(ctx, "migrate", Args{"uri": IncomingAt(l.Address, l.Ports)})
}

// StopMemory cancels a copy of memory.
func (p *Primary) StopMemory(ctx context.Context) error {
	if err := p.QEMU.May(ctx, "migrate_cancel", nil); err != nil {
		return err
	}
	return Until(ctx, "end of the copy of memory", func(ctx context.Context) (bool, error) {
		m, err := p.Migration(ctx)
		return !Sending(m.Status) && m.Status != "cancelling", err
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

func (p *Primary) Migration(ctx context.Context) (m migration, err error) {
	err = p.QEMU.Monitor.QMP(ctx, "query-migrate", nil, &m)
	return m, err
}

// IncomingAt returns the URI on which a secondary waits for memory.
func IncomingAt(address string, p ft.Ports) string {
	return fmt.Sprintf("tcp:%s:%d", bracketed(address), p.Migrate)
}

func bracketed(address string) string {
	if strings.Contains(address, ":") {
		return "[" + address + "]"
	}
	return address
}
