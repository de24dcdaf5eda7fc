package virtsim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// COLO simulates a host's COLO pairs with a simple model. A secondary is in lock-step with its primary as long as both
// run and their hosts reach each other. The steps of a move in QEMU take as long as copying the memory.
type COLO struct{ h *Host }

// Free sets the function that is asked before a primary leaves the secondary with which it is in lock-step.
func (c COLO) Free(f func(ctx context.Context, uuid string, mark ft.PairMark) error) {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	c.h.free = f
}

// COLO returns the host's COLO pairs.
func (h *Host) COLO() any { return COLO{h} }

// coloHalf is the model's data for a half, in addition to its mark.
type coloHalf struct {
	mode string // none, primary, secondary
	// changed is since when the protection is the last one that Health has returned.
	changed time.Time
	said    ft.Protection
}

// Pair starts a COLO pair with generation 1: its primary on this host and its secondary on another, in lock-step. A
// guest that is marked as mirrored only differs in its mark.
func (h *Host) Pair(g ft.Guest, at *Host) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	g.State = ft.GuestRunning
	kind := ft.MechanismCOLO
	if g.Pair != nil {
		kind = g.Pair.Mechanism
	}
	for _, half := range []struct {
		on, peer *Host
		role     ft.Role
	}{{h, at, ft.RolePrimary}, {at, h, ft.RoleSecondary}} {
		mark := ft.PairMark{Name: g.Name, Role: half.role, Mechanism: kind}
		mark.Replication = &ft.Replication{Generation: 1, State: ft.ProtectionProtected, Peer: ft.Peer{Host: half.peer.name}}
		own := g
		own.Pair = &mark
		half.on.guests[g.UUID] = &guest{Guest: own, colo: coloHalf{mode: half.role.String(), changed: time.Now()}}
		half.on.changed()
	}
}

// Crash removes everything that runs on the host, like a power failure.
func (h *Host) Crash() {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	clear(h.guests)
	for _, o := range h.c.hosts { // the other halves notice it
		o.changed()
	}
}

// Unlink cuts the host off from the QEMU processes on all other hosts, or reconnects it. Pairs across the cut lose
// lock-step.
func (h *Host) Unlink(on bool) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.unlinked = on
}

// Serving returns the hosts on which a COLO guest serves. There must never be two. A primary that has lost its
// lock-step secondary does not serve: its output is held back until it leaves the secondary. The output of a mirrored
// guest is never held back.
func (c *Cluster) Serving(uuid string) []ft.HostID {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []ft.HostID
	for n, h := range c.hosts {
		g := h.guests[uuid]
		if g != nil && g.State == ft.GuestRunning && g.Pair != nil && g.Pair.Role == ft.RolePrimary && (g.colo.mode != "primary" || g.Pair.Mechanism == ft.MechanismMirror || h.partner(g) != nil) {
			out = append(out, n)
		}
	}
	slices.Sort(out)
	return out
}

// partner returns the other half of a pair in lock-step; nil if it is lost. The cluster's lock is held.
func (h *Host) partner(g *guest) *guest {
	for _, o := range h.c.hosts {
		p := o.guests[g.UUID]
		if o == h || p == nil || o.unlinked || h.unlinked || p.Pair == nil || p.Pair.Replication == nil || p.Pair.Replication.Generation != g.Pair.Replication.Generation {
			continue
		}
		if g.colo.mode == "primary" && p.colo.mode == "secondary" || g.colo.mode == "secondary" && p.colo.mode == "primary" && p.State == ft.GuestRunning {
			return p
		}
	}
	return nil
}

// Run lets primaries that have lost their secondaries continue alone, until ctx ends.
func (c COLO) Run(ctx context.Context) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		for uuid, mark := range c.lost() {
			if c.leave(ctx, uuid, mark) != nil {
				continue // it stays paused until it is allowed to
			}
			mark.Replication.State = ft.ProtectionUnprotected
			_ = c.set(uuid, func(g *guest) { g.Pair, g.colo.mode = &mark, "none" }) // an error means that it has gone meanwhile
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// lost returns the primaries without a partner in lock-step, with copies of their marks.
func (c COLO) lost() map[string]ft.PairMark {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	out := map[string]ft.PairMark{}
	for uuid, g := range c.h.guests {
		if g.Pair != nil && g.colo.mode == "primary" && g.State == ft.GuestRunning && c.h.partner(g) == nil && !c.h.unlinked {
			mark, m := *g.Pair, *g.Pair.Replication
			mark.Replication = &m
			out[uuid] = mark
		}
	}
	return out
}

// leave asks whether a primary may leave its secondary.
func (c COLO) leave(ctx context.Context, uuid string, mark ft.PairMark) error {
	c.h.c.mu.Lock()
	free := c.h.free
	c.h.c.mu.Unlock()
	if free == nil {
		return nil
	}
	return free(ctx, uuid, mark)
}

// Hold does nothing: the model has no colo.Watch that would have to leave the guest alone.
func (c COLO) Hold(string) func() { return func() {} }

// told returns a guest as libvirt would: a paused half of a COLO pair looks like one that makes a checkpoint.
func (g *guest) told() ft.Guest {
	out := g.Guest
	if out.State == ft.GuestPaused && out.Pair != nil && out.Pair.Replication != nil {
		out.State = ft.GuestRunning
	}
	return out
}

// Hung returns the halves of this host whose QEMU does not answer: there are none.
func (c COLO) Hung() ([]string, error) { return []string{}, nil }

// Obsolete does nothing: its primaries never keep a secondary that they may leave.
func (c COLO) Obsolete(string, int) {}

// Anew does nothing, for the same reason.
func (c COLO) Anew(string) {}

// Health returns the state of a half.
func (c COLO) Health(uuid string) (ft.ReplicationHealth, bool) {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	g := c.h.guests[uuid]
	if g == nil || g.Pair == nil || g.Pair.Replication == nil || !g.State.Active() {
		return ft.ReplicationHealth{}, false
	}
	if g.colo.mode == "" {
		g.colo.mode = "none"
	}
	out := ft.ReplicationHealth{Mode: g.colo.mode, Stands: g.colo.mode == "none" && g.State == ft.GuestPaused}
	switch lost := g.colo.mode != "none" && c.h.partner(g) == nil; {
	case lost:
		out.Protection, out.Reason = ft.ProtectionDegraded, "no checkpoint is made"
	case g.colo.mode != "none":
		out.Protection, out.Checkpoint = ft.ProtectionProtected, time.Second
	case g.Pair.Role == ft.RoleSecondary:
		out.Protection, out.Reason = ft.ProtectionSeeding, "waits for its primary"
	default:
		out.Protection, out.Reason = ft.ProtectionUnprotected, "it runs alone"
	}
	if out.Protection != g.colo.said {
		g.colo.said, g.colo.changed = out.Protection, time.Now()
	}
	out.For = time.Since(g.colo.changed)
	return out, true
}

// Build is never called: in this model the primary's host makes the secondary.
func (c COLO) Build(context.Context, wire.CreateSecondary) (wire.Endpoint, error) {
	return wire.Endpoint{}, errors.New("a simulated secondary is made by its primary")
}

// half returns a secondary with that generation or an earlier one. The lock is held.
func (c COLO) half(r wire.SecondaryRef) *guest {
	g := c.h.guests[r.UUID]
	if g == nil || g.Pair == nil || g.Pair.Replication == nil || g.Pair.Role != ft.RoleSecondary || g.Pair.Replication.Generation > r.Generation {
		return nil
	}
	return g
}

// Drop removes a secondary.
func (c COLO) Drop(_ context.Context, r wire.SecondaryRef) error {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	if c.half(r) != nil {
		delete(c.h.guests, r.UUID)
		c.h.changed()
	}
	return nil
}

// Fence makes sure that a secondary is never promoted.
func (c COLO) Fence(_ context.Context, r wire.SecondaryRef) error {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	if g := c.half(r); g != nil {
		mark, m := *g.Pair, *g.Pair.Replication
		m.Outdated, mark.Replication = true, &m
		g.Pair = &mark
	}
	return nil
}

// Promote makes a secondary the serving guest.
func (c COLO) Promote(_ context.Context, r wire.SecondaryRef) error {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	if g := c.h.guests[r.UUID]; g != nil && g.Pair != nil && g.Pair.Role == ft.RolePrimary && g.Pair.Replication != nil && g.Pair.Replication.Generation == r.Generation {
		if g.State == ft.GuestShutOff {
			return c.h.startPromoted(g)
		}
		return nil
	}
	g := c.half(r)
	switch {
	case g == nil:
		return &ft.Refusal{Code: ft.RefusedNotHere, Detail: "no such secondary"}
	case r.Outdated == g.Pair.Replication.Generation && g.Pair.WasComplete():
	case g.Pair.Replication.Outdated || g.Pair.Replication.Generation != r.Generation:
		return &ft.Refusal{Code: ft.RefusedFenced, Detail: "it is fenced"}
	case g.colo.mode != "secondary":
		return &ft.Refusal{Code: ft.RefusedNotSecondary, Detail: "it was never in COLO"}
	}
	mark, m := *g.Pair, *g.Pair.Replication
	m.State, m.Peer, m.Generation, m.Outdated = ft.ProtectionUnprotected, ft.Peer{}, r.Generation, false
	mark.Role, mark.Replication = ft.RolePrimary, &m
	g.Pair, g.State, g.colo.mode = &mark, ft.GuestShutOff, "none"
	return c.h.startPromoted(g)
}

// FailStarts makes the hypervisor fail to start promoted guests with this error; nil: they start again.
func (h *Host) FailStarts(err error) {
	h.c.mu.Lock()
	defer h.c.mu.Unlock()
	h.startError = err
}

func (h *Host) startPromoted(g *guest) error {
	if h.startError == nil {
		g.State = ft.GuestRunning
	}
	h.changed()
	return h.startError
}

// Halt takes a guest out of COLO and pauses it.
func (c COLO) Halt(_ context.Context, uuid string) error {
	return c.set(uuid, func(g *guest) { g.State, g.colo.mode = ft.GuestPaused, "none" })
}

// GoOn resumes a guest.
func (c COLO) GoOn(_ context.Context, uuid string) error {
	return c.set(uuid, func(g *guest) { g.State = ft.GuestRunning })
}

// End destroys a guest. Its definition stays.
func (c COLO) End(_ context.Context, uuid string) error {
	return c.set(uuid, func(g *guest) { g.State, g.colo.mode = ft.GuestShutOff, "none" })
}

func (c COLO) set(uuid string, change func(*guest)) error {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	g := c.h.guests[uuid]
	if g == nil {
		return fmt.Errorf("%s on %s: %w", uuid, c.h.name, ErrNoGuest)
	}
	change(g)
	c.h.changed()
	return nil
}

// Vhost makes a guest use vhost, until it has another QEMU process.
func (c COLO) Vhost(uuid string) error {
	return c.set(uuid, func(g *guest) { g.vhost = true })
}

// Read returns what a guest's definition means for COLO. In memory every disk is supported.
func (c COLO) Read(_ context.Context, uuid string, kind ft.Mechanism) (ft.GuestSpec, error) {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	g := c.h.guests[uuid]
	if g == nil {
		return ft.GuestSpec{}, fmt.Errorf("%s on %s: %w", uuid, c.h.name, ErrNoGuest)
	}
	if why := ft.COLOFlaw(c.h.needs[uuid].Versions.QEMU); why != "" && kind != ft.MechanismMirror {
		return ft.GuestSpec{}, &ft.Refusal{Code: ft.RefusedVersion, Detail: why}
	}
	read := ft.GuestSpec{UUID: uuid, Name: g.Name}
	if g.vhost {
		read.Restart, read.Why = true, "its packets go by vhost"
	}
	return read, nil
}

// Carry carries out an order on the primary's host.
func (c COLO) Carry(ctx context.Context, o ft.Order, _ bool, tell func(ft.OrderStatus), stopped func() *ft.Refusal) error {
	uuid := o.GuestUUID()
	if o.Move.To == "" {
		if err := c.leaveOld(ctx, uuid); err != nil {
			return err
		}
		return c.unpair(uuid, o.Move.From)
	}
	next, err := c.begin(uuid, o)
	if err != nil {
		return err
	}
	tell(ft.OrderStatus{Stage: ft.StageMirroring, Detail: "the disk is copied"})
	takes := time.Duration(float64(o.Pair.GuestMiB()) / float64(c.h.c.speed) * float64(time.Second))
	tick := time.NewTicker(max(time.Millisecond, takes/copySteps))
	defer tick.Stop()
	for range copySteps {
		select {
		case <-ctx.Done():
			c.abandon(uuid, o, next)
			return ctx.Err()
		case <-tick.C:
		}
		if why := stopped(); why != nil {
			c.abandon(uuid, o, next)
			return why
		}
	}
	err = c.leaveOld(ctx, uuid)
	if err == nil {
		err = c.handOver(uuid, o, next)
	}
	if err != nil {
		c.abandon(uuid, o, next)
		return err
	}
	tell(ft.OrderStatus{Unprotected: takes / copySteps})
	return nil
}

// leaveOld asks whether a primary in lock-step may leave its secondary.
func (c COLO) leaveOld(ctx context.Context, uuid string) error {
	c.h.c.mu.Lock()
	g := c.h.guests[uuid]
	in := g != nil && g.colo.mode == "primary"
	var mark ft.PairMark
	if in {
		mark = *g.Pair
	}
	c.h.c.mu.Unlock()
	if !in {
		return nil
	}
	return c.leave(ctx, uuid, mark)
}

// begin makes the secondary, which then waits.
func (c COLO) begin(uuid string, o ft.Order) (generation int, err error) {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	g, dest := c.h.guests[uuid], c.h.c.hosts[o.Move.To]
	switch {
	case g == nil || g.Pair == nil || g.Pair.Replication == nil || g.State != ft.GuestRunning:
		return 0, &ft.Refusal{Code: ft.RefusedNotHere, Detail: "its primary does not run here"}
	case dest == nil || dest.frozen || dest.unlinked || c.h.unlinked:
		return 0, &ft.Refusal{Code: ft.RefusedUnreachable, Detail: string(o.Move.To) + " does not answer"}
	case g.vhost && !o.Restart:
		return 0, &ft.Refusal{Code: ft.RefusedRestart, Detail: "its packets go by vhost"}
	}
	g.vhost = false
	generation = g.Pair.Replication.Generation + 1
	mark := *g.Pair
	m := *g.Pair.Replication
	mark.Role = ft.RoleSecondary
	m.Generation, m.State, m.Peer, mark.Replication = generation, ft.ProtectionSeeding, ft.Peer{Host: c.h.name}, &m
	waiting := g.Guest
	waiting.Pair, waiting.State = &mark, ft.GuestIncoming
	dest.guests[uuid] = &guest{Guest: waiting, colo: coloHalf{mode: "none"}}
	dest.changed()
	return generation, nil
}

func (c COLO) abandon(uuid string, o ft.Order, generation int) {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	dest := c.h.c.hosts[o.Move.To]
	if g := dest.guests[uuid]; g != nil && g.Pair.Replication.Generation == generation && g.Pair.Role == ft.RoleSecondary {
		delete(dest.guests, uuid)
	}
}

// handOver puts the primary in lock-step with its new secondary, and removes the old one.
func (c COLO) handOver(uuid string, o ft.Order, generation int) error {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	g, dest := c.h.guests[uuid], c.h.c.hosts[o.Move.To]
	if g == nil || g.State != ft.GuestRunning || dest.guests[uuid] == nil || dest.unlinked || c.h.unlinked {
		return &ft.Refusal{Code: ft.RefusedMigration, Detail: "a half is lost"}
	}
	s := dest.guests[uuid]
	s.State, s.colo.mode = ft.GuestRunning, "secondary"
	mark, m := *g.Pair, *g.Pair.Replication
	m.Generation, m.State, m.Peer, mark.Replication = generation, ft.ProtectionProtected, ft.Peer{Host: dest.name}, &m
	g.Pair, g.colo.mode = &mark, "primary"
	if old := c.h.c.hosts[o.Move.From]; old != nil {
		delete(old.guests, uuid)
		old.changed()
		c.h.c.moves = append(c.h.c.moves, fmt.Sprintf("%s %s -> %s", g.Name, old.name, dest.name))
	}
	c.h.changed()
	dest.changed()
	return nil
}

func (c COLO) unpair(uuid string, at ft.HostID) error {
	c.h.c.mu.Lock()
	defer c.h.c.mu.Unlock()
	if old := c.h.c.hosts[at]; old != nil && old != c.h {
		delete(old.guests, uuid)
		old.changed()
	}
	if g := c.h.guests[uuid]; g != nil {
		g.Pair, g.colo.mode = nil, "none"
	}
	c.h.changed()
	return nil
}
