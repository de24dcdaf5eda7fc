package loop

import (
	"reflect"
	"slices"
	"sync"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/status"
	"ftagent/internal/leader/view"
)

// This file lets requests that arrive together share one view and one status, each of which takes time in proportion to the
// size of the cluster. A result is reused only if all of its inputs except the clock are unchanged, so it is never based on older
// reports or an older ledger than a new one would. Steps, the decisions on leases, and failovers build their own views.

// lastResult holds the latest result of an expensive function.
type lastResult[In, Out any] struct {
	mu      sync.Mutex
	inputs  In
	output  Out
	builtAt time.Time
}

// get returns the last result if it was built from equal inputs at most maxAge ago, and otherwise calls build. It also returns
// the time at which the result was built. The comparison is cheap, because unchanged inputs share their memory.
func (r *lastResult[In, Out]) get(now time.Time, maxAge time.Duration, inputs In, build func() Out) (Out, time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.builtAt).Abs() > maxAge || !reflect.DeepEqual(r.inputs, inputs) {
		r.output = build()
		r.inputs, r.builtAt = inputs, now
	}
	return r.output, r.builtAt
}

// withoutClock returns the inputs without the times that differ at every call.
func withoutClock(in view.Inputs) view.Inputs {
	in.Now = time.Time{}
	in.Members = slices.Clone(in.Members)
	for i := range in.Members {
		if in.Members[i].State == ft.StateAlive {
			in.Members[i].LastSeen = time.Time{}
		}
	}
	return in
}

// View returns a view of the cluster with the latest reports. The caller may change the elements of its lists, but nothing to
// which those refer.
func (c *Core) View() ft.View {
	v, _ := c.SharedView()
	v.Hosts = slices.Clone(v.Hosts)
	v.Protected = slices.Clone(v.Protected)
	v.Alarms = slices.Clone(v.Alarms)
	v.Snapshot.Hosts = slices.Clone(v.Snapshot.Hosts)
	v.Snapshot.Pairs = slices.Clone(v.Snapshot.Pairs)
	return v
}

// SharedView returns a view that must not be modified, and the time as of which it was built.
func (c *Core) SharedView() (ft.View, time.Time) {
	in := c.Inputs()
	return c.lastView.get(in.Now, view.Pace(in.Reports), withoutClock(in), func() ft.View { return view.Build(in) })
}

// statusInputs are the inputs of Options.Status, without the clock.
type statusInputs struct {
	View  view.Inputs
	State leader.State
}

// wholeStatus is a status of all guests, with what it was built from.
type wholeStatus struct {
	ft.Whole
	status overview.Status
	view   ft.View // view is the leader's own, whereas Whole.View is the one that operators see.
	state  leader.State
	at     time.Time
}

// SharedStatus returns a status that must not be modified, and the time as of which it was built.
func (c *Core) SharedStatus() (overview.Status, time.Time) {
	whole := c.sharedStatus(view.Pace(c.Inputs().Reports))
	return whole.status, whole.at
}

// sharedStatus returns a status that was built from the current inputs, at most maxAge ago.
func (c *Core) sharedStatus(maxAge time.Duration) *wholeStatus {
	in, state := c.Inputs(), c.StateWith(c.o.Raft.Ledger())
	inputs := statusInputs{withoutClock(in), state}
	inputs.State.Settings.Failover.HasFence = nil // Functions cannot be compared.
	whole, _ := c.lastStatus.get(in.Now, maxAge, inputs, func() *wholeStatus {
		built := &wholeStatus{view: view.Build(in), state: state, at: in.Now}
		built.View = status.Shown(in.Now, state, built.view.WithoutSelftests())
		built.Records = in.Records
		built.status = c.o.Status(built.view, state.Ledger)
		built.Shortages = built.status.ShortagesByPair()
		c.newestStatus.Store(built)
		return built
	})
	return whole
}
