package protect

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// setTarget records the secondary that an order is making, until the order has ended. If the order is only interrupted, QEMU goes on
// writing to that secondary, and the record stays.
func (e *Engine) setTarget(uuid string, to *Target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if to == nil {
		delete(e.targets, uuid)
		return
	}
	e.targets[uuid] = *to
}

// PausePrimary pauses a primary, also if its QEMU is waiting for a silent host. Whoever resumes it must know that no other half serves.
// Calling it again is harmless.
func (e *Engine) PausePrimary(ctx context.Context, uuid string) error {
	if e.stopping(ctx, uuid) {
		return nil
	}
	g, s, err := e.openUnblocked(ctx, uuid)
	if err != nil {
		return err
	}
	defer s.Close()
	if d := e.Drivers.of(g); d != nil {
		return d.Pause(ctx, uuid, s)
	}
	return pauseUnknown(ctx, s)
}

// pauseUnknown pauses a guest that has no driver, such as one whose metadata are damaged. Nobody knows what its migration is for, and
// that may resume it, so it counts as paused only without one.
func pauseUnknown(ctx context.Context, m Monitor) error {
	return pauseUntil(ctx, m, func(s State) bool { return !qmp.Migrating(s.Migrate) })
}

// KeepPaused pauses a guest until QEMU says that it is paused: the end of a migration may resume it.
func KeepPaused(ctx context.Context, m Monitor) error {
	return pauseUntil(ctx, m, func(State) bool { return true })
}

// pauseUntil pauses a guest again and again, until it is paused in a state that lasts.
func pauseUntil(ctx context.Context, m Monitor, lasts func(State) bool) error {
	return qmp.Until(ctx, "pause", func(ctx context.Context) (bool, error) {
		s, err := Ask(ctx, m)
		if err != nil || !s.Running {
			return err == nil && lasts(s), err
		}
		return false, On(m).Stop(ctx)
	})
}

// NeedsResume reports whether a guest is paused. It fails if the guest neither runs nor can be resumed.
func NeedsResume(ctx context.Context, m Monitor) (bool, error) {
	s, err := Ask(ctx, m)
	switch {
	case err != nil || s.Running:
		return false, err
	case s.Run != qmp.RunPaused && s.Run != qmp.RunPostMigrate:
		return false, errors.New("the guest is not paused: it is " + s.Run)
	}
	return true, nil
}

// stopSoon is how long QEMU takes at most to answer if no write waits for a replica.
const stopSoon = time.Second

// Stop has libvirt pause a guest whose writes may be waiting for its secondary. QEMU then answers only when they have ended. pending
// means that the guest is paused, and QEMU has not answered yet.
func (e *Engine) Stop(ctx context.Context, uuid string, m Session) (pending bool, err error) {
	soon, cancel := clock.WithTimeout(ctx, stopSoon)
	defer cancel()
	_, err = qmp.On(m).QueryStatus(soon)
	idle := err == nil
	began := clock.Now(ctx)
	soon, cancel = clock.WithTimeout(ctx, stopSoon)
	defer cancel()
	err = m.Suspend(soon)
	if idle && !qmp.Answered(err) {
		e.mu.Lock()
		e.stops[uuid] = began
		e.mu.Unlock()
	}
	if err != nil && e.stopping(ctx, uuid) {
		return true, nil
	}
	return false, err
}

// stopping reports whether QEMU is still carrying out the command that Stop sent. It pauses the guest's processors before it
// waits for anything, but sends the event STOP before that only in some versions, and not with I/O threads. So we conclude
// it: QEMU had just answered, and has been busy since we sent the command. If libvirt could not pass the command on, QEMU
// is not busy.
func (e *Engine) stopping(ctx context.Context, uuid string) bool {
	e.mu.Lock()
	began, sent := e.stops[uuid]
	e.mu.Unlock()
	if !sent {
		return false
	}
	asked := clock.Now(ctx)
	busy, err := e.Hypervisor.Occupied(ctx, uuid)
	return err == nil && busy > 0 && !clock.Now(ctx).Add(-busy).Before(began) && asked.Add(-busy).Before(began.Add(stopSoon/2))
}

// Answers reports whether a guest has a process that answers its monitor.
func (e *Engine) Answers(ctx context.Context, uuid string) bool {
	s, err := e.Hypervisor.OpenSession(ctx, uuid)
	if err != nil {
		return false
	}
	defer s.Close()
	_, err = qmp.On(s).QueryStatus(ctx)
	return err == nil
}

// ResumePrimary resumes a primary that PausePrimary has paused. It does nothing to a guest that runs.
func (e *Engine) ResumePrimary(ctx context.Context, uuid string) error {
	return e.resume(ctx, uuid, func(s Session) Session { return ownPause{s} })
}

// RestorePrimary is ResumePrimary for a guest that its owner has paused. It stays paused, and its owner can resume it.
func (e *Engine) RestorePrimary(ctx context.Context, uuid string) error {
	return e.resume(ctx, uuid, func(s Session) Session { return s })
}

// ownPause is a session with a guest that libvirt has paused for the agent, and not for its owner.
type ownPause struct{ Session }

func (ownPause) Suspended(context.Context) (bool, error) { return false, nil }

func (e *Engine) resume(ctx context.Context, uuid string, as func(Session) Session) error {
	g, s, err := e.openUnblocked(ctx, uuid)
	if err != nil {
		return err
	}
	defer s.Close()
	d := e.Drivers.of(g)
	if d == nil {
		return errors.New("the guest is not a half of a pair")
	}
	newest, err := d.Resume(ctx, g, as(s))
	if err == nil && newest > g.Pair.Replication.Generation {
		// It was paused in the middle of a move. The new secondary may have protected the guest, and is outdated now.
		_, err = Apply(ctx, e.Hypervisor, uuid, *g.Pair, ft.SkipGenerations{UpTo: newest})
	}
	if err == nil {
		e.setTarget(uuid, nil)
		e.mu.Lock()
		delete(e.stops, uuid)
		e.mu.Unlock()
	}
	return err
}

// openUnblocked opens a session with a primary's QEMU. Before that it kills the connections to secondaries whose hosts are
// silent, both the one that protects and the one that is being made. Otherwise `stop`, and the monitor with it, would
// wait for the data in flight until TCP gives up.
func (e *Engine) openUnblocked(ctx context.Context, uuid string) (g ft.Guest, s Session, err error) {
	g, err = e.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		return g, nil, err
	}
	for _, to := range e.connectedTo(g) {
		if to.Host != "" && e.Silent(ctx, to.Host) {
			e.KillConnections(g.Name, to.Host, to.Link)
		}
	}
	s, err = e.Hypervisor.OpenSession(ctx, uuid)
	return g, s, err
}

// connectedTo returns the secondaries to which the QEMU of a primary has connections. A latched guest has none: the relay has them.
func (e *Engine) connectedTo(g ft.Guest) (all []Target) {
	if g.Pair != nil && g.Pair.Replication != nil {
		m := g.Pair.Replication
		if m.Latched {
			return nil
		}
		all = append(all, Target{Host: m.Peer.Host, Link: Link{Address: m.Peer.Address, Ports: m.Ports}})
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if next, ok := e.targets[g.UUID]; ok {
		all = append(all, next)
	}
	return all
}

// KillConnections ends the connections to a secondary without asking QEMU. If that is not possible, QEMU is asked to yank them
// once it answers again.
func (e *Engine) KillConnections(guest string, at ft.HostID, l Link) {
	address, ports := l.remote()
	if address == "" {
		return
	}
	if err := e.Kill(address, ports...); err != nil {
		e.Log.Warn().Err(err).Str("guest", guest).Str("host", string(at)).Msg("connections could not be killed: QEMU may wait for a silent host until TCP gives up")
	}
}
