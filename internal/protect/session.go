package protect

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/qmp"
)

// jobSession is an order's connection to QEMU. The session behind it can be replaced, because QEMU continues what it is doing
// while libvirtd restarts.
type jobSession struct {
	Session
	mustPause func() bool // reports whether the guest must stay paused
}

// unknownOutcome is any error but QEMU's own answer. QEMU may have carried the command out, and may be continuing.
type unknownOutcome struct{ error }

func (e unknownOutcome) Unwrap() error { return e.error }

// QMP sends a command (Monitor). Without an answer the error is one that OutcomeUnknown recognises. A guest without a lease
// stays paused: the lease keeper resumes it.
func (l *jobSession) QMP(ctx context.Context, command string, args, reply any) error {
	if qmp.IsCont(command) && l.mustPause() {
		return nil
	}
	err := l.Session.QMP(ctx, command, args, reply)
	if !qmp.Answered(err) {
		return unknownOutcome{err}
	}
	return err
}

// OutcomeUnknown reports whether an error says nothing about QEMU, but only that we did not hear from it.
func OutcomeUnknown(err error) bool {
	return errors.Is(err, qmp.ErrSessionEnded) || errors.As(err, new(unknownOutcome))
}

// Reconnect opens the order's only session with QEMU, and its events.
func (t *Job) Reconnect(ctx context.Context) error {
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
		t.p = NewPrimary(t.Session)
	} else {
		t.Session.Close()
	}
	t.Session.Session, t.Events = s, events
	return nil
}

// Retry repeats work that may be repeated, until QEMU answers.
func (t *Job) Retry(ctx context.Context, work func() error) error {
	for began := clock.Now(ctx); ; {
		err := work()
		if !OutcomeUnknown(err) || clock.Now(ctx).Sub(began) >= ReconnectWithin || clock.Sleep(ctx, LookAgain) != nil {
			return err
		}
		if err := t.Reconnect(ctx); err != nil {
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
