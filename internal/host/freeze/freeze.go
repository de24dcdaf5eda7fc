// Package freeze uses the QEMU guest agent to freeze a guest's file systems while a restore point is captured.
//
// A guest that stays frozen cannot write, so every freeze has a deadline. If the agent dies, a marker file lets
// ThawLeft or the next agent thaw the guest.
package freeze

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

const (
	// MaxDuration is the longest that a freeze lasts. Windows ends its own freeze after 10 s.
	MaxDuration = 5 * time.Second
	// awaitTimeout is how long one request waits for a freeze. It is shorter than the API's timeout.
	awaitTimeout = 18 * time.Second
	// stopGrace is how long a stopping agent waits for a freeze. systemd kills the agent after 30 s.
	stopGrace = 20 * time.Second
	// thawTimeout is how long a frozen guest may take to thaw, including its hooks, before it counts as staying frozen.
	thawTimeout = time.Minute
	// thawLeftTimeout limits ThawLeft. It delays the restart of a crashed agent, which must be back before a watchdog resets the host.
	thawLeftTimeout = 2 * time.Second
	// A guest is frozen at most freezesMax times within freezesWindow, however often an archive asks.
	freezesMax    = 6
	freezesWindow = 10 * time.Minute
	// thawRetryInterval is how often a failed thaw is repeated.
	thawRetryInterval = 2 * time.Second
	// markerPrefix begins the name of the file that exists while a guest may be frozen.
	markerPrefix = "frozen-"
	// stayedPrefix begins the name of the file that records that a guest has once stayed frozen.
	stayedPrefix = "stayed-frozen-"
)

// Libvirt passes commands to guest agents.
type Libvirt interface {
	AskGuestAgent(ctx context.Context, uuid, command string, args, reply any) error
	Guest(ctx context.Context, uuid string) (ft.Guest, error)
	IsNoGuest(err error) bool
}

// Options configure a Freezer.
type Options struct {
	Libvirt Libvirt
	Markers statefile.Store // holds the marker files
	// Locked runs work while it keeps the guest from moving to another host, where no agent would thaw it.
	Locked func(ctx context.Context, uuid string, work func(context.Context) error) error
	Log    zerolog.Logger
}

// Freezer freezes the guests of a host. Freeze hands each request to Run, which starts a goroutine for it. That goroutine
// freezes the guest, waits for Thaw or the deadline, and thaws the guest.
type Freezer struct {
	o        Options
	requests chan *freeze // never closed

	mu     sync.Mutex
	open   map[string]*freeze     // the freezes that have not ended, by guest UUID
	recent map[string][]time.Time // when the recent freezes began, by guest UUID
}

// freeze is one request to freeze a guest.
type freeze struct {
	uuid   string
	frozen chan error      // receives the result of the freeze; buffered, so that sending never blocks
	thaw   chan chan error // Thaw sends the channel on which it expects the result
	// thawedBy is the time after which the guest counts as staying frozen. It is zero before the freeze. Freezer.mu protects it.
	thawedBy time.Time
}

// New returns a Freezer, which does nothing until Run is called.
func New(o Options) *Freezer {
	return &Freezer{o: o, requests: make(chan *freeze), open: map[string]*freeze{}, recent: map[string][]time.Time{}}
}

// Run executes freezes until ctx ends. It first thaws the guests that an earlier agent may have left frozen.
func (z *Freezer) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for _, uuid := range z.Marked() {
		f := &freeze{uuid: uuid}
		if z.admit(f) == nil {
			z.expectThaw(f, wire.FreezeTimeout)
			if z.hasStayedFrozen(uuid) { // The previous agent has already waited for the guest's hooks.
				z.expectThaw(f, thawRetryInterval)
			}
			running.Go(func() { z.end(ctx, uuid) })
		}
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case f := <-z.requests:
			running.Go(func() { z.execute(ctx, f) })
		}
	}
}

// Marked returns the UUIDs of the guests that may be frozen.
func (z *Freezer) Marked() (uuids []string) {
	names, _ := z.o.Markers.Names() // if the directory is missing, no guest was frozen
	for _, name := range names {
		if uuid, ok := strings.CutPrefix(name, markerPrefix); ok {
			uuids = append(uuids, uuid)
		}
	}
	return uuids
}

// ThawLeft thaws the guests that an agent has left frozen, while no agent runs.
func (z *Freezer) ThawLeft(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, thawLeftTimeout)
	defer cancel()
	var running sync.WaitGroup
	for _, uuid := range z.Marked() {
		running.Go(func() { z.end(ctx, uuid) })
	}
	running.Wait()
	if left := z.Marked(); len(left) > 0 {
		return fmt.Errorf("the file systems of %s may still be frozen; virsh domfsthaw thaws them, and so does the agent when it starts", strings.Join(left, ", "))
	}
	return nil
}

// Freeze returns when a guest's file systems are frozen. They are thawed automatically after MaxDuration, unless Thaw is called
// earlier. If the guest is not frozen within awaitTimeout, Freeze fails with ft.CauseInProgress, and the caller may call Await.
func (z *Freezer) Freeze(ctx context.Context, uuid string) error {
	f := &freeze{uuid: uuid, frozen: make(chan error, 1), thaw: make(chan chan error)}
	select {
	case z.requests <- f:
		return f.await(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Await is like Freeze, but continues to wait for a freeze that is in progress.
func (z *Freezer) Await(ctx context.Context, uuid string) error {
	z.mu.Lock()
	f := z.open[uuid]
	z.mu.Unlock()
	if f == nil || f.frozen == nil {
		return errors.New("the freeze has failed or was interrupted")
	}
	return f.await(ctx)
}

func (f *freeze) await(ctx context.Context) error {
	select {
	case err := <-f.frozen:
		return err
	case <-time.After(awaitTimeout):
		return &ft.Fault{Code: ft.FaultFailed, Cause: ft.CauseInProgress, Text: "the guest has not finished its freeze hooks yet"}
	case <-ctx.Done():
		return ctx.Err()
	}
}

var errThawed = errors.New("the file systems were thawed before the capture")

// Thaw thaws a guest. It returns nil only if the file systems were frozen until this call, so that a capture in between is
// consistent.
func (z *Freezer) Thaw(ctx context.Context, uuid string) error {
	z.mu.Lock()
	f := z.open[uuid]
	z.mu.Unlock()
	result := make(chan error, 1)
	if f == nil {
		return errThawed
	}
	select {
	case f.thaw <- result:
		return <-result
	case <-time.After(MaxDuration):
		return errThawed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// MayBeFrozen reports whether a freeze of a guest has begun and is not known to have ended. z may be nil.
func (z *Freezer) MayBeFrozen(uuid string) bool {
	if z == nil {
		return false
	}
	_, err := z.o.Markers.Read(markerPrefix + uuid)
	return err == nil
}

// StaysFrozen reports whether a guest should have been thawed by now, and its agent has not confirmed that. z may be nil.
func (z *Freezer) StaysFrozen(uuid string) bool {
	if z == nil {
		return false
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	f := z.open[uuid]
	return f != nil && !f.thawedBy.IsZero() && time.Now().After(f.thawedBy)
}

// expectThaw sets the time from which the guest counts as staying frozen.
func (z *Freezer) expectThaw(f *freeze, within time.Duration) {
	z.mu.Lock()
	defer z.mu.Unlock()
	f.thawedBy = time.Now().Add(within)
}

// hasStayedFrozen reports whether a guest has ever stayed frozen on this host.
func (z *Freezer) hasStayedFrozen(uuid string) bool {
	_, err := z.o.Markers.Read(stayedPrefix + uuid)
	return err == nil
}

// admit registers a freeze. It returns an error if another freeze of the guest is open, or if the guest was frozen too often.
func (z *Freezer) admit(f *freeze) error {
	z.mu.Lock()
	defer z.mu.Unlock()
	recent := slices.DeleteFunc(z.recent[f.uuid], func(at time.Time) bool { return time.Since(at) > freezesWindow })
	z.recent[f.uuid] = recent
	if z.open[f.uuid] != nil {
		return errors.New("an earlier freeze is still in progress")
	}
	if len(recent) >= freezesMax {
		return fmt.Errorf("the guest was frozen %d times within %v", len(recent), freezesWindow)
	}
	z.open[f.uuid] = f
	z.recent[f.uuid] = append(recent, time.Now())
	return nil
}

// execute freezes a guest, and thaws it when Thaw is called, MaxDuration has passed or the agent stops.
func (z *Freezer) execute(ctx context.Context, f *freeze) {
	if err := z.admit(f); err != nil {
		f.frozen <- err
		return
	}
	defer z.end(ctx, f.uuid)
	// The lock is not held while the guest's hooks run, because it would keep the agent from dealing with a lost replica or a failed
	// disk. From here on, the marker keeps the guest from moving.
	err := z.o.Locked(ctx, f.uuid, func(ctx context.Context) error { return z.mark(ctx, f.uuid) })
	if err == nil {
		z.expectThaw(f, wire.FreezeTimeout+thawTimeout)
		err = z.begin(ctx, f.uuid)
	}
	if err != nil {
		f.frozen <- err
		return
	}
	z.expectThaw(f, MaxDuration+thawTimeout)
	f.frozen <- nil
	result, _ := clock.Receive(ctx, MaxDuration, f.thaw) // nil after a timeout or cancellation; the guest is thawed in any case
	if err := z.thaw(context.WithoutCancel(ctx), f.uuid); result != nil {
		result <- err
	}
}

// mark writes the marker file. It refuses a guest that another program has frozen, because the thaw would spoil that program's backup.
func (z *Freezer) mark(ctx context.Context, uuid string) error {
	var status string
	if err := z.o.Libvirt.AskGuestAgent(ctx, uuid, "guest-fsfreeze-status", nil, &status); err != nil {
		return err
	}
	if status != "thawed" {
		return errors.New("another program has frozen the guest")
	}
	return z.o.Markers.Write(markerPrefix+uuid, nil)
}

// begin freezes a guest. A stopping agent still waits stopGrace for the answer, so that it can thaw the guest.
func (z *Freezer) begin(ctx context.Context, uuid string) error {
	asking, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		_ = clock.Sleep(asking, stopGrace) // It ends early if the guest has answered.
		cancel()
	})()
	err := z.o.Libvirt.AskGuestAgent(asking, uuid, "guest-fsfreeze-freeze", nil, nil)
	if err != nil {
		_ = z.thaw(asking, uuid) // if this fails, end tries again
	}
	return err
}

// thaw thaws a guest and removes its marker file. It returns errThawed if no file system was frozen.
func (z *Freezer) thaw(ctx context.Context, uuid string) error {
	var fileSystems int
	if err := z.o.Libvirt.AskGuestAgent(ctx, uuid, "guest-fsfreeze-thaw", nil, &fileSystems); err != nil {
		return err
	}
	if err := z.o.Markers.Remove(markerPrefix + uuid); err != nil || fileSystems > 0 {
		return err
	}
	return errThawed
}

// end keeps trying to thaw a guest for as long as its marker file exists, and then closes the freeze. That includes a freeze
// command that got no answer, because it may still take effect.
func (z *Freezer) end(ctx context.Context, uuid string) {
	for warned := false; ctx.Err() == nil && z.MayBeFrozen(uuid); _ = clock.Sleep(ctx, thawRetryInterval) {
		g, err := z.o.Libvirt.Guest(ctx, uuid)
		shutOff := err == nil && !g.State.Active() && g.Stopped != ft.StopSaved // saved memory would still be frozen
		if z.o.Libvirt.IsNoGuest(err) || shutOff {
			_ = z.o.Markers.Remove(markerPrefix + uuid) // the next round tries again
		} else if err := z.thaw(ctx, uuid); err == nil || errors.Is(err, errThawed) {
			break
		} else if !warned {
			warned = true
			z.o.Log.Warn().Err(err).Str("guest", g.Name).Msg("the guest's file systems may still be frozen: trying again")
		}
		if g.State == ft.GuestRunning && z.StaysFrozen(uuid) && !z.hasStayedFrozen(uuid) {
			_ = z.o.Markers.Write(stayedPrefix+uuid, nil) // the next round tries again
		}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	delete(z.open, uuid)
}
