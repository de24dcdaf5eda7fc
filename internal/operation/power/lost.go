package power

import (
	"cmp"
	"context"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

// This file finds the guests for a failover of several.

// Takeover is one entry in the result of a failover of several guests. It describes a pair (a guest with its replicas) whose
// primary is lost, and whether the pair is failed over.
type Takeover struct {
	Pair string    `json:"pair"`           // the pair's name
	Name string    `json:"-"`              // the pair's display name
	From ft.HostID `json:"from,omitempty"` // the lost host of the primary
	To   ft.HostID `json:"to,omitempty"`   // the host whose secondary takes over
	// SkipReason is the reason why the pair is not failed over. It is omitted if the pair is failed over.
	SkipReason string `json:"why,omitempty"`
	// CheckFirst says what to check first, because the guest may still run on the lost host.
	CheckFirst string `json:"look,omitempty"`
	// SideEffects describes the side effects of the failover, for example that it starts a guest that was shut off.
	SideEffects string `json:"changes,omitempty"`
	// Notes list what stays behind on the lost host, such as the guest's snapshots.
	Notes []string `json:"notes,omitempty"`

	priority int
}

// LostPrimaries returns the pairs whose primaries are lost, each with the leader's assessment of a failover with the options in
// request. If target is not empty, only primaries on that host or in that fault domain are included.
func LostPrimaries(ctx context.Context, l Leader, s overview.Status, target string, request wire.FailoverRequest) ([]Takeover, error) {
	all := lostPrimaries(s)
	if target != "" {
		snapshot, err := l.Snapshot(ctx) // Only the snapshot has the fault domains.
		if err != nil {
			return nil, err
		}
		hosts, err := operation.SelectHosts(snapshot, "failover: ", target)
		if err != nil {
			return nil, err
		}
		all = slices.DeleteFunc(all, func(t Takeover) bool { return !slices.Contains(hosts, t.From) })
	}
	all = phrase.ByName(all, func(t *Takeover) string { return t.Pair }) // Sort, so that duplicates are adjacent.
	all = slices.CompactFunc(all, func(a, b Takeover) bool { return a.Pair == b.Pair })
	pairs := s.PairsByName()
	operation.InParallel(len(all), func(i int) {
		all[i].Name = all[i].Pair
		if p := pairs[all[i].Pair]; p != nil {
			all[i].Name = p.Called()
		}
		all[i].assess(ctx, l, request)
	})
	return all, ctx.Err()
}

// assess adds the leader's assessment of the failover.
func (t *Takeover) assess(ctx context.Context, l Leader, request wire.FailoverRequest) {
	v, err := l.FailoverStatus(ctx, t.Pair)
	if err != nil {
		t.SkipReason = err.Error()
		return
	}
	if f := v.Record.Failover; f != nil && f.From == t.From && isUnderWayOrDone(v.Record) { // The command then only waits for it.
		t.To = f.To
		return
	}
	t.To = v.To
	t.SkipReason = whyNoFailover(v, request)
	t.CheckFirst = v.CheckFirst
	t.SideEffects = v.SideEffects
	if v.Protection != nil && t.SkipReason == "" {
		t.priority = v.Protection.Start.Priority
		t.Notes = v.Protection.LeftOn(t.From)
	}
}

// isUnderWayOrDone reports whether a guest's last failover is starting it, or has brought it to its current host, after a failure.
func isUnderWayOrDone(record ft.FailoverRecord) bool {
	f := record.Failover
	hasArrived := f.Phase == ft.FailoverDone && record.Host == f.To
	return !f.Kind().Planned() && (record.FailoverInProgress() || hasArrived)
}

// lostPrimaries returns the pairs whose primaries are lost according to the status. A pair may appear twice.
func lostPrimaries(s overview.Status) (all []Takeover) {
	for _, a := range s.Alarms { // Alarms name the pairs that the leader would fail over.
		if a.Code == ft.AlarmFailover && a.Pair != "" {
			all = append(all, Takeover{Pair: a.Pair, From: a.Host})
		}
	}
	for _, p := range s.Pairs { // This also finds the pairs that have to wait, or that cannot be failed over.
		if (p.Lost == overview.LostPrimary || p.Lost == overview.LostBoth) && p.Primary != nil {
			all = append(all, Takeover{Pair: p.Name, From: p.Primary.Host})
		}
	}
	return all
}

// whyNoFailover returns the reason why the leader would refuse the failover, or an empty string if it would accept it. The
// leader reports two kinds of objection as text: one that nothing overrides, and one that --force overrides.
func whyNoFailover(v wire.FailoverView, r wire.FailoverRequest) string {
	switch {
	case v.UnsafeReason != "":
		return v.UnsafeReason
	case v.To == "":
		return "no replica is available to take over"
	case !r.Force && (v.ForceReason != "" || v.Mode == "off"):
		return cmp.Or(v.ForceReason, "failover.mode is off") + " (" + wire.LosslessFirst(v.LosslessAdvice, "use --force to do it anyway") + ")"
	}
	return ""
}

// FailoverOfAll returns the goal that fails over each pair whose SkipReason is empty, the most important one first.
func FailoverOfAll(s overview.Status, all []Takeover, force bool) *Failover {
	goal := &Failover{Several: true, Force: force}
	due := Accepted(all)
	for _, t := range due {
		goal.expected = append(goal.expected, planner.Route{Pair: t.Pair, To: t.To})
	}
	slices.SortStableFunc(due, func(a, b Takeover) int { return cmp.Compare(b.priority, a.priority) })
	guests := operation.IndexGuests(s)
	for _, t := range due {
		goal.Guests = append(goal.Guests, operation.Guest{UUID: guests.Of(t.Pair).UUID, Name: t.Name, Pair: t.Pair})
		goal.From = append(goal.From, t.From)
	}
	return goal
}

// Accepted returns the entries whose guests are failed over.
func Accepted(all []Takeover) []Takeover {
	return slices.DeleteFunc(slices.Clone(all), func(t Takeover) bool { return t.SkipReason != "" })
}

// NotFailedOver returns the error for the guests that stay down, or nil if there are none.
func NotFailedOver(all []Takeover) error {
	n := len(all) - len(Accepted(all))
	if n == 0 {
		return nil
	}
	return exit.New(exit.Failed, phrase.CountOf(n, "guest is", "guests are")+" not failed over", "ftctl status shows what each guest is waiting for, and what to do")
}
