package power_test

import (
	"context"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/operationtest"
)

// rebootTakes is how long a host needs to answer the request for a reboot.
const rebootTakes = 2 * time.Second

// hosts adds power requests to the fake leader. Its fields are guarded by the leader's lock.
type hosts struct {
	operation.Cluster
	l *operationtest.Leader
	// abort has an entry for each guest that is starting or shutting down.
	abort map[string]func()
	// refusals has the answers to a guest's next requests.
	refusals map[string][]error
	// deaf has the guests that accept a request, but stay as they are.
	deaf map[string]bool
	// describe, if not nil, changes the status of each guest.
	describe func(*overview.GuestStatus, *overview.PairStatus)
}

// newHosts returns a cluster with guests on host-a that are all in one state.
func newHosts(state overview.Service, names ...string) *hosts {
	h := &hosts{abort: map[string]func(){}, refusals: map[string][]error{}, deaf: map[string]bool{}}
	var guests []*operationtest.Guest
	for _, name := range names {
		g := operationtest.Protected(name, "host-a", "host-b")
		g.State = state
		guests = append(guests, g)
	}
	h.l = operationtest.NewLeader(guests...)
	h.l.Cluster = h
	h.l.Describe = func(s *overview.Status) {
		s.AfterTimeoutS = 60
		for i := 0; h.describe != nil && i < len(s.Guests); i++ {
			h.describe(&s.Guests[i], &s.Pairs[i])
		}
	}
	return h
}

// show changes how the status describes the guests.
func (h *hosts) show(describe func(*overview.GuestStatus, *overview.PairStatus)) {
	h.l.Lock()
	defer h.l.Unlock()
	h.describe = describe
	h.l.Report()
}

// startAfter makes each guest that is a key start after the guest that is its value.
func startAfter(first map[string]string) func(*overview.GuestStatus, *overview.PairStatus) {
	return func(g *overview.GuestStatus, p *overview.PairStatus) {
		if other := first[g.Name]; other != "" {
			p.Protection.Start.After = []string{other}
		}
	}
}

func (h *hosts) count(event string) int {
	h.l.Lock()
	defer h.l.Unlock()
	return h.l.Count(event)
}

func (h *hosts) Power(ctx context.Context, r wire.PowerRequest) (wire.PowerResponse, error) {
	response, err := h.order(ctx, r)
	if err == nil && r.Do == wire.PowerReboot && !api.IsDryRun(ctx) {
		err = clock.Sleep(ctx, rebootTakes)
	}
	return response, err
}

func (h *hosts) order(ctx context.Context, r wire.PowerRequest) (wire.PowerResponse, error) {
	h.l.Lock()
	defer h.l.Unlock()
	g := h.l.Guest(r.Pair)
	if g.State == overview.ServiceDown {
		return wire.PowerResponse{}, &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseNoPrimaryHost, Text: g.Name + " last ran on a lost host"}
	}
	if api.IsDryRun(ctx) {
		return wire.PowerResponse{}, nil
	}
	if refusals := h.refusals[g.Name]; len(refusals) > 0 {
		h.refusals[g.Name] = refusals[1:]
		return wire.PowerResponse{}, refusals[0]
	}
	want := overview.ServiceOff
	if r.Do == wire.PowerStart {
		want = overview.ServiceRunning
	}
	response := wire.PowerResponse{Pair: g.Name, Host: g.Host, Changed: g.State != want}
	if abort := h.abort[g.Name]; abort != nil && r.Do == wire.PowerDestroy {
		abort()
		delete(h.abort, g.Name)
	}
	if !response.Changed || h.abort[g.Name] != nil {
		return response, nil
	}
	h.l.Begin("%s of %s", r.Do, g.Name)
	if r.Do != wire.PowerReboot && !h.deaf[g.Name] {
		h.abort[g.Name] = h.l.Work(operationtest.WorkTime, func() {
			delete(h.abort, g.Name)
			g.State = want
			h.l.Change("%s is %s", g.Name, want)
		})
	}
	return response, nil
}

func (h *hosts) scope(names ...string) (scope operation.Scope) {
	for _, name := range names {
		scope.Guests = append(scope.Guests, h.l.Guest(name).Ref())
	}
	return scope
}
