package syncrep_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/rs/zerolog"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/syncrep"
)

const raised = ft.Tolerance(10 * time.Second)

// tolerate restarts the agent with a tolerance, and lets it get a promise.
func (w *world) tolerate(own ft.Tolerance) {
	w.stop()
	w.tolerance = own
	w.start()
	time.Sleep(time.Second)
}

func (w *world) promise(ctx context.Context, _ ft.HostID) (given ft.Tolerance, err error) {
	err = w.atHost(ctx, "web", 1, func(r *copyOf) error {
		given = r.promises
		return nil
	})
	return given, err
}

func TestALeaseIsAsLongAsBothHostsAllow(t *testing.T) {
	for _, tt := range []struct {
		name       string
		own, gives ft.Tolerance
		then       func(*copyOf)
		after      time.Duration
		want       ft.Tolerance
	}{
		{name: "both have raised it", own: raised, gives: raised, want: raised},
		{name: "the replica's host has more", own: raised, gives: 2 * raised, want: raised},
		{name: "it has less", own: 2 * raised, gives: raised, want: raised},
		{name: "only it has raised it", gives: raised},
		{name: "only the guest's host has raised it", own: raised},
		{name: "it lowers it", own: 2 * raised, gives: 2 * raised, then: func(r *copyOf) { r.promises = raised }, after: 6 * time.Second, want: raised},
		{name: "it returns to the default", own: raised, gives: raised, then: func(r *copyOf) { r.promises = 0 }, after: 6 * time.Second},
		{name: "its agent is restarting", own: raised, gives: raised, then: func(r *copyOf) { r.agent = absent }, after: time.Minute, want: raised},
		{name: "the lease would outlast its promise", own: raised, gives: raised, then: func(r *copyOf) { r.agent = absent }, after: 170 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world, r *copyOf) {
				w.do(func() { r.promises = tt.gives })
				if w.tolerate(tt.own); tt.then != nil {
					w.do(func() { tt.then(r) })
				}
				time.Sleep(tt.after)
				w.PollRelay(t.Context())
				died := time.Now()
				w.do(r.dies)
				w.after(tt.want.HeartbeatTimeout()-100*time.Millisecond, 0, r)
				if got := w.Status("web").LeaseUntil.Sub(died); got != tt.want.Lease() {
					t.Errorf("the lease lasts for %v, want %v", got, tt.want.Lease())
				}
				w.after(time.Second, 1)
			})
		})
	}
}

// The replica's host may have started the guest after the short wait, and got its new setting since.
func TestAPromiseDoesNotProlongAnEarlierHeartbeat(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, r *copyOf) {
		w.do(func() { w.leader = hangs })
		w.stop()
		w.tolerance, w.promised = raised, func(context.Context, ft.HostID) (ft.Tolerance, error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			return r.promises, nil
		}
		w.start()
		time.Sleep(time.Second)
		died := time.Now()
		w.do(func() { r.silent, r.primaryRevoked, r.promises = died, true, raised })
		w.after(time.Minute, 0, r)
		if got := w.Status("web").LeaseUntil.Sub(died); got != ft.DefaultTolerance.Lease() {
			t.Errorf("the lease lasts for %v, want %v", got, ft.DefaultTolerance.Lease())
		}
	})
}

// fullStore stores nothing more.
type fullStore struct{ statefile.Store }

func (fullStore) Write(string, []byte) error { return errors.New("no space left") }

func TestAHostKeepsThePromisesOfItsLastAgent(t *testing.T) {
	disk, now := new(statefile.Memory), time.Now()
	for _, step := range []struct {
		name           string
		own            ft.Tolerance
		full, damaged  bool
		runs           time.Duration
		gives, longest ft.Tolerance
	}{
		{name: "the default"},
		{name: "raised, and that cannot be stored", own: raised, full: true},
		{name: "raised", own: raised, gives: raised, longest: raised},
		{name: "lowered", runs: 3*time.Minute + 20*time.Second, longest: raised},
		{name: "restarted again", longest: raised},
		{name: "the promises have ended", runs: 4 * time.Minute},
		{name: "restarted after that"},
		{name: "its file is damaged", own: raised, damaged: true, gives: raised, longest: ft.MaxTolerance},
	} {
		var store statefile.Store = disk
		if step.full {
			store = fullStore{disk}
		}
		if step.damaged {
			disk.Write("tolerance.json", nil)
		}
		p := syncrep.OpenPromises(now, step.own, store, zerolog.Nop())
		now = now.Add(step.runs)
		if gives, longest := p.Current(), p.Longest(now); gives.Extra() != step.gives.Extra() || longest.Extra() != step.longest.Extra() {
			t.Errorf("%s: it promises %v and waits out %v, want %v and %v", step.name, gives, longest, step.gives, step.longest)
		}
	}
}

func TestSilencesAreRemembered(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world, r *copyOf) {
		check := func(when string, want ...wire.Silence) {
			t.Helper()
			if diff := cmp.Diff(want, w.Silences(time.Now()), cmpopts.EquateApprox(0, 0.3), cmpopts.IgnoreFields(wire.Silence{}, "AgoS")); diff != "" {
				t.Errorf("%s (-want +got):\n%s", when, diff)
			}
		}
		w.do(r.disconnects)
		w.after(3*time.Second, 0, r)
		check("a closed connection")
		for _, d := range []time.Duration{1500 * time.Millisecond, time.Second} {
			w.do(r.dies)
			time.Sleep(d)
			w.do(func() { r.silent, r.agent = time.Time{}, answers })
			w.after(time.Second, 0, r)
		}
		ended := wire.Silence{Of: "host-b", LengthS: 1.5}
		check("two short ones", ended)
		w.do(r.dies)
		w.after(3*time.Second, 1)
		check("a loss", ended, wire.Silence{Of: "host-b", LengthS: 2, Lost: true})
		if got := w.Silences(time.Now().Add(8 * 24 * time.Hour)); got != nil {
			t.Errorf("after eight days: %v, want none", got)
		}
	})
}
