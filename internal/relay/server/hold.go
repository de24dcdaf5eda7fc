package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"ftagent/internal/relay"
)

// This file implements relay.Holder. An archive (a backup server) decides when writes are held, and the cluster does not trust
// it. The relay therefore limits both the length of one hold and the share of all holds in a guest's time.

const (
	// holdCostFactor limits holds to a fifth of the time, because each uses up five times its length in credit.
	holdCostFactor = 5
	// holdCreditMax is how much credit a guest can save. Credit grows as time passes.
	holdCreditMax = 15 * time.Second
)

// hold is a period in which the relay does not acknowledge a guest's writes.
type hold struct {
	id      string
	beganAt time.Time
	expiry  *time.Timer
	answers []func() // each acknowledges a write that the replicas have confirmed; oldest first
}

// Hold implements relay.Holder. The heartbeat shows the replica's host that no request from this relay is stuck halfway, which
// would block the replica's QEMU at the start of a capture.
func (s *Server) Hold(ctx context.Context, uuid string, generation int, id string) error {
	g := s.guest(uuid)
	if g == nil {
		return relay.ErrNoGuest
	}
	if err := g.awaitHeartbeat(ctx, generation); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	r, _ := g.replica(generation)
	isMissing := func(disk string) bool { return !r.IsRequiredFor(disk) }
	switch {
	case slices.ContainsFunc(slices.Collect(maps.Keys(g.Disks)), isMissing):
		return errors.New("the replica is not in sync")
	case g.hold != nil:
		return errors.New("its writes are already held for another backup")
	case time.Now().Before(g.holdCreditSince):
		return errors.New("its writes were held too often in the last seconds")
	}
	g.hold = &hold{id: id, beganAt: time.Now()}
	g.hold.expiry = time.AfterFunc(relay.HoldMax, func() {
		if _, err := g.endHold(id); err == nil {
			g.log.Warn().Msg("a hold for a restore point was not released in time")
		}
	})
	return nil
}

// EndHold implements relay.Holder.
func (s *Server) EndHold(_ context.Context, uuid, id string) (time.Duration, error) {
	g := s.guest(uuid)
	if g == nil {
		return 0, relay.ErrNoGuest
	}
	return g.endHold(id)
}

// endHold acknowledges the writes that have waited for the hold with the given ID, and returns the length of the hold.
func (g *guest) endHold(id string) (time.Duration, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.hold
	if h == nil || h.id != id {
		return 0, fmt.Errorf("the hold of its writes has ended early, at the limit of %v or with the relay", relay.HoldMax)
	}
	g.hold = nil
	h.expiry.Stop()
	for _, answer := range h.answers {
		answer()
	}
	length := time.Since(h.beganAt)
	credit := min(time.Since(g.holdCreditSince), holdCreditMax) - holdCostFactor*length
	g.holdCreditSince = time.Now().Add(-credit)
	return length, nil
}
