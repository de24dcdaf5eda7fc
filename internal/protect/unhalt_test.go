package protect

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
)

// A primary is halted while its disk is copied to a new host. The order is interrupted, but the copy continues. If that
// host dies now, QEMU and its monitor would wait for it, and the guest could neither be halted again nor resumed.
func TestAHaltedPrimaryDoesNotWaitForItsNextSecondary(t *testing.T) {
	for name, first := range map[string]bool{"it is halted before that host dies": true, "and after it": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := protected(t)
				q, e := w.primary(), w.engine(t, "p")
				ctx, letGo := context.WithCancel(t.Context())
				defer letGo()
				q.Before = func(command string) {
					if command == "query-jobs" && len(q.Jobs) > 0 {
						letGo() // the guard interrupts an order before it halts a guest
					}
				}
				err := e.Carry(ctx, coloOrder("x", "y"), false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil })
				if ctx.Err() == nil || len(q.Jobs) == 0 {
					t.Fatalf("%v, jobs %v: want it stopped while the disk is copied", err, q.Jobs)
				}
				q.Before = func(command string) { // `stop` waits for the data in flight to y
					if w.cut["y"] && command == "stop" && !slices.Contains(w.severed, "y") {
						q.Hangs, w.holder = true, "y"
					}
				}
				halt := func() {
					t.Helper()
					began := time.Now()
					for e.Halt(t.Context(), guestUUID) != nil && time.Since(began) < time.Minute { // as the guard does
						time.Sleep(time.Second)
						w.silent = map[ft.HostID]bool{"y": w.cut["y"]} // membership takes a moment
					}
					if took := time.Since(began); took > 5*time.Second || q.Run != "paused" || q.Mode != "none" {
						t.Errorf("after %v it is %s, in COLO as %q: want it to stand, alone", took, q.Run, q.Mode)
					}
				}
				if first {
					halt()
				}
				w.cut["y"] = true
				halt()
				if err := e.GoOn(t.Context(), guestUUID); err != nil || q.Run != "running" {
					t.Errorf("%v: it is %s, want it to go on", err, q.Run)
				}
				wantGenerations(t, q, 1, 1)
			})
		})
	}
}

// writing is a host whose guest has a write under way to a silent copy. After a `stop`, QEMU answers nothing until that
// write has failed.
type writing struct {
	*host
	ends    time.Time // when the write fails
	stopped time.Time // when QEMU began to carry out `stop`
	full    bool      // libvirt has no thread left that could pass a command on
	hangs   bool      // QEMU is busy with something else
	sent    int       // number of `stop`s
}

type writingSession struct {
	Session
	h *writing
}

func (h *writing) OpenSession(ctx context.Context, uuid string) (Session, error) {
	s, err := h.host.OpenSession(ctx, uuid)
	return writingSession{s, h}, err
}

func (h *writing) Occupied(context.Context, string) (time.Duration, error) {
	if h.stopped.IsZero() || !time.Now().Before(h.ends) {
		return 0, nil
	}
	return time.Since(h.stopped), nil
}

func (s writingSession) QMP(ctx context.Context, command string, in, out any) error {
	h := s.h
	if command == "stop" {
		h.sent++
	}
	waits := h.hangs || !h.stopped.IsZero() || command == "stop"
	if command == "stop" && h.stopped.IsZero() && !h.full && !h.hangs {
		h.stopped = time.Now()
		if err := s.Session.QMP(ctx, command, in, out); err != nil {
			return err
		}
	}
	if !waits || !time.Now().Before(h.ends) {
		return s.Session.QMP(ctx, command, in, out)
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Until(h.ends)):
		return s.Session.QMP(ctx, command, in, out)
	}
}

// QEMU pauses a guest at once, but answers only when the writes to a silent copy have failed. That is soon enough for the
// watchdog, if it is certain that QEMU is at it.
func TestAGuestIsPausedBeforeItsQEMUAnswers(t *testing.T) {
	for name, tt := range map[string]struct {
		full, hangs bool
		paused      bool
	}{
		"it writes to a silent copy":           {paused: true},
		"libvirt does not pass the command on": {full: true},
		"QEMU hangs for another reason":        {hangs: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, mirrorShapes["one disk"])
				if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				h := &writing{host: w.hosts["p"], ends: began.Add(20 * time.Second), full: tt.full, hangs: tt.hangs}
				if tt.hangs {
					h.stopped = began // with another command
				}
				e := w.engine(t, "p")
				e.o.Hypervisor = h
				halt := func() error {
					ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
					defer cancel()
					return e.Halt(ctx, guestUUID)
				}
				for time.Since(began) < 15*time.Second {
					if err := halt(); (err == nil) != tt.paused || tt.paused && time.Since(began) > 15*time.Second {
						t.Fatalf("after %v: %v, want it paused: %v", time.Since(began), err, tt.paused)
					}
					time.Sleep(time.Second)
				}
				if tt.paused && h.sent != 1 {
					t.Errorf("stop was sent %d times: each one occupies a thread of libvirt", h.sent)
				}
				time.Sleep(time.Until(h.ends))
				h.full, h.hangs = false, false
				if err := halt(); err != nil || w.primary().Run != "paused" {
					t.Errorf("after the write has failed: %v, it is %s", err, w.primary().Run)
				}
			})
		})
	}
}

// A guest must be halted at a moment when an order has paused it. The order ends, and does not resume the guest, which may
// be started elsewhere. If only the agent is told to stop, the guest continues.
func TestAnInterruptedOrderDoesNotResumeAHaltedGuest(t *testing.T) {
	for name, tt := range map[string]struct {
		first, next ft.Order
		halted      bool
	}{
		"COLO, halted":       {coloOrder("", "x"), coloOrder("x", "y"), true},
		"COLO, agent ends":   {coloOrder("", "x"), coloOrder("x", "y"), false},
		"mirror, halted":     {mirrorOrder("", "x"), mirrorOrder("x", "y"), true},
		"mirror, agent ends": {mirrorOrder("", "x"), mirrorOrder("x", "y"), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, mirrorShapes["one disk"])
				if _, err := w.carry(t.Context(), t, tt.first, false); err != nil {
					t.Fatal(err)
				}
				ctx, interrupt := context.WithCancel(t.Context())
				defer interrupt()
				q := w.primary()
				q.Before = func(command string) {
					if command == "stop" {
						interrupt()
					}
				}
				e := w.engine(t, "p")
				e.o.Halted = func(string) bool { return tt.halted && ctx.Err() != nil }
				if err := e.Carry(ctx, tt.next, false, func(ft.OrderStatus) {}, func() *ft.Refusal { return nil }); err == nil || ctx.Err() == nil {
					t.Fatalf("%v: the order was not interrupted", err)
				}
				q.Before = nil
				if runs := q.Run == "running"; runs == tt.halted {
					t.Errorf("after the order it is %s", q.Run)
				}
				if err := e.Halt(t.Context(), guestUUID); err != nil || q.Run != "paused" {
					t.Errorf("halted: %v, it is %s", err, q.Run)
				}
				if err := e.GoOn(t.Context(), guestUUID); err != nil || q.Run != "running" {
					t.Errorf("the leader lets it continue: %v, it is %s", err, q.Run)
				}
			})
		})
	}
}

// The same while the copy of a mirrored guest gets a new disk, which no order does.
func TestAHaltedGuestStaysPausedWhileItsCopyGetsADisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withCopy(t, mirrorShapes["one disk"])
		w.hosts["p"].Attach(guestUUID, added, 1)
		q, e, halted := w.primary(), w.engine(t, "p"), false
		e.o.Halted = func(string) bool { return halted }
		q.Before = func(command string) { halted = halted || command == "stop" }
		if err := e.Update(t.Context(), guestUUID); err != nil || !halted || q.Run != "paused" {
			t.Errorf("%v: halted %v, it is %s", err, halted, q.Run)
		}
		if err := e.GoOn(t.Context(), guestUUID); err != nil || q.Run != "running" {
			t.Errorf("the leader lets it continue: %v, it is %s", err, q.Run)
		}
	})
}
