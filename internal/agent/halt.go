package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
	"ftagent/internal/lease"
	"ftagent/internal/wire"
)

// halt pauses a primary. It is called again and again while the primary must be paused, in case something has resumed
// it. It reports whether the primary is paused.
func (g *guard) halt(ctx context.Context, uuid, name string) bool {
	g.mu.Lock()
	w := g.primary(uuid)
	first := w.Expire()
	if w.release == nil {
		w.release = g.hv.Hold(uuid)
	}
	stop, idle, asleep := w.breakOff, w.idle, w.asleep
	g.mu.Unlock()
	if first {
		g.log.Warn().Str("guest", name).Msg("no leader with a majority answers, or a failover is running: the guest is paused, because it may be started elsewhere")
	}
	if stop != nil { // the order must release the guest first, otherwise it would resume it
		stop()
		end := time.NewTimer(leader.CarryEnds)
		defer end.Stop()
		select {
		case <-idle:
		case <-end.C:
		case <-ctx.Done():
		}
	}
	if asleep { // if it wakes up, the next look pauses it
		return true
	}
	quick, cancel := context.WithTimeout(ctx, 2*leader.GuardTimeout)
	defer cancel()
	err := g.hv.Halt(quick, uuid)
	if err != nil && ctx.Err() == nil {
		g.log.Error().Err(err).Str("guest", name).Msg("the guest could not be paused: trying again")
	} else if first {
		g.report()
	}
	return err == nil
}

// serve resumes a primary if it is halted, and otherwise leaves it running.
func (g *guard) serve(ctx context.Context, guest ft.Guest, q wire.LeaseRequest, record ft.ServeRecord) {
	g.mu.Lock()
	w := g.primary(guest.UUID)
	halted, leaves, asleep := w.Paused(), w.MustRelease(guest), w.asleep
	g.mu.Unlock()
	if halted {
		quick, cancel := context.WithTimeout(ctx, leader.GoOnTimeout)
		defer cancel()
		if leaves {
			if err := g.leaveBehind(quick, guest); err != nil {
				g.log.Error().Err(err).Str("guest", guest.Name).Msg("the guest may serve, but its copy could still be started: trying again")
				return
			}
		}
		if !asleep {
			if err := g.hv.GoOn(quick, guest.UUID); err != nil {
				g.log.Error().Err(err).Str("guest", guest.Name).Msg("the guest may serve, but could not be resumed: trying again")
				return
			}
		}
		g.log.Warn().Str("guest", guest.Name).Msg("the leader confirms that there was no failover: the guest continues")
	}
	g.mu.Lock()
	w.Grant(q, record)
	g.hv.Obsolete(guest.UUID, record.Generation)
	w.letGo()
	g.mu.Unlock()
	if halted {
		g.report()
	}
}

// leaveBehind records that a primary continues without its secondary. The copy of a mirrored guest could still be
// started, so the ledger must first say that it may not be. A guest that was just started from its copy has no copy
// itself, and the ledger waits until it runs.
func (g *guard) leaveBehind(ctx context.Context, guest ft.Guest) error {
	if guest.Pair.Mechanism == ft.MechanismMirror && guest.Pair.Replication.Peer.Host != "" {
		g.mu.Lock()
		q := g.primary(guest.UUID).Request(g.host, guest.UUID, *guest.Pair, lease.ActionRelease)
		g.mu.Unlock()
		a, err := g.ask(ctx, q)
		if !leader.Settled(err, new(bool)) {
			g.mu.Lock()
			g.primary(guest.UUID).Parts()
			g.mu.Unlock()
		}
		if err != nil {
			return fmt.Errorf("no answer from the leader: %w", err)
		}
		if a.May != ft.LeaseGranted {
			return fmt.Errorf("the leader says: %v", a.May)
		}
	}
	mark, m := *guest.Pair, *guest.Pair.Replication
	m.State, mark.Replication = ft.ProtectionUnprotected, &m
	if err := g.hv.SetPair(ctx, guest.UUID, &mark); err != nil {
		g.log.Error().Err(err).Str("guest", guest.Name).Msg("the metadata still say that the pair is protected")
	}
	return nil
}

// end destroys a primary that was replaced by a failover, according to the ledger, and marks it as a fenced secondary.
// It is removed when the next secondary is made here.
func (g *guard) end(ctx context.Context, guest ft.Guest) {
	quick, cancel := context.WithTimeout(ctx, 2*leader.GuardTimeout)
	defer cancel()
	if !g.hasRole(quick, guest) { // a switchover has made it the replica while the leader was asked
		return
	}
	if err := g.hv.End(quick, guest.UUID); err != nil {
		g.log.Error().Err(err).Str("guest", guest.Name).Msg("an old primary could not be stopped after a failover: trying again")
		return
	}
	mark, m := *guest.Pair, *guest.Pair.Replication
	mark.Role, m.State, m.Outdated, mark.Replication = ft.RoleSecondary, ft.ProtectionUnprotected, true, &m
	if err := g.hv.SetPair(quick, guest.UUID, &mark); err != nil {
		g.log.Error().Err(err).Str("guest", guest.Name).Msg("the metadata still say that it is the primary: trying again")
		return
	}
	g.log.Warn().Str("guest", guest.Name).Int("generation", m.Generation).Msg("the pair was failed over: its old primary is stopped")
	g.mu.Lock()
	g.primary(guest.UUID).letGo()
	delete(g.halves, guest.UUID)
	g.mu.Unlock()
	g.report()
}

// hasRole reports whether a guest still has the role with which it was listed. If libvirt does not tell, the next look does.
func (g *guard) hasRole(ctx context.Context, listed ft.Guest) bool {
	guests, _ := g.hv.Guests(ctx)
	return slices.ContainsFunc(guests, func(now ft.Guest) bool {
		return now.UUID == listed.UUID && now.Pair != nil && now.Pair.Role == listed.Pair.Role
	})
}

// endStray destroys a guest that somebody has started from its old disks while it serves on another host.
func (g *guard) endStray(ctx context.Context, guest ft.Guest) {
	quick, cancel := context.WithTimeout(ctx, leader.GuardTimeout)
	defer cancel()
	half := ft.LeaseHolder{Pair: guest.Pair.Name, UUID: guest.UUID, Host: g.host, Generation: guest.Pair.Replication.Generation}
	if a, err := g.ask(quick, wire.LeaseRequest{Half: half, Down: true}); err == nil && a.May == ft.LeaseRevoked {
		g.end(ctx, guest)
	}
}

// haltFor halts a primary for a drill. It returns an error if the primary is not paused.
func (g *guard) haltFor(ctx context.Context, guest ft.Guest) error {
	g.mu.Lock()
	g.primary(guest.UUID).Plan(true)
	g.mu.Unlock()
	g.halt(ctx, guest.UUID, guest.Name)
	// From now on it asks the leader, and waits for the end of the failover.
	g.mu.Lock()
	g.primary(guest.UUID).Plan(false)
	g.mu.Unlock()
	return g.hv.Halt(ctx, guest.UUID)
}

// hands notes that a guest may run until it has been handed to its copy. An earlier agent may have found it paused
// during the handover.
func (g *guard) hands(uuid string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.primary(uuid)
	w.Switchover()
	w.letGo()
}

// stands makes sure that a primary that was found paused is resumed only when the leader confirms it.
func (g *guard) stands(ctx context.Context, uuid string) {
	quick, cancel := context.WithTimeout(ctx, leader.GuardTimeout)
	defer cancel()
	guests, err := g.hv.Guests(quick)
	if err != nil {
		return
	}
	for _, guest := range guests {
		if h, known := g.hv.Health(uuid); guest.UUID == uuid && known && lease.Guarded(guest) && h.Shown(guest).State == ft.GuestPaused {
			g.halt(ctx, uuid, guest.Name)
		}
	}
}
