package protect

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"ftagent/internal/ft"
)

// restarting is a host whose libvirtd can be away. All sessions end then.
type restarting struct {
	*host

	mu   sync.Mutex
	away bool
	open []*endingSession
}

// endingSession answers nothing after it has ended.
type endingSession struct {
	Session
	ended atomic.Bool
}

func (s *endingSession) QMP(ctx context.Context, command string, in, out any) error {
	if s.ended.Load() {
		return errors.New("the connection to libvirt has ended")
	}
	return s.Session.QMP(ctx, command, in, out)
}

func (r *restarting) OpenSession(ctx context.Context, uuid string) (Session, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.away {
		return nil, errors.New("cannot connect to libvirt: connection refused")
	}
	s, err := r.host.OpenSession(ctx, uuid)
	if err != nil {
		return nil, err
	}
	e := &endingSession{Session: s}
	r.open = append(r.open, e)
	return e, nil
}

func (r *restarting) restart(takes time.Duration) {
	r.mu.Lock()
	r.away = true
	for _, s := range r.open {
		s.ended.Store(true)
		s.Close()
	}
	r.open = nil
	r.mu.Unlock()
	time.Sleep(takes)
	r.mu.Lock()
	r.away = false
	r.mu.Unlock()
}

// watched runs a watch over the mirrored guest of a host until stop is called. While the copy's host is silent, the watch
// finds the copy lost, and asks with free whether the guest may leave it.
func watched(t *testing.T, hv Hypervisor, silent func() bool, free func() error) (stop func()) {
	t.Helper()
	watch, err := NewWatch(WatchOptions{
		Hypervisor: hv, Settings: Settings{CheckpointDelay: 5 * time.Second, HangAfter: 3 * time.Second, FenceAfter: 10 * time.Second},
		Vouches: func(context.Context, ft.HostID, string) bool { return true },
		Silent:  func(context.Context, ft.HostID) bool { return silent() },
		Free:    func(context.Context, string, ft.PairMark) error { return free() }, Log: zerolog.Nop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- watch.Run(ctx) }()
	return func() {
		cancel()
		<-done
	}
}

// Writes to a copy may fail while libvirtd restarts, and nobody hears of it. If they have waited for long, the guest
// leaves the copy as soon as the leader can confirm that, although the copy seems to be well again.
func TestWritesThatFailUnheard(t *testing.T) {
	for cut, want := range map[time.Duration]ft.Protection{3 * time.Second: ft.ProtectionProtected, 12 * time.Second: ft.ProtectionUnprotected} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, mirrorShapes["one disk"])
			if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			var silent atomic.Bool
			p := &restarting{host: w.hosts["p"]}
			stop := watched(t, p, silent.Load, func() error {
				if silent.Load() {
					return errors.New("no leader")
				}
				return nil
			})
			time.Sleep(5 * time.Second)
			silent.Store(true)
			time.AfterFunc(cut, func() { silent.Store(false) })
			time.Sleep(2500 * time.Millisecond)
			p.restart(12 * time.Second)
			time.Sleep(5 * time.Second)
			stop()
			if got := p.mark().Replication.State; got != want {
				t.Errorf("cut off for %v: its metadata say %v, want %v", cut, got, want)
			}
		})
	}
}

// The leader may have recorded that a copy is obsolete, although its answer was lost. The guest leaves that copy, even if
// it is well again, because nobody could start it.
func TestAnAnswerThatIsLost(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want ft.Protection
	}{
		{context.DeadlineExceeded, ft.ProtectionUnprotected},
		{&ft.Fault{Code: ft.FaultUnavailable, Text: "no leader is known", Undone: true}, ft.ProtectionProtected},
		{&ft.Refusal{Code: ft.RefusedFenced}, ft.ProtectionProtected},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, mirrorShapes["one disk"])
			if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
				t.Fatal(err)
			}
			begin := time.Now()
			silent := func() bool { return time.Since(begin) < apartFor+2*watchEvery }
			stop := watched(t, w.hosts["p"], silent, func() error {
				if silent() {
					return tt.err
				}
				return nil
			})
			time.Sleep(15 * time.Second)
			stop()
			if got := w.hosts["p"].mark().Replication.State; got != tt.want {
				t.Errorf("%v: its metadata say %v, want %v", tt.err, got, tt.want)
			}
		})
	}
}

// The ledger says that a copy is obsolete as soon as the leader allows the guest to leave it. If QEMU does not answer at
// that moment, the guest leaves the copy afterwards, even if it is well again: nobody could start it.
func TestACopyThatIsObsoleteIsLeftLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		begin := time.Now()
		silent := func() bool { return time.Since(begin) < apartFor+2*watchEvery }
		q := w.hosts["p"].qemu()
		hangs := func(yes bool) {
			w.Lock()
			defer w.Unlock()
			q.Hangs = yes
		}
		stop := watched(t, w.hosts["p"], silent, func() error {
			if silent() {
				hangs(true)
				time.AfterFunc(2*time.Minute, func() { hangs(false) })
			}
			return nil
		})
		time.Sleep(3 * time.Minute)
		stop()
		if got := w.hosts["p"].mark().Replication.State; got != ft.ProtectionUnprotected {
			t.Errorf("its metadata say %v, and no leader would start the copy", got)
		}
	})
}

// An order that failed has given up its copy, and QEMU did not answer when the guest was to leave it. The guest leaves it later. It
// must not count as protected, because then nobody would make another copy.
func TestACopyThatWasGivenUpIsLeftLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mirrorShapes["one disk"])
		if _, err := w.carry(t.Context(), t, mirrorOrder("", "x"), false); err != nil {
			t.Fatal(err)
		}
		p := w.hosts["p"]
		mark, m := *p.mark(), *p.mark().Replication
		m.State, mark.Replication = ft.ProtectionUnprotected, &m
		if err := p.SetPair(t.Context(), guestUUID, &mark); err != nil {
			t.Fatal(err)
		}
		stop := watched(t, p, func() bool { return false }, func() error { return nil })
		time.Sleep(5 * time.Second)
		stop()
		if all, others, err := NewPrimary(mustSession(t, p)).copies(t.Context(), 1); err != nil || len(all)+len(others) > 0 || w.primary().Run != "running" {
			t.Errorf("%v, it is %s and has the copies %v, %v: want it to run alone", err, w.primary().Run, all, others)
		}
	})
}
