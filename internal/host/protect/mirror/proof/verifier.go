package proof

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// Relay is the part of this host's relay that a verification needs.
type Relay interface {
	relay.Checker
	Guests(ctx context.Context) ([]relay.Guest, error)
}

// VerifierOptions configure a Verifier. All are required.
type VerifierOptions struct {
	Engine    *protect.Engine
	Relay     Relay
	Bandwidth int64 // bytes per second
	// Changed is called when a verification has begun, has found its first difference, or has ended.
	Changed func()
	Log     zerolog.Logger
}

// Verifier verifies the mirrored guests of this host, one at a time.
type Verifier struct {
	o VerifierOptions
	runner

	mu      sync.Mutex
	newest  map[string]ft.Verification // by UUID
	running wire.SecondaryRef          // zero: none does
	stop    context.CancelCauseFunc
}

// NewVerifier starts nothing.
func NewVerifier(o VerifierOptions) *Verifier {
	v := &Verifier{o: o, newest: map[string]ft.Verification{}}
	v.runner = runner{guests: v.attached, sweep: v.sweepGuest, next: make(chan work, 1), log: o.Log}
	return v
}

// Run carries the verifications out until ctx ends.
func (v *Verifier) Run(ctx context.Context) error { return v.run(ctx) }

// Newest returns the newest verification of a guest since this agent's start, or nil.
func (v *Verifier) Newest(uuid string) *ft.Verification {
	v.mu.Lock()
	defer v.mu.Unlock()
	if is, there := v.newest[uuid]; there {
		return &is
	}
	return nil
}

// Verify begins the verification of a guest, unless one of it runs, and returns that. With Stop it ends it instead.
func (v *Verifier) Verify(o wire.VerifyOrder) (ft.Verification, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	last := v.newest[o.UUID]
	switch {
	case o.Stop && last.Running():
		v.stop(errors.New("an operator has stopped it"))
		return last, nil
	case o.Stop || last.Running() || last.Began.Equal(o.Began):
		return last, nil
	case v.running.UUID != "":
		return last, protect.Refuse(ft.RefusedBusy, "%s verifies %s", v.o.Engine.Host, v.running.Pair)
	}
	cancel, stop := context.WithCancelCause(context.Background())
	v.running, v.stop, v.newest[o.UUID] = o.SecondaryRef, stop, ft.Verification{Began: o.Began, Generation: o.Generation}
	var took time.Duration
	v.next <- work{
		uuid: o.UUID, cancel: cancel,
		do: func(ctx context.Context) error {
			began := clock.Now(ctx)
			defer func() { took = clock.Now(ctx).Sub(began) }()
			return v.explain(ctx, o.UUID, v.verify(ctx, o.SecondaryRef))
		},
		ended: func(err error) { v.ended(o.SecondaryRef, took, err) },
	}
	v.o.Changed()
	return v.newest[o.UUID], nil
}

// GiveWay ends the verification that runs. to is what needs its guest.
func (v *Verifier) GiveWay(to string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.running.UUID != "" {
		v.stop(errors.New("it has given way to " + to))
	}
}

func (v *Verifier) ended(r wire.SecondaryRef, took time.Duration, err error) {
	defer v.o.Changed()
	v.mu.Lock()
	defer v.mu.Unlock()
	is := v.newest[r.UUID]
	if is.Ended = is.Began.Add(took.Truncate(time.Millisecond)); err != nil {
		is.Error = err.Error()
	}
	v.stop(nil)
	v.newest[r.UUID], v.running = is, wire.SecondaryRef{}
	v.log.Info().Err(err).Str("guest", r.Pair).Uint64("read_bytes", is.ReadBytes).Uint64("sent_bytes", is.SentBytes).
		Uint64("different_bytes", is.DifferentBytes).Dur("took_ms", took).Msg("verification ended")
}

// note keeps the figures of the verification that runs.
func (v *Verifier) note(uuid string, is ft.Verification) {
	v.mu.Lock()
	defer v.mu.Unlock()
	was := v.newest[uuid]
	is.Began, is.Generation = was.Began, was.Generation
	if v.newest[uuid] = is; is.Differed() != was.Differed() {
		v.o.Changed()
	}
}

func (v *Verifier) verify(ctx context.Context, r wire.SecondaryRef) error {
	e := v.o.Engine
	s, err := e.Hypervisor.OpenSession(ctx, r.UUID)
	if err != nil {
		return err
	}
	defer s.Close()
	c := &Comparison{QEMU: protect.On(s), Relay: v.o.Relay, Generation: r.Generation, Bandwidth: v.o.Bandwidth}
	c.Tell = func(is ft.Verification) { v.note(r.UUID, is) }
	c.Sums = func(ctx context.Context, at ft.HostID, export string, offset, length int64) ([]byte, error) {
		r.By, r.Term = e.Host, e.Leader.Highest()
		return e.Peers.ReplicaSums(ctx, at, wire.SumsRequest{SecondaryRef: r, Export: export, Offset: offset, Length: length})
	}
	if err := v.locked(ctx, r.UUID, func(ctx context.Context) error { return v.start(ctx, r.UUID, c) }); err != nil {
		return err
	}
	return c.Await(ctx)
}

// endsWithin is how long the relay may take to notice that a guest's process has ended.
const endsWithin = 2 * relay.BeatEvery

// explain replaces the error of a verification whose guest has ended, because libvirt and QEMU only say that a call has failed.
func (v *Verifier) explain(ctx context.Context, uuid string, err error) error {
	if err == nil || clock.Sleep(ctx, endsWithin) != nil {
		return err
	}
	if all, unknown := v.attached(ctx); unknown == nil && !slices.Contains(all, uuid) {
		return errors.New("the guest was stopped, or has left its host")
	}
	return err
}

// start starts the comparison of a locked guest.
func (v *Verifier) start(ctx context.Context, uuid string, c *Comparison) error {
	hv := v.o.Engine.Hypervisor
	st, err := protect.Ask(ctx, c.QEMU.Monitor)
	if err != nil {
		return err
	}
	if qmp.Sending(st.Migrate) || st.Run == qmp.RunPostMigrate {
		return errors.New("the guest is being switched over")
	}
	doc, err := hv.RunningXML(ctx, uuid)
	if err != nil {
		return err
	}
	def, err := hv.ReadSpec(doc)
	if err != nil {
		return err
	}
	disks, err := datapath.WithVariables(ctx, c.QEMU, def.Guest().Disks)
	if err != nil {
		return err
	}
	return c.Start(ctx, uuid, disks)
}

// locked changes the graph of a guest, while nothing else does.
func (v *Verifier) locked(ctx context.Context, uuid string, change func(context.Context) error) error {
	err := v.o.Engine.Workers.Do(ctx, uuid, worker.Verification, func(ctx context.Context) error {
		if err := protect.CheckMonitor(ctx, v.o.Engine.Hypervisor, uuid); err != nil {
			return err
		}
		ctx, cancel := clock.WithTimeout(ctx, sweepWithin)
		defer cancel()
		return change(ctx)
	})
	if errors.Is(err, worker.ErrBusy) {
		return datapath.ErrCheckEnded
	}
	return err
}

// attached returns the guests that use the relay.
func (v *Verifier) attached(ctx context.Context) (uuids []string, err error) {
	all, err := v.o.Relay.Guests(ctx)
	for _, g := range all {
		if !g.Ended {
			uuids = append(uuids, g.UUID)
		}
	}
	return uuids, err
}

// sweepGuest ends a check: first in the relay, so that QEMU waits for no request of it. The guest is locked only if its QEMU has one.
func (v *Verifier) sweepGuest(ctx context.Context, uuid string) error {
	_ = v.o.Relay.EndCheck(ctx, uuid) // a relay that is down or older has none
	if all, err := v.attached(ctx); err == nil && !slices.Contains(all, uuid) {
		return nil
	}
	hv := v.o.Engine.Hypervisor
	if err := protect.CheckMonitor(ctx, hv, uuid); err != nil {
		return err
	}
	s, err := hv.OpenSession(ctx, uuid)
	if err != nil {
		return fmt.Errorf("end of the verification: %w", err)
	}
	defer s.Close()
	q := protect.On(s)
	if has, err := datapath.HasCheck(ctx, q); err != nil || !has {
		return err
	}
	return v.locked(ctx, uuid, func(ctx context.Context) error { return datapath.EndCheck(ctx, q) })
}
