package daemon

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"ftagent/internal/machine/virt/driver"

	"github.com/digitalocean/go-libvirt"
)

// Run keeps the connection open until ctx is cancelled, and then returns nil. If the daemon is absent, restarting or frozen,
// Run logs the problem once and retries.
//
// onEvent is called for each event about a guest, and with an empty UUID when the connection is made or lost. It must not block.
func (d *Daemon) Run(ctx context.Context, onEvent driver.EventHandler) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	serving, stop := context.WithCancel(context.WithoutCancel(ctx)) // The driver must outlive the last session.
	defer stop()
	wg.Go(func() { d.driver.Run(serving) })
	retryDelay := backoffMin
	for {
		startedAt := time.Now()
		err := d.session(ctx, onEvent)
		if ctx.Err() != nil {
			d.setMain(nil, driver.ErrClosed, onEvent)
			return nil // The session ended because ctx was cancelled.
		}
		if d.setMain(nil, err, onEvent) {
			d.o.Log.Warn().Err(err).Msg("libvirt is not reachable")
		}
		if time.Since(startedAt) > backoffMax {
			retryDelay = backoffMin // The connection had worked for a while.
		}
		select {
		case <-ctx.Done():
		case <-time.After(retryDelay):
		}
		retryDelay = min(2*retryDelay, backoffMax)
	}
}

// session opens the main connection with its reader and its event connection, and pings the daemon until one of them fails or
// ctx is cancelled.
func (d *Daemon) session(ctx context.Context, onEvent driver.EventHandler) error {
	mainConn, err := d.Open(ctx, driver.ForMain)
	if err != nil {
		return err
	}
	defer mainConn.Close()
	events, err := d.Open(ctx, driver.ForMain)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	defer events.Close() // This must run before wg.Wait, because it ends the event streams.
	if err := d.subscribe(ctx, events, &wg, onEvent); err != nil {
		return err
	}
	reader, err := d.Open(ctx, driver.ForMain)
	if err != nil {
		return err
	}
	defer reader.Close()
	mainConn.reader = reader
	d.setMain(mainConn, nil, onEvent)
	d.o.Log.Info().Str("socket", mainConn.socket).Msg("connected to libvirt")
	tick := time.NewTicker(pingInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-mainConn.dead:
			return mainConn.cause
		case <-reader.dead:
			return reader.cause
		case <-events.dead:
			return events.cause
		case <-tick.C:
			if err := checkAlive(ctx, mainConn); err != nil {
				return err
			}
		}
	}
}

// checkAlive pings the daemon, and returns an error if the connection has become useless. A refusal normally proves that the daemon
// is alive. The exception is virtproxyd, which keeps a connection open after it has lost virtqemud, and then refuses every call.
func checkAlive(ctx context.Context, k *Conn) error {
	err := ping(ctx, k)
	refusal, isRefused := errors.AsType[*Error](err)
	if !isRefused {
		return err
	}
	if mayBeLostDaemon(libvirt.ErrorNumber(refusal.Code)) {
		return driver.Errorf(driver.ErrNotConnected, "connection to libvirt on %s: %s", k.socket, refusal.Message)
	}
	return nil
}

// subscribe subscribes to the events of all guests (virConnectDomainEventRegisterAny). Each event becomes a change.
func (d *Daemon) subscribe(ctx context.Context, k *Conn, wg *sync.WaitGroup, onEvent driver.EventHandler) error {
	for _, id := range driver.EventIDs {
		deliver, err := Call(ctx, k, "subscribe to events", func(lv driver.Link) (func(), error) {
			return lv.Watch(id, onEvent)
		})
		if err != nil {
			return err
		}
		wg.Go(deliver)
	}
	return nil
}

// setMain stores the main connection, or the reason why there is none, and closes the idle task connections. It reports whether
// the state differs from the previous one.
func (d *Daemon) setMain(k *Conn, err error, onEvent driver.EventHandler) bool {
	d.mu.Lock()
	changed := k != nil || d.connErr == nil || d.connErr.Error() != err.Error()
	idle := d.idle
	d.main = k
	d.connErr = err
	d.idle = nil
	select {
	case <-d.firstAttempt:
	default:
		close(d.firstAttempt)
	}
	d.mu.Unlock()
	for _, k := range idle {
		k.Close()
	}
	if changed {
		onEvent("", driver.ChangeOther)
	}
	return changed
}

// MainConn returns the main connection, or the reason why there is none. It waits only while the first connection attempt is still
// running.
func (d *Daemon) MainConn(ctx context.Context) (*Conn, error) {
	select {
	case <-d.firstAttempt:
	case <-ctx.Done():
		return nil, fmt.Errorf("libvirt connect: %w", context.Cause(ctx))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.main == nil {
		return nil, d.connErr
	}
	if d.main.IsClosed() {
		return nil, d.main.cause
	}
	return d.main, nil
}

// Ping checks that libvirt answers (virConnectGetLibVersion).
func (d *Daemon) Ping(ctx context.Context) error {
	k, err := d.MainConn(ctx)
	if err != nil {
		return err
	}
	return ping(ctx, k)
}

func ping(ctx context.Context, k *Conn) error {
	_, err := Call(ctx, k, "ping", func(lv driver.Link) (uint64, error) { return lv.ConnectGetLibVersion() })
	return err
}
