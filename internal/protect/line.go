package protect

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/clock"
	"ftagent/internal/qmp"
)

// line is an order's connection to QEMU. The session behind it can be replaced, because QEMU continues what it is doing
// while libvirtd restarts.
type line struct {
	Session
	halted func() bool // reports whether the guest must stay paused
}

// unheardError is any error but QEMU's own answer. QEMU may have carried the command out, and may be continuing.
type unheardError struct{ error }

func (e unheardError) Unwrap() error { return e.error }

// QMP sends a command (Monitor). Without an answer the error is one that unheard recognises. A halted guest stays paused:
// whoever has halted it resumes it.
func (l *line) QMP(ctx context.Context, command string, args, reply any) error {
	if command == "cont" && l.halted() {
		return nil
	}
	err := l.Session.QMP(ctx, command, args, reply)
	if !answered(err) {
		return unheardError{err}
	}
	return err
}

// unheard reports whether an error says nothing about QEMU, but only that we did not hear from it.
func unheard(err error) bool {
	return errors.Is(err, qmp.ErrSessionEnded) || errors.As(err, new(unheardError))
}

// open opens the order's only session with QEMU, and its events.
func (t *orderRun) open(ctx context.Context) error {
	s, err := t.Engine.o.Hypervisor.OpenSession(ctx, t.o.GuestUUID())
	if err != nil {
		return err
	}
	events, err := s.Events(ctx)
	if err != nil {
		s.Close()
		return err
	}
	if t.s == nil {
		t.s = &line{halted: t.halted}
		t.p = NewPrimary(t.s)
	} else {
		t.s.Close()
	}
	t.s.Session, t.events = s, events
	return nil
}

// insist repeats work that may be repeated, until QEMU is heard.
func (t *orderRun) insist(ctx context.Context, work func() error) error {
	for began := clock.Now(ctx); ; {
		err := work()
		if !unheard(err) || clock.Now(ctx).Sub(began) >= hearsWithin || clock.Sleep(ctx, lookAgain) != nil {
			return err
		}
		if err := t.open(ctx); err != nil {
			t.log.Warn().Err(err).Msg("no session with QEMU")
		}
	}
}

// hearsWithin is how long a copy may continue in QEMU without our hearing of it. libvirtd restarts in that time.
const hearsWithin = 30 * time.Second

// unheardMax is how often that may happen in one copy of memory.
const unheardMax = 5

// goesOn waits, after an error in seeding, until QEMU is heard again. It reports whether QEMU has meanwhile continued to
// copy memory to the new secondary, or is in COLO with it.
func (t *orderRun) goesOn(ctx context.Context, next target, err error) bool {
	if ctx.Err() != nil || !unheard(err) {
		return false
	}
	t.log.Warn().Err(err).Msg("QEMU is not heard: it may be copying memory all the same")
	ctx, cancel := clock.WithTimeout(ctx, hearsWithin)
	defer cancel()
	f, err := t.lookAfter(ctx, next, t.mark.Replication.Generation)
	step := Decide(f)
	return err == nil && f.New == next.generation && (step == StepSeed || step == StepProtect)
}
