package lease

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/gate"
	"ftagent/internal/host/worker"
)

// autostart starts the primaries that are due after a boot, one after the other, when the leader says that it is their turn.
func (k *Keeper) autostart(ctx context.Context, all worker.Listing, startable map[string]bool, deadline time.Time) {
	k.NoteRunning(all.Guests)
	if err := k.o.Boot.observe(all.Guests, all.Withheld); err != nil {
		k.o.Log.Warn().Err(err).Msg("it could not be stored which guests were started since this host booted: they may be started again")
	}
	for _, g := range all.Guests {
		if !startable[g.UUID] || !k.o.Boot.due(g) || k.shutsDown() {
			continue
		}
		if k.o.Workers.Has(g.UUID, worker.Unprotect) { // that work starts the guest, as an ordinary one
			continue
		}
		if notYet := k.notYet(g); notYet != "" {
			k.o.Log.Debug().Str("guest", g.Name).Str("why", notYet).Msg("this host has booted, and the guest waits for its turn")
			continue
		}
		delete(startable, g.UUID)
		if !k.beginAutostart(ctx, g).Await(ctx, deadline) {
			return // the next check goes on with the others
		}
	}
}

// beginAutostart starts a mirrored guest paused if the ledger has it on this host. Any other guest gets no process before it has a
// lease. That includes a guest with shared disks, which even a paused process must not open beside a failover.
func (k *Keeper) beginAutostart(ctx context.Context, g ft.Guest) *task {
	atHome := false
	if latched(g) && Needed(g) && len(g.Pair.Replication.Shared) == 0 {
		k.with(g.UUID, func(p *primary) { atHome = p.told.RivalsChecked && k.o.Gate.IsHome(g.UUID, p.told) })
	}
	if atHome {
		return k.startPaused(ctx, g, afterBoot)
	}
	return k.startTask(ctx, g.UUID, func(ctx context.Context) outcome { k.start(ctx, g); return kept })
}

// notYet returns why the leader has just said that it is not a guest's turn, or "". It is not asked about one that never had a secondary.
func (k *Keeper) notYet(g ft.Guest) (why string) {
	if Needed(g) {
		k.with(g.UUID, func(p *primary) { why = p.told.NotYet })
	}
	return why
}

func (k *Keeper) shutsDown() bool { return k.o.ShutsDown != nil && k.o.ShutsDown() }

// NoteRunning has the primaries that run while this host shuts down start again with it.
func (k *Keeper) NoteRunning(guests []ft.Guest) {
	if err := k.o.Boot.noteRunning(guests, k.shutsDown()); err != nil {
		k.o.Log.Warn().Err(err).Msg("it could not be stored which guests ran when this host shut down: only those with autostart start again")
	}
}

// start starts a primary without its secondary. It does not if a secondary in lock-step can take over: that has the
// guest's memory from when the host was lost. A replica has only the disks, which are here too.
func (k *Keeper) start(ctx context.Context, g ft.Guest) {
	r := g.Pair.Replication
	log := k.o.Log.With().Str("guest", g.Name).Logger()
	if lockStep(g) && k.secondaryReady(ctx, r.Peer.Host, g.UUID) {
		log.Warn().Str("secondary", string(r.Peer.Host)).Msg("this host has booted, but the guest is not started, because its replica can take over: see ftctl failover")
		return
	}
	if err := k.o.Gate.CheckImages(g); err != nil {
		log.Warn().Err(err).Msg("this host has booted, but the guest is not started")
		return
	}
	permit, err := k.leaseToStart(ctx, g)
	if err != nil {
		log.Warn().Err(err).Msg("this host has booted: the guest is started as soon as the leader allows it")
		return
	}
	err = k.o.Host.Write(ctx, g, ft.Reboot{})
	if err == nil {
		err = k.o.Gate.Start(ctx, k.o.Host, g, permit)
	}
	if err != nil {
		log.Error().Err(err).Msg("the guest could not be started after the host's boot: trying again")
		return
	}
	log.Info().Msg("the guest was started after the host's boot")
	k.o.Report()
}

// secondaryReady reports whether a secondary on another host is in lock-step, and can take over.
func (k *Keeper) secondaryReady(ctx context.Context, at ft.HostID, uuid string) bool {
	if at == "" {
		return false
	}
	g, err := k.o.Peer(ctx, at, uuid)
	return err == nil && g.Pair != nil && ft.StateOf(ft.Ruling{}, *g.Pair, g.Observed(at, time.Time{})) == ft.ReplicaInSync
}

// leaseToStart has the leader confirm that a stopped primary does not run elsewhere, and outdate its secondaries. A guest
// that has never had a secondary does not wait for a leader, but obeys one.
func (k *Keeper) leaseToStart(ctx context.Context, g ft.Guest) (gate.Permit, error) {
	meta, err := g.Pair.Apply(ft.Reboot{})
	if err != nil {
		return gate.Permit{}, err
	}
	q := k.request(g.UUID, meta, ActionRelease)
	q.Down = true
	a, err := k.ask(ctx, q)
	switch answered := err == nil; {
	case !answered && meta.Replication.Generation == 0:
		return gate.OnlyCopy(), nil
	case !answered:
		return gate.Permit{}, err
	case a.May != ft.LeaseGranted:
		return gate.Permit{}, errors.New("it serves on another host, or will soon")
	}
	// Otherwise the guest would depend on the leader once more, when it runs.
	k.with(g.UUID, func(p *primary) { p.outdated = max(p.outdated, q.Half.Generation) })
	return gate.Leased(a), nil
}
