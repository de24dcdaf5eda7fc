package protect

import (
	"context"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/ft"
)

// copying records where a primary's disks and memory are being copied to, until the order has ended. If the order is
// only interrupted, QEMU continues the copies, and the record stays.
func (e *Engine) copying(uuid string, to *target) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if to == nil {
		delete(e.copies, uuid)
		return
	}
	e.copies[uuid] = *to
}

// Halt is like the function Halt, for a guest whose QEMU may be waiting for a silent host.
func (e *Engine) Halt(ctx context.Context, uuid string) error {
	if e.stopping(ctx, uuid) {
		return nil
	}
	s, mirrored, err := e.relieved(ctx, uuid)
	if err != nil {
		return err
	}
	defer s.Close()
	if mirrored {
		if err := e.stop(ctx, uuid, s); err != nil {
			if e.stopping(ctx, uuid) {
				return nil
			}
			return err
		}
	}
	return Halt(ctx, s)
}

// stopSoon is how long QEMU takes at most to answer if no write waits for a copy.
const stopSoon = time.Second

// stop pauses a mirrored guest. If a write waits for its copy, QEMU answers only when that write has failed.
func (e *Engine) stop(ctx context.Context, uuid string, m Monitor) error {
	soon, cancel := clock.WithTimeout(ctx, stopSoon)
	defer cancel()
	idle := m.QMP(soon, "query-status", nil, nil) == nil
	began := clock.Now(ctx)
	soon, cancel = clock.WithTimeout(ctx, stopSoon)
	defer cancel()
	err := m.QMP(soon, "stop", nil, nil)
	if idle && !answered(err) {
		e.mu.Lock()
		e.stops[uuid] = began
		e.mu.Unlock()
	}
	return err
}

// stopping reports whether QEMU is still carrying out the command that stop sent. It pauses the guest's processors before it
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
	busy, err := e.o.Hypervisor.Occupied(ctx, uuid)
	if err == nil && busy > 0 && !clock.Now(ctx).Add(-busy).Before(began) && asked.Add(-busy).Before(began.Add(stopSoon/2)) {
		return true
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.stops, uuid)
	return false
}

// GoOn is like the function GoOn, for such a guest.
func (e *Engine) GoOn(ctx context.Context, uuid string) error {
	s, _, err := e.relieved(ctx, uuid)
	if err != nil {
		return err
	}
	s.Close()
	if err := GoOn(ctx, e.o.Hypervisor, uuid); err != nil {
		return err
	}
	e.copying(uuid, nil)
	return nil
}

// relieved opens a session with a primary's QEMU. Before that it severs the connections to secondaries whose hosts are
// silent, both the one that protects and the one that is being made. Otherwise `stop`, and the monitor with it, would
// wait for the data in flight until TCP gives up.
func (e *Engine) relieved(ctx context.Context, uuid string) (s Session, mirrored bool, err error) {
	g, err := e.o.Hypervisor.Guest(ctx, uuid)
	if err != nil {
		return nil, false, err
	}
	var all []target
	if g.Pair != nil && g.Pair.Replication != nil {
		m := g.Pair.Replication
		all = append(all, target{host: m.Peer.Host, link: Link{Address: m.Peer.Address, Ports: m.Ports}})
	}
	e.mu.Lock()
	if next, ok := e.copies[uuid]; ok {
		all = append(all, next)
	}
	e.mu.Unlock()
	for _, to := range all {
		if to.host != "" && e.o.Silent(ctx, to.host) {
			e.sever(g.Name, to.host, to.link)
		}
	}
	s, err = e.o.Hypervisor.OpenSession(ctx, uuid)
	return s, g.Pair != nil && g.Pair.Mechanism == ft.MechanismMirror, err
}

// sever ends the connections to a secondary without asking QEMU. If that is not possible, QEMU is asked to yank them
// once it answers again.
func (e *Engine) sever(guest string, at ft.HostID, l Link) {
	address, ports := l.remote()
	if address == "" {
		return
	}
	if err := e.o.Sever(address, ports...); err != nil {
		e.o.Log.Warn().Err(err).Str("guest", guest).Str("host", string(at)).Msg("connections are not severed: QEMU may wait for a silent host until TCP gives up")
	}
}
