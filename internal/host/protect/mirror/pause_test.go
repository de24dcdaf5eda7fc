package mirror_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/colo"
	"ftagent/internal/sim/protecttest"
)

// QEMU pauses a guest at once, but answers only when the writes to a silent replica have failed. That is soon enough for the
// watchdog, if it is certain that QEMU is at it.
func TestAGuestIsPausedBeforeItsQEMUAnswers(t *testing.T) {
	for name, tt := range map[string]struct {
		full, dumps, hangs bool
		unheard            int
		paused             bool
	}{
		"it writes to a silent replica":        {paused: true},
		"libvirt does not pass the command on": {full: true},
		"a job of libvirt admits only QMP":     {dumps: true, paused: true},
		"QEMU hangs for another reason":        {hangs: true},
		"libvirt misses one question":          {unheard: 1, paused: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
				if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder("", "x"), false); err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				h := &writing{Host: w.Hosts["p"], ends: began.Add(20 * time.Second), full: tt.full, dumps: tt.dumps, hangs: tt.hangs, unheard: tt.unheard}
				if tt.hangs {
					h.stopped = began // with another command
				}
				e := w.Engine(t, "p")
				e.Hypervisor = h
				pause := func() error {
					ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
					defer cancel()
					return e.PausePrimary(ctx, protecttest.GuestUUID)
				}
				for time.Since(began) < 15*time.Second {
					if err := pause(); (err == nil) != tt.paused || tt.paused && time.Since(began) > 15*time.Second {
						t.Fatalf("after %v: %v, want it paused: %v", time.Since(began), err, tt.paused)
					}
					time.Sleep(time.Second)
				}
				if h.sent != 1 {
					t.Errorf("Suspend was sent %d times: each one occupies a thread of libvirt", h.sent)
				}
				if q := w.Primary(); q.LinksDown == tt.dumps || tt.paused && q.Run != "paused" {
					t.Errorf("it is %s, off the network: %v", q.Run, q.LinksDown)
				}
				time.Sleep(time.Until(h.ends))
				h.full, h.hangs = false, false
				if err := pause(); err != nil || w.Primary().Run != "paused" {
					t.Errorf("after the write has failed: %v, it is %s", err, w.Primary().Run)
				}
				if err := w.Engine(t, "p").ResumePrimary(t.Context(), protecttest.GuestUUID); err != nil || w.Primary().LinksDown {
					t.Errorf("its lease is back: %v, it is off the network: %v", err, w.Primary().LinksDown)
				}
			})
		})
	}
}

// libvirt pauses the guest, so a new disk for its replica does not resume it. Only the agent's own pause is undone.
func TestAPausedGuestStaysPausedWhileItsReplicaGetsADisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withCopy(t, protecttest.MirrorShapes["one disk"])
		w.Hosts["p"].Attach(protecttest.GuestUUID, added, 1)
		q, e := w.Primary(), w.Engine(t, "p")
		if err := e.PausePrimary(t.Context(), protecttest.GuestUUID); err != nil {
			t.Fatal(err)
		}
		lease := protect.LeaseOf(protecttest.Expires(func() bool { return true }), protecttest.GuestUUID)
		if err := e.Update(t.Context(), lease, protecttest.GuestUUID); err != nil || q.Run != "paused" {
			t.Errorf("%v: it is %s", err, q.Run)
		}
		if g, err := e.Hypervisor.Guest(t.Context(), protecttest.GuestUUID); err != nil || g.State != ft.GuestPaused {
			t.Errorf("%v: libvirt says that it is %v", err, g.State)
		}
		if err := e.ResumePrimary(t.Context(), protecttest.GuestUUID); err != nil || q.Run != "running" {
			t.Errorf("its lease is back: %v, it is %s", err, q.Run)
		}
	})
}

// libvirt keeps a thread for each command that waits, also if the agent has given up.
func TestNobodyKeepsAskingABlockedMonitor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := withCopy(t, protecttest.MirrorShapes["one disk"])
		h := &writing{Host: w.Hosts["p"], stopped: time.Now().Add(-2 * time.Second), ends: time.Now().Add(time.Hour), hangs: true}
		e := w.Engine(t, "p")
		e.Hypervisor = h
		watch := e.Watching(protecttest.Watch{
			Hypervisor: h, Settings: protect.Settings{CheckpointDelay: time.Second, HangAfter: time.Second},
			PeerHealthy: true,
			Drop:        func(ft.PairMetadata) error { return nil },
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_ = e.PausePrimary(ctx, protecttest.GuestUUID) // it cannot succeed
		_ = e.Answers(ctx, protecttest.GuestUUID)
		_ = watch.Run(ctx)
		if health, _ := watch.Health(protecttest.GuestUUID); h.asked > 0 || !health.Hangs {
			t.Errorf("%d commands wait, and the watch says that QEMU hangs: %v", h.asked, health.Hangs)
		}
	})
}

// writing is a host whose guest has a write under way to a silent replica. After a `stop`, QEMU answers nothing until that
// write has failed.
type writing struct {
	*protecttest.Host
	ends    time.Time // when the write fails
	stopped time.Time // when QEMU began to carry out `stop`
	full    bool      // libvirt has no thread left that could pass a command on
	dumps   bool      // a job of libvirt excludes Suspend
	asked   int       // number of commands that had to wait
	hangs   bool      // QEMU is busy with something else
	sent    int       // number of calls of Suspend
	unheard int       // number of calls of MonitorBusyFor that fail after the `stop`
}

type writingSession struct {
	protect.Session
	h *writing
}

func (w *writing) OpenSession(ctx context.Context, uuid string) (protect.Session, error) {
	s, err := w.Host.OpenSession(ctx, uuid)
	return writingSession{s, w}, err
}

func (w *writing) MonitorBusyFor(context.Context, string) (time.Duration, error) {
	if w.stopped.IsZero() || !time.Now().Before(w.ends) {
		return 0, nil
	}
	if w.unheard > 0 {
		w.unheard--
		return 0, errors.New("libvirt does not answer")
	}
	return time.Since(w.stopped) + time.Millisecond - 1, nil // libvirt rounds both times down to milliseconds
}

func (s writingSession) Suspend(ctx context.Context) error {
	h := s.h
	if h.sent++; h.stopped.IsZero() && !h.full && !h.dumps && !h.hangs {
		h.stopped = time.Now()
		if err := s.Session.Suspend(ctx); err != nil {
			return err
		}
	}
	if err := h.wait(ctx); err != nil {
		return err
	}
	return s.Session.Suspend(ctx)
}

func (s writingSession) QMP(ctx context.Context, command string, in, out any) error {
	if h := s.h; h.hangs || !h.stopped.IsZero() || h.full && command == "stop" {
		h.asked++
		if err := h.wait(ctx); err != nil {
			return err
		}
	}
	return s.Session.QMP(ctx, command, in, out)
}

// wait returns when the write has ended.
func (w *writing) wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Until(w.ends)):
		return nil
	}
}

// Quorums are made before the disks move onto them, and deleted after they have left. An agent may be stopped in between.
func TestAGuestIsResumedBesideUnusedQuorums(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, protecttest.MirrorShapes["one disk"])
		q := w.Primary()
		p := colo.NewPrimary(q)
		err := errors.Join(p.PrepareQuorums(t.Context(), protecttest.MirrorShapes["one disk"].Disks), p.QEMU.Stop(t.Context()), p.QEMU.Resume(t.Context()))
		if err != nil || q.Run != "running" {
			t.Errorf("it is %s: %v", q.Run, err)
		}
	})
}
