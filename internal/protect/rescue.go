package protect

import (
	"context"
	"errors"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
)

// holds reports whether an order or the guard has a half.
func (w *Watch) holds(uuid string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.held[uuid] > 0
}

// renewWithin limits the restart of a copy's process. The guest's writes wait longer than that. If they have waited
// before, there is less time.
const renewWithin = 8 * time.Second

// renew looks after a copy that the guest is not connected to any more, before the guest has to continue without it.
func (w *Watch) renew(ctx context.Context, uuid string, v *Health, log zerolog.Logger) {
	if w.o.Renew == nil || w.holds(uuid) || !v.Parted(clock.Now(ctx)) {
		return
	}
	limit := renewWithin
	if late := w.late(v); late > 0 {
		limit = min(limit, late-v.waited(clock.Now(ctx)))
	}
	soon, cancel := clock.WithTimeout(ctx, limit)
	defer cancel()
	err := w.o.Renew(soon, uuid)
	w.refused(uuid, err)
	if err != nil {
		log.Warn().Err(err).Msg("the guest's copy is not there, and does not come back")
		// Without a verdict it is asked again: the process may have been just ending.
		_, v.renewed = errors.AsType[*ft.Refusal](err)
		return
	}
	v.Renewed(clock.Now(ctx))
}

// refused notes that the host of a guest's copy has fenced the copy.
func (w *Watch) refused(uuid string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if no, h := new(ft.Refusal), w.halves[uuid]; h != nil && errors.As(err, &no) && no.Code == ft.RefusedFenced {
		h.fenced, h.fencedOf = no.Detail, h.mark.Replication.Generation
	}
}

// vouched reports whether the secondary's host vouches for it. That does not count if the secondary is useless: see
// Health.Over.
func (w *Watch) vouched(ctx context.Context, uuid string, v *Health) bool {
	if v.Over() {
		return false
	}
	w.mu.Lock()
	var peer ft.HostID
	if h := w.halves[uuid]; h != nil {
		peer = h.mark.Replication.Peer.Host
	}
	w.mu.Unlock()
	ctx, cancel := clock.WithTimeout(ctx, vouchWithin)
	defer cancel()
	return w.o.Vouches(ctx, peer, uuid)
}

// lost records why a primary must leave its secondary, for an order that works on it. held reports whether there is
// such an order, or the half is gone.
func (w *Watch) lost(uuid, why string) (held bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.halves[uuid]
	if h == nil {
		return true
	}
	h.lost = why
	return w.held[uuid] > 0
}

// same reads a half's metadata again, and reports whether its secondary is still the same: an order that has just ended
// may have given it another one.
func (w *Watch) same(ctx context.Context, uuid string) (mark ft.PairMark, is bool, err error) {
	ctx, cancel := clock.WithTimeout(ctx, askWithin)
	defer cancel()
	g, err := w.o.Hypervisor.Guest(ctx, uuid)
	if err != nil || g.Pair == nil || g.Pair.Replication == nil {
		return ft.PairMark{}, false, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.halves[uuid]
	if h == nil {
		return *g.Pair, false, nil
	}
	was := h.mark.Replication.Generation
	h.mark, h.old, h.lacks = *g.Pair, outdated(g), lacking(g)
	return h.mark, was == h.mark.Replication.Generation, nil
}

// pause pauses a mirrored guest when its copy lacks a write, until nobody can start the copy any more.
func (w *Watch) pause(ctx context.Context, uuid string, s Session, v *Health, log zerolog.Logger) {
	if v.paused || !v.qemu.Running || w.holds(uuid) {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, askWithin)
	defer cancel()
	v.paused = true // also if the answer is lost
	if err := (qemu{s}).do(ctx, "stop", nil); err != nil {
		log.Warn().Err(err).Msg("the copy lacks a write, and the guest could not be paused")
	}
}

// resume makes a guest continue that pause has paused.
func (w *Watch) resume(ctx context.Context, s Session, v *Health, log zerolog.Logger) {
	if !v.paused {
		return
	}
	ctx, cancel := clock.WithTimeout(ctx, cleanupWithin)
	defer cancel()
	if err := (qemu{s}).goOn(ctx); err != nil {
		log.Error().Err(err).Msg("the guest could not be resumed: tried again")
		return
	}
	v.paused = false
}

// rescue makes a primary run alone if its secondary is lost. If the leader does not confirm that, it does nothing,
// because the secondary may have been promoted.
func (w *Watch) rescue(ctx context.Context, uuid string, s Session, v *Health, why string, log zerolog.Logger) {
	mark, same, err := w.same(ctx, uuid)
	switch {
	case err != nil: // libvirt restarts: what is wrong with the secondary stays wrong
		log.Debug().Err(err).Str("why", why).Msg("the secondary is lost: libvirt is asked again whether it is still the same")
		return
	case !same:
		v.Another(clock.Now(ctx))
		return
	}
	err = w.o.Free(ctx, uuid, mark)
	if f, no := new(ft.Fault), new(ft.Refusal); !errors.As(err, &no) && !(errors.As(err, &f) && f.Undone) {
		v.Obsolete() // until the primary has left it
	}
	if err != nil {
		log.Warn().Err(err).Str("why", why).Msg("secondary is lost, and whether it was promoted is not known: the guest is paused until it is")
		return
	}
	log.Error().Str("why", why).Msg("the secondary is lost: the primary continues alone")
	ctx, cancel := clock.WithTimeout(ctx, cleanupWithin)
	defer cancel()
	p, m := NewPrimary(s), *mark.Replication
	l := linkOf(uuid, m)
	f, err := look(ctx, s, m.Generation, l.Disks) // a failed move may have left another one
	if err == nil {
		err = p.GoAlone(ctx, l, f.all()...)
	}
	if err != nil {
		log.Error().Err(err).Msg("the primary could not continue alone: tried again")
		return
	}
	w.resume(ctx, s, v, log)
	v.Alone(why)
	m.State, m.Generation = ft.ProtectionUnprotected, max(m.Generation, f.New)
	if v.outdated+v.fenced != "" && m.Suspended == nil {
		m.Suspended = &ft.Suspension{} // it is over: the leader makes another secondary, in any mode
	}
	mark.Replication = &m
	if err := w.o.Hypervisor.SetPair(ctx, uuid, &mark); err != nil {
		log.Error().Err(err).Msg("metadata still say that the pair is protected")
	}
	w.o.OnChange()
}
