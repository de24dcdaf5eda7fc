package webui

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// hardware is one answer of a guest's host about the guest's hardware.
type hardware struct {
	Found     *wire.GuestHardware // Found is nil if the host has not answered.
	Error     string              // Error is the reason why Found is nil.
	WriteRate string              // WriteRate is how fast the guest has written since the previous answer.
	at        time.Time
}

// Details describes the hardware as ftctl status GUEST does.
func (h hardware) Details() []summary.Detail { return summary.Hardware(h.Found) }

const (
	// hardwareLifetime is how long an answer is reused. A view with a running command is refreshed several times per second.
	hardwareLifetime = 1500 * time.Millisecond
	// ratePeriodMax is the longest time between two answers from which a current write rate is calculated.
	ratePeriodMax   = time.Minute
	hardwareTimeout = 3 * time.Second
)

// hardwareCache keeps the latest answer about each guest that was viewed recently. Hosts report only how much a guest has written
// in total, so its write rate comes from the difference between two answers. It is safe for concurrent use.
type hardwareCache struct {
	mu     sync.Mutex
	latest map[placedGuest]hardware
}

// placedGuest includes the host, because the counters of a guest start again when it moves.
type placedGuest struct {
	uuid string
	host ft.HostID
}

// of returns the hardware of a guest, and asks its host unless it has just answered.
func (c *hardwareCache) of(ctx context.Context, from Source, s *overview.Status, g *overview.GuestStatus) hardware {
	if h := s.HostsByName()[g.Host]; h == nil || h.State != ft.StateAlive || g.UUID == "" {
		return hardware{Error: "its host is not reporting it"}
	}
	key := placedGuest{g.UUID, g.Host}
	previous := c.recent(key)
	if time.Since(previous.at) < hardwareLifetime {
		return previous
	}
	ctx, cancel := context.WithTimeout(ctx, hardwareTimeout)
	defer cancel()
	askedAt := time.Now()
	found, err := from.GuestHardware(ctx, g.Host, g.UUID)
	if err != nil {
		return c.store(key, hardware{Error: err.Error(), at: time.Now()})
	}
	current := hardware{Found: &found, at: askedAt} // The host reads the counter first, and may then wait for the guest's addresses.
	current.WriteRate = writeRate(previous, current)
	return c.store(key, current)
}

// forget discards all answers.
func (c *hardwareCache) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.latest)
}

// recent discards the answers that are too old for a write rate, and returns the one for a guest or the zero value.
func (c *hardwareCache) recent(key placedGuest) hardware {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.latest, func(_ placedGuest, h hardware) bool { return time.Since(h.at) > ratePeriodMax })
	return c.latest[key]
}

func (c *hardwareCache) store(key placedGuest, h hardware) hardware {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest == nil {
		c.latest = map[placedGuest]hardware{}
	}
	c.latest[key] = h
	return h
}

// writeRate formats the throughput of a guest's writes between two answers. previous may be the zero value.
func writeRate(previous, current hardware) string {
	const measuring = "measuring…"
	after := current.Found.WrittenBytes
	if after == nil {
		return "not known"
	}
	if previous.Found == nil || previous.Found.WrittenBytes == nil {
		return measuring
	}
	before := previous.Found.WrittenBytes
	if *after < *before { // The guest has a new process.
		return measuring
	}
	kibPerS := float64(*after-*before) / 1024 / current.at.Sub(previous.at).Seconds()
	if kibPerS < 1024 {
		return fmt.Sprintf("%.0f KiB/s", kibPerS)
	}
	return fmt.Sprintf("%.1f MiB/s", kibPerS/1024)
}
