package protect

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/machine/qmp"
)

// jobSession is an order's connection to QEMU. The session behind it can be replaced, because QEMU continues what it is doing
// while libvirtd restarts.
type jobSession struct {
	Session
	mustPause func() bool // reports whether the guest must stay paused
	// claim is Leases.Claim for this guest. It is nil in lock-step, where libvirt cannot tell a pause from a checkpoint.
	claim    func(context.Context) (end func(resumed bool))
	endClaim func(resumed bool) // nil: the job has not had the guest paused
	late     bool               // libvirt may yet carry out a pause that it has not answered
}

// unknownOutcome is any error but QEMU's own answer. QEMU may have carried the command out, and may be continuing.
type unknownOutcome struct{ error }

func (e unknownOutcome) Unwrap() error { return e.error }

// QMP sends a command (Monitor). Without an answer the error is one that OutcomeUnknown recognises. A guest without a lease
// stays paused: the lease keeper resumes it.
func (l *jobSession) QMP(ctx context.Context, command string, args, reply any) (err error) {
	if qmp.IsCont(command) && l.mustPause() {
		l.letGo(false)
		return nil
	}
	if qmp.IsStop(command) && l.claim != nil {
		err = l.pause(ctx)
	}
	if err == nil {
		err = l.Session.QMP(ctx, command, args, reply)
	}
	if err == nil && qmp.IsCont(command) {
		l.letGo(true)
	}
	if !qmp.Answered(err) {
		return unknownOutcome{err}
	}
	return err
}

// pause has libvirt pause a guest that runs. QEMU's own command then only flushes its disks.
func (l *jobSession) pause(ctx context.Context) error {
	if st, err := qmp.On(l.Session).QueryStatus(ctx); err != nil || !st.Running {
		return err
	}
	if l.endClaim == nil {
		l.endClaim = l.claim(ctx)
	}
	err := l.Suspend(ctx)
	l.late = l.late || err != nil
	return err
}

// letGo ends the job's claim to a pause, if it has one.
func (l *jobSession) letGo(resumed bool) {
	if l.endClaim != nil {
		l.endClaim(resumed && !l.late)
		l.endClaim, l.late = nil, false
	}
}

// Suspended reports whether the guest's owner has paused it, and not this job.
func (l *jobSession) Suspended(ctx context.Context) (bool, error) {
	if l.endClaim != nil {
		return false, nil
	}
	return l.Session.Suspended(ctx)
}

// Close ends the job. If that has paused the guest and not resumed it, the lease keeper does.
func (l *jobSession) Close() {
	l.letGo(false)
	l.Session.Close()
}

// OutcomeUnknown reports whether an error says nothing about QEMU, but only that we did not hear from it.
func OutcomeUnknown(err error) bool {
	return errors.Is(err, qmp.ErrSessionEnded) || errors.As(err, new(unknownOutcome))
}

// ErrGuestEnded reports that the guest's process has ended during an order. There is nothing to wait for.
var ErrGuestEnded = errors.New("the guest has stopped meanwhile")

// Reconnect opens the order's only session with QEMU, and its events.
func (t *Job) Reconnect(ctx context.Context) error {
	if t.Session != nil && t.GuestHasEnded(ctx) {
		return ErrGuestEnded
	}
	s, err := t.Hypervisor.OpenSession(ctx, t.Order.GuestUUID())
	if err != nil {
		return err
	}
	events, err := s.Events(ctx)
	if err != nil {
		s.Close()
		return err
	}
	if t.Session == nil {
		t.Session = &jobSession{mustPause: t.mustPause}
		if !t.Metadata.Mechanism.Has(ft.LockStep) {
			t.Session.claim = func(ctx context.Context) func(bool) { return t.Leases.Claim(ctx, t.Order.GuestUUID()) }
		}
		t.p = NewPrimary(t.Session)
	} else {
		t.Session.Session.Close()
	}
	t.Session.Session, t.Events = s, events
	return nil
}

// GuestHasEnded reports whether libvirt says that the guest is off or gone.
func (t *Job) GuestHasEnded(ctx context.Context) bool {
	g, err := t.Hypervisor.Guest(ctx, t.Order.GuestUUID())
	return err == nil && !g.State.Active() || t.Hypervisor.IsNoGuest(err)
}

// Retry repeats work that may be repeated, until QEMU answers.
func (t *Job) Retry(ctx context.Context, work func() error) error {
	for began := clock.Now(ctx); ; {
		err := work()
		if !OutcomeUnknown(err) || clock.Now(ctx).Sub(began) >= ReconnectWithin || clock.Sleep(ctx, LookAgain) != nil {
			return err
		}
		if err := t.Reconnect(ctx); err != nil {
			if errors.Is(err, ErrGuestEnded) {
				return err
			}
			t.Log.Warn().Err(err).Msg("no session with QEMU")
		}
	}
}

// ReconnectWithin is how long a job or a migration may continue in QEMU without our hearing of it. libvirtd restarts in that time.
const ReconnectWithin = 30 * time.Second

// AwaitEvent waits for an event of one kind, or for about d.
func (t *Job) AwaitEvent(ctx context.Context, d time.Duration, kind string) error {
	for {
		e, err := qmp.NextEvent(ctx, d, t.Events)
		if err != nil || e.Event == "" || e.Event == kind {
			return err
		}
	}
}

// DrainEvents discards events that have already arrived.
func (t *Job) DrainEvents() {
	for {
		select {
		case _, ok := <-t.Events:
			if !ok {
				return
			}
		default:
			return
		}
	}
}
