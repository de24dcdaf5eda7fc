package control

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strconv"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/gossip"
	"ftagent/internal/leader/archives"
	"ftagent/internal/leader/control/loop"
	"ftagent/internal/leader/pause"
	"ftagent/internal/leader/plans"
	"ftagent/internal/leader/starts"
	"ftagent/internal/leader/status"
	"ftagent/internal/leader/view"
)

// This file answers the requests that read the cluster's state. The answers combine the view, which is the leader's picture of
// the cluster from the hosts' latest reports, with the ledger, which is the state that Raft replicates. A run is the execution
// of a plan of moves, and an order tells a host to execute one move.

// API implements the requests that only the leader can answer.
type API struct{ *Controller }

// leading returns the controller if this host leads, and otherwise ErrNotLeading.
func (b API) leading() (*Controller, error) {
	if !b.Leading() {
		return nil, loop.ErrNotLeading
	}
	return b.Controller, nil
}

// Status returns the cluster's status, without the guests of self-tests.
func (b API) Status(context.Context) (overview.Status, error) {
	l, err := b.leading()
	if err != nil {
		return overview.Status{}, err
	}
	v, _ := l.SharedView()
	return l.userStatus(v, l.Voter.Ledger()), nil
}

// ReadOnlyStatus is like Status, but the result is shared with other requests, and must not be modified.
func (b API) ReadOnlyStatus(context.Context) (overview.Status, error) {
	l, err := b.leading()
	if err != nil {
		return overview.Status{}, err
	}
	status, _ := l.SharedStatus()
	return status, nil
}

// status builds the cluster's status from a view and the ledger. The commands, the web UI, the notifications and the metrics
// all use its result, so they cannot disagree.
func (l *Controller) status(v ft.View, committed ledger.Ledger) overview.Status {
	state := l.StateWithRestorePoints(committed)
	now := time.Now()
	v = status.Shown(now, state, v)
	s := status.New(&v)
	s.Leader = &v.Leadership.Leader
	s.Term = v.Leadership.Term
	s.ViewAgeS = float64(v.Age.Milliseconds()) / 1000
	s.Settled = v.Unsettled.IsZero()
	s.Unsettled = v.Unsettled.String()
	s.Auto = &overview.AutoStatus{Mode: l.cfg().Policy.Mode, Held: l.Newest().Auto.Held, FailbackS: state.Settings.Auto.Failback.Seconds()}
	s.Failover = l.failoverTerms(len(v.Hosts))
	s.DefaultReplicas = l.defaultReplicas()
	s.DefaultKind, _ = l.kindOrDefault(ft.MechanismReplicated) // The setting was validated when the configuration was loaded.
	s.Alarms = append(s.Alarms, v.Alarms...)
	for i := range s.Hosts {
		if hv := v.Host(s.Hosts[i].Name); hv != nil {
			s.Hosts[i].Detail = hv.Detail
			s.Hosts[i].ShutsDown = hv.RecentShutdown
			s.Hosts[i].HostFacts = hv.HostFacts
			s.Hosts[i].CountDiskReserve(hv.Guests)
		}
		if after := state.Settings.StartsAfter(&v, s.Hosts[i].Name); after > state.Settings.Failover.PromoteAfter {
			s.Hosts[i].StartsAfterS = after.Seconds()
		}
	}
	s.CanFinishUpgrade = l.canFinishUpgrade(committed)
	s.Rules = committed.Rules
	s.CountOthers(&v)
	s.Brake = state.Braking(now).String()
	s.Alarms = append(s.Alarms, status.FailoverAlarms(state, &v.Snapshot)...)
	s.Alarms = append(s.Alarms, status.UnsupportedAlarms(&v)...)
	s.Alarms = append(s.Alarms, pause.Alarms(now, state, &v)...)
	s.Alarms = append(s.Alarms, l.aligner.IncompleteVoterAlarms(committed)...)
	s.Alarms = append(s.Alarms, l.aligner.DamagedVoterAlarms()...)
	s.Alarms = append(s.Alarms, orphanedMoveAlarms(committed.Run, &v)...)
	if run := committed.Run; run != nil {
		sum := run.Summary()
		s.Run = &sum
	}
	s.Controls = activeControls(committed.Controls, now)
	status.Publish(&s, now, state, &v)
	starts.Publish(&s, now, state, &v)
	l.publishArchiveReports(&s, &v, committed.ArchiveReports)
	s.GuestCount.Warn = l.cfg().Protect.WarnUnprotected
	return s
}

// failoverTerms returns the settings and delays by which this leader fails over when a host is lost in a cluster of n hosts.
func (l *Controller) failoverTerms(n int) *overview.FailoverTerms {
	f := l.cfg().Failover
	return &overview.FailoverTerms{
		Mode: f.Mode, LostAfterS: gossip.LostAfter(n, f.Tolerance()).Seconds(), PromoteAfterS: f.PromoteAfter.Seconds(), Voters: l.VoterHosts(),
		Fence: f.Mode == "auto" && l.AutoFenceCheck() != nil, RequireWatchdog: f.RequireWatchdog,
	}
}

// Snapshot returns the current view in the format of a snapshot file, without the guests of self-tests.
func (b API) Snapshot(context.Context) (ft.Snapshot, error) {
	l, err := b.leading()
	if err != nil {
		return ft.Snapshot{}, err
	}
	v := status.Shown(time.Now(), l.StateWith(l.Voter.Ledger()), l.View())
	return v.WithoutSelftests().Snapshot.Shown(), nil
}

// Run returns the progress of the current or latest run. id must be the ID of its plan, or "current".
func (b API) Run(_ context.Context, id string) (wire.RunView, error) {
	l, err := b.leading()
	if err != nil {
		return wire.RunView{}, err
	}
	run := b.Voter.Ledger().Run
	if run == nil || id != "current" && run.Plan.ID != id {
		why := reasons.PlanNotApplied.With(strconv.Quote(id))
		if id == "current" {
			why = reasons.NoPlanApplied.With()
		}
		return wire.RunView{}, why.Fault(ft.FaultInput)
	}
	return l.runView(run), nil
}

// runView returns a run together with the progress of its orders, as the hosts that execute them have reported it.
func (l *Controller) runView(run *ft.Run) wire.RunView {
	progress := wire.RunView{Run: *run, Orders: []ft.OrderStatus{}}
	v := view.BuildHosts(l.Inputs())
	progress.Held = l.HoldReason(&v).String()
	if plans.MayFollow(run, l.settings(), time.Now()) { // Only then are the guests needed.
		whole, _ := l.SharedView()
		progress.RepairedUntil = plans.RepairedUntil(run, l.settings(), whole.Snapshot, time.Now())
	}
	for i, m := range run.Plan.Moves {
		if hv := v.Host(run.ExecutingHost(m)); hv != nil && run.Moves[i].Attempt > 0 {
			if st := hv.Order(ft.OrderID(run, m.ID, run.Moves[i].Attempt)); st != nil {
				progress.Orders = append(progress.Orders, *st)
			}
		}
	}
	return progress
}

// Follow yields the progress of a run whenever it may have changed, until the run ends.
func (b API) Follow(ctx context.Context, id string) iter.Seq2[wire.RunView, error] {
	return func(yield func(wire.RunView, error) bool) {
		l, err := b.leading()
		if err != nil {
			yield(wire.RunView{}, err)
			return
		}
		changed, done := l.watch()
		defer done()
		for {
			rv, err := b.Run(ctx, id)
			if !yield(rv, err) || err != nil || rv.Run.Outcome != ft.RunRunning {
				return
			}
			select {
			case <-ctx.Done():
				return
			case <-changed:
			}
		}
	}
}

// TakeReport accepts a host's report if this host leads.
func (b API) TakeReport(ctx context.Context, peer ft.HostID, r ft.Report) (wire.ReportAnswer, error) {
	l, err := b.leading()
	if err != nil {
		return wire.ReportAnswer{}, err
	}
	l.certificates.Record(ctx, peer)
	return wire.ReportAnswer{Settings: new(l.live.State())}, l.AcceptReport(r)
}

// publishArchiveReports adds the archives, the restores and the results of scheduled test boots to a status.
func (l *Controller) publishArchiveReports(s *overview.Status, v *ft.View, reports ledger.ArchiveReports) {
	if l.cfg().Verify.BootEvery > 0 {
		archives.PublishTestBoots(s, reports.TestBoots)
	}
	l.publishRestores(s, v)
	var all []ft.Archive
	for _, name := range slices.Sorted(maps.Keys(reports.Archives)) {
		record := l.NewestRecord(*reports.Archives[name])
		archives.PublishArchive(s, v, time.Now(), record)
		all = append(all, record)
	}
	archives.PublishNoPoints(s, v, all)
	archives.PublishRemovedArchives(s, reports.Removed)
}
