package agenttest

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/switchover"
	"ftagent/internal/operation"
	"ftagent/internal/planner"
)

// Propose implements api.Operator. Sent also has its dry runs.
func (a *Agent) Propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error) {
	a.Lock()
	defer a.Unlock()
	if err := a.leaderFault(); err != nil {
		return ft.Plan{}, err
	}
	if time.Now().Before(a.UnsettledUntil) {
		return ft.Plan{}, &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseUnsettled, Text: "cannot create a plan while the view is not settled: " + unsettledReason}
	}
	if err := a.record(r); err != nil {
		return ft.Plan{}, err
	}
	return a.propose(ctx, r)
}

func (a *Agent) propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error) {
	p, err := a.makePlan(r)
	if err != nil {
		return ft.Plan{}, fault(ft.FaultInput, "", "%v", err)
	}
	if len(p.Moves) == 0 || a.Ledger.Stored(p.ID) != nil {
		return p, nil
	}
	return p, a.Write(ctx, ledger.Entry{Kind: ledger.EntryPlan, AuditInfo: auditInfo(r.By, ""), Plan: &ft.StoredPlan{Plan: p, Drain: r.Drain}})
}

func (a *Agent) makePlan(r wire.PlanRequest) (ft.Plan, error) {
	scripted := &a.Proposal
	if r.Leave != nil {
		scripted = &a.Leaving
	}
	if isSet(scripted) || len(a.Layout.Hosts) == 0 {
		return *scripted, nil
	}
	if r.Leave != nil {
		return a.planLeaving(r.Leave.Hosts)
	}
	o, err := planner.OptionsOf(a.Layout.Policy, r)
	if err != nil {
		return ft.Plan{}, err
	}
	return planner.Plan(a.snapshot(), o)
}

// planLeaving answers which guests make way for maintenance: none, because the disks of all primaries are on their hosts.
func (a *Agent) planLeaving(hosts []ft.HostID) (ft.Plan, error) {
	var all []planner.Leaver
	for _, p := range a.Layout.Pairs {
		if p.Primary != nil && slices.Contains(hosts, p.Primary.Host) && !p.Mechanism.IsMirroredOrCOLO() {
			guest := ft.Pair{Name: string(p.Primary.Host) + "/" + p.Primary.Domain, Secondaries: []ft.Instance{*p.Primary}, Demand: p.Demand}
			all = append(all, planner.Leaver{Guest: guest, PrimaryOf: p.Name, ImmovableReason: "its disks are not on shared storage"})
		}
	}
	return planner.Leave(a.snapshot(), hosts, all)
}

// Plan implements api.Operator.
func (a *Agent) Plan(_ context.Context, id string) (ft.Plan, error) {
	a.Lock()
	defer a.Unlock()
	if p := a.Ledger.Stored(id); p != nil {
		return p.Plan, a.leaderFault()
	}
	return ft.Plan{}, unknownPlan(id)
}

func unknownPlan(id string) error {
	return fault(ft.FaultInput, "ftctl plan list shows the stored ones", "no plan %q is stored", id)
}

// Plans implements api.Operator.
func (a *Agent) Plans(context.Context) (wire.PlanList, error) {
	a.Lock()
	defer a.Unlock()
	list := wire.PlanList{Stored: a.Ledger.Plans, History: a.Ledger.History}
	if a.Ledger.Run != nil {
		list.Run = new(a.Ledger.Run.Summary())
	}
	return list, a.leaderFault()
}

// Preflight implements api.Operator. It has no objections, except for host-f.
func (*Agent) Preflight(_ context.Context, r wire.PreflightRequest) (ft.Preflight, error) {
	f := ft.Preflight{Version: 1, Pair: r.Pair, Domain: r.Pair + "s", From: "host-b", To: r.To, Checks: []ft.Check{
		{Code: "secondary", Host: "host-b", Text: r.Pair + "s runs here and is the secondary of " + r.Pair},
		{Code: ft.RefusedCPU, Result: ft.CheckWarning, Host: r.To, Text: "the guest's CPU cannot be compared: host-passthrough"},
	}}
	if r.To == "host-f" {
		f.Checks = append(f.Checks, ft.Check{Code: ft.RefusedNetwork, Result: ft.CheckFails, Host: r.To, Text: "there is no active bridge or interface br0"})
	}
	return f, nil
}

// Apply implements api.Operator.
func (a *Agent) Apply(ctx context.Context, id string, r wire.ApplyRequest) error {
	a.Lock()
	defer a.Unlock()
	if err := a.receive(ctx, Applied{Plan: id, By: r.By}); err != nil {
		return err
	}
	return a.apply(ctx, id, r.By)
}

func (a *Agent) apply(ctx context.Context, id, by string) error {
	p := a.Ledger.Stored(id)
	if p == nil {
		return unknownPlan(id)
	}
	if a.isPlanRunning() {
		return switchover.BusyFault(a.Ledger.Run)
	}
	if err := a.checkNotPaused(); err != nil || api.IsDryRun(ctx) {
		return err
	}
	if a.Stream != nil {
		a.upcoming = nil
		return nil
	}
	var mirrored []ft.Pair // ftctl describes their moves in other words.
	for _, pair := range a.Layout.Pairs {
		if pair.Mechanism.Has(ft.DiskReplica) {
			mirrored = append(mirrored, pair)
		}
	}
	return a.Write(ctx, ledger.Entry{Kind: ledger.EntryRun, Run: &ft.Run{Plan: p.Plan, Pairs: mirrored, By: auditInfo(by, "").By, Drain: p.Drain}})
}

func (a *Agent) isPlanRunning() bool {
	return a.Ledger.Run != nil && a.Ledger.Run.Outcome == ft.RunRunning
}

func (a *Agent) checkNotPaused() error {
	if p := a.Ledger.Controls.Pause; p != nil {
		return fault(ft.FaultRefused, "run ftctl resume to end the pause", "%s", p.String())
	}
	return nil
}

// Run implements api.Operator. A run that an operation follows makes one step for each request.
func (a *Agent) Run(ctx context.Context, id string) (wire.RunView, error) {
	if a.Stream != nil && id != operation.CurrentRun {
		return a.nextOfStream(ctx)
	}
	a.Lock()
	defer a.Unlock()
	v, err := a.runView(id)
	if err != nil || id == operation.CurrentRun || !a.isPlanRunning() {
		return v, err
	}
	a.Fake.Lock()
	defer a.Fake.Unlock()
	if !a.IsWatched() {
		return v, nil
	}
	if len(Sent[Followed](a)) == 0 {
		err = a.record(Followed{})
	}
	if err != nil || a.Endless {
		return v, err
	}
	a.Wake()
	return v, a.Step(ctx)
}

// nextOfStream returns the next state from Stream. The last one is repeated until another plan begins.
func (a *Agent) nextOfStream(ctx context.Context) (wire.RunView, error) {
	a.Lock()
	defer a.Unlock()
	if len(a.upcoming) == 0 {
		a.Unlock()
		var views []wire.RunView
		ctx, cancel := context.WithTimeout(ctx, time.Millisecond) // A stream may never end.
		err := a.Stream(ctx, func(v wire.RunView) error {
			views = append(views, v)
			return nil
		})
		cancel()
		a.Lock()
		a.upcoming = views
		if len(views) == 0 && a.latest.Run.Outcome == ft.RunRunning {
			return a.latest, err
		}
	}
	if len(a.upcoming) > 0 {
		a.latest, a.upcoming = a.upcoming[0], a.upcoming[1:]
	}
	return a.latest, nil
}

func (a *Agent) runView(id string) (wire.RunView, error) {
	v := a.Current
	if !isSet(&v) && a.Ledger.Run != nil {
		v = wire.RunView{Run: *a.Ledger.Clone().Run, Orders: []ft.OrderStatus{}}
		progress := ft.Progress{TotalBytes: 2096128000, RemainingBytes: 1215752192, DoneBytes: 880375808, BytesPerSecond: 118 << 20, Elapsed: 7 * time.Second}
		for _, m := range v.Run.Moves {
			if m.Phase == ft.MoveIntent {
				v.Orders = append(v.Orders, ft.OrderStatus{ID: ft.OrderID(&v.Run, m.Move, m.Attempt), Phase: ft.OrderMigrating, Progress: progress})
			}
		}
	}
	if !isSet(&v) || id != operation.CurrentRun && id != v.Run.Plan.ID {
		return wire.RunView{}, fault(ft.FaultInput, "", "no plan has been executed yet")
	}
	return v, a.leaderFault()
}

// Follow implements api.Operator.
func (a *Agent) Follow(ctx context.Context, id string) iter.Seq2[wire.RunView, error] {
	return func(yield func(wire.RunView, error) bool) {
		errStop := errors.New("no more is wanted")
		stream := a.Stream
		if stream == nil {
			stream = func(ctx context.Context, each func(wire.RunView) error) error { return a.followRun(ctx, id, each) }
		}
		err := stream(ctx, func(v wire.RunView) error {
			if !yield(v, nil) {
				return errStop
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStop) {
			yield(wire.RunView{}, err)
		}
	}
}

// followRun advances a run by one step after each state.
func (a *Agent) followRun(ctx context.Context, id string, each func(wire.RunView) error) error {
	for seen := 0; ctx.Err() == nil; seen++ {
		v, err := a.stateAfter(ctx, id, seen)
		if err != nil {
			return err
		}
		if a.Endless && seen > 0 {
			<-ctx.Done()
			return nil
		}
		if err := each(v); err != nil || v.Run.Outcome != ft.RunRunning {
			return err
		}
	}
	return nil
}

// stateAfter returns the next state of a run, for a client that has seen some.
func (a *Agent) stateAfter(ctx context.Context, id string, seen int) (_ wire.RunView, err error) {
	a.Lock()
	defer a.Unlock()
	if seen == 0 {
		err = a.record(Followed{})
	} else {
		err = a.Step(ctx)
	}
	if a.CutAfter > 0 && seen >= a.CutAfter {
		a.CutAfter, err = 0, fault(ft.FaultUnavailable, "", "the leader has changed")
	}
	if err != nil {
		return wire.RunView{}, err
	}
	return a.runView(id)
}

// Step advances the first unfinished move by one phase, and ends the run after the last one.
func (a *Agent) Step(ctx context.Context) error {
	r := a.Ledger.Run
	outcome := ft.RunDone
	for i, m := range r.Moves {
		if m.Phase == ft.MoveFailed {
			outcome = ft.RunPartly
		}
		if m.Phase.Ended() {
			continue
		}
		e := ledger.Entry{Kind: ledger.EntryResult, RunName: r.Name(), Move: m.Move, Attempt: 1}
		switch why, fails := a.FailingMoves[m.Move]; {
		case m.Phase != ft.MoveIntent:
			e.Kind = ledger.EntryIntent
		case fails:
			e.Phase = ft.MoveFailed
			e.Code, e.Detail, _ = strings.Cut(why, ":")
		default:
			e.Phase = ft.MoveDone
			a.arrive(r.Plan.Moves[i])
		}
		return a.Write(ctx, e)
	}
	return a.Write(ctx, ledger.Entry{Kind: ledger.EntryEnd, RunName: r.Name(), Outcome: outcome})
}

func (a *Agent) arrive(m ft.Move) {
	a.Layout.Pairs = slices.Clone(a.Layout.Pairs)
	if m.To == "" {
		a.removePair(m.Pair)
	} else if p, err := a.pair(m.Pair); err == nil {
		p.Secondaries = []ft.Instance{{Domain: m.Domain, Host: m.To}}
	}
}
