package agenttest

import (
	"context"
	"slices"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/planner"
)

func (a *Agent) unpaired(name string) *Unpaired {
	if i := slices.IndexFunc(a.Unpaired, func(g Unpaired) bool { return g.Name == name }); i >= 0 {
		return &a.Unpaired[i]
	}
	return nil
}

// Protect implements api.Operator. It makes an unpaired guest the primary of a pair.
func (a *Agent) Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	a.Lock()
	defer a.Unlock()
	if err := a.receive(ctx, r); err != nil || isSet(&a.Protecting) {
		return a.Protecting, err
	}
	if p, err := a.pair(r.Guest); err == nil {
		return wire.Protecting{Pair: p.Name, Host: p.Primary.Host, Secondary: p.FirstSecondary()}, nil
	}
	g := a.unpaired(r.Guest)
	if g == nil {
		return wire.Protecting{}, fault(ft.FaultInput, "see virsh list on its host", "no guest %q was found on any host", r.Guest)
	}
	response := wire.Protecting{Pair: g.Name, Host: g.Host, Kind: ft.MechanismMirror, Restart: g.NeedsRestart}
	if r.Kind.IsMirroredOrCOLO() {
		response.Kind = r.Kind
	}
	if g.NeedsRestart {
		response.Why = "its disk comes from libvirt, not from a quorum"
	}
	if !r.Check && !api.IsDryRun(ctx) {
		a.Layout.Pairs = append(slices.Clone(a.Layout.Pairs), ft.Pair{
			Name: g.Name, Mechanism: response.Kind, Primary: &ft.Instance{Domain: g.Name, Host: g.Host},
			Demand: ft.Resources{CPU: 1, MemoryMiB: 1024}, CopyGiB: 1, Strict: r.Strict,
		})
	}
	return response, nil
}

// ProtectAll implements api.Operator. It plans a replica for each unpaired guest.
func (a *Agent) ProtectAll(ctx context.Context, r wire.ProtectAllRequest) (wire.ProtectAll, error) {
	a.Lock()
	defer a.Unlock()
	if err := a.receive(ctx, r); err != nil {
		return wire.ProtectAll{}, err
	}
	if a.OnProtectAll != nil {
		return a.OnProtectAll(r), nil
	}
	response := wire.ProtectAll{Version: wire.ProtectAllVersion, Guests: []wire.Protectable{}, Limits: a.Layout.Policy.Limits}
	if len(a.Unpaired) == 0 {
		return response, nil
	}
	var all []ft.Pair
	demand := ft.Resources{CPU: 2, MemoryMiB: 4096, DiskGiB: 20}
	for _, g := range a.Unpaired {
		all = append(all, ft.Pair{Name: g.Name, Mechanism: ft.MechanismMirror, Primary: &ft.Instance{Domain: g.Name, Host: g.Host}, Demand: demand})
	}
	places, err := planner.SecondaryHosts(a.Layout, nil, all)
	for _, g := range a.Unpaired {
		to := a.Host(places[g.Name].Host)
		response.Guests = append(response.Guests, wire.Protectable{
			Guest: g.Name, Host: g.Host, Domain: a.Host(g.Host).Domain(ft.LevelRack), Kind: ft.MechanismMirror, State: wire.Eligible,
			To: to.Name, ToDomain: to.Domain(ft.LevelRack), MemoryMiB: demand.MemoryMiB, DiskGiB: demand.DiskGiB,
		})
	}
	return response, err
}

// WantReplicas implements api.Operator. It starts one plan for all of the requests, as a leader does in its next step.
func (a *Agent) WantReplicas(ctx context.Context, r wire.WantReplicas) (all []wire.ReplicaProgress, err error) {
	a.Lock()
	defer a.Unlock()
	if err := a.receive(ctx, r); err != nil {
		return nil, err
	}
	if err := a.checkNotPaused(); err != nil || api.IsDryRun(ctx) {
		return nil, err
	}
	if a.Stream != nil {
		a.upcoming, a.unplaced = nil, a.Proposal.Unresolved
	} else if err := a.startCopies(ctx, r); err != nil {
		return nil, err
	}
	for _, spec := range r.Specs {
		all = append(all, a.progressOf(spec.Pair, ft.RequestOpen))
	}
	return all, nil
}

// startCopies applies a plan for the pairs of the layout. A pair that only the scripted status has needs none.
func (a *Agent) startCopies(ctx context.Context, r wire.WantReplicas) error {
	request := wire.PlanRequest{By: r.By}
	for _, spec := range r.Specs {
		if _, err := a.pair(spec.Pair); err != nil {
			return err
		}
		if ft.PairByName(a.Layout.Pairs, spec.Pair) != nil {
			request.ProtectAll = append(request.ProtectAll, wire.ProtectSpec{Pair: spec.Pair, Host: spec.Host, Restart: spec.Restart})
		}
	}
	if len(request.ProtectAll) == 0 {
		return nil
	}
	if len(r.Specs) == 1 && r.Specs[0].HostRequired {
		request.Protect, request.ProtectAll = &request.ProtectAll[0], nil
	}
	plan, err := a.propose(ctx, request)
	a.unplaced = plan.Unresolved
	if err != nil || len(plan.Moves) == 0 {
		return err
	}
	return a.apply(ctx, plan.ID, r.By)
}

// ReplicaProgress implements api.Operator. A failed move is not repeated.
func (a *Agent) ReplicaProgress(_ context.Context, q wire.ReplicaQuery) (all []wire.ReplicaProgress, _ error) {
	a.Lock()
	defer a.Unlock()
	for _, pair := range q.Pairs {
		all = append(all, a.progressOf(pair, ft.RequestMet))
	}
	return all, a.leaderFault()
}

// progressOf derives the progress of a request from the current run. If Stream replaces the run, the request has the state scripted.
func (a *Agent) progressOf(pair string, scripted ft.RequestState) (p wire.ReplicaProgress) {
	p.Pair, p.State = pair, ft.RequestMet
	run := a.Ledger.Run
	if i := run.NewReplica(pair); i >= 0 {
		p.Plan, p.Move = run.Plan.ID, run.Ref(i)
		if move := run.Moves[i]; !move.Phase.Ended() {
			p.State = ft.RequestOpen
		} else if move.Phase != ft.MoveDone {
			p.State = ft.RequestWithdrawn
			p.Code, p.Why = move.Code, move.Detail
		}
	} else if i := slices.IndexFunc(a.unplaced, func(u ft.Problem) bool { return u.Pair == pair }); i >= 0 {
		p.State = ft.RequestUnplaced
		p.Why, p.Remedy = a.unplaced[i].Reason, a.unplaced[i].Remedy
	} else if a.Stream != nil {
		p.State, p.Plan = scripted, a.Proposal.ID
		p.Move.Move = 1 + slices.IndexFunc(a.Proposal.Moves, func(m ft.Move) bool { return m.Pair == pair })
	}
	return p
}

// Unprotect implements api.Operator.
func (a *Agent) Unprotect(ctx context.Context, r wire.UnprotectRequest) (wire.Unprotected, error) {
	if _, err := acceptFor(ctx, a, r.Pair, r, struct{}{}); err != nil {
		return wire.Unprotected{}, err
	}
	a.Lock()
	defer a.Unlock()
	if !api.IsDryRun(ctx) {
		a.removePair(r.Pair)
	}
	return wire.Unprotected{Pair: r.Pair}, nil
}

func (a *Agent) removePair(name string) {
	a.Layout.Pairs = slices.DeleteFunc(slices.Clone(a.Layout.Pairs), func(p ft.Pair) bool { return p.Name == name })
}

// acceptFor is accept for a request that needs a pair.
func acceptFor[A any](ctx context.Context, a *Agent, pair string, request any, answer A) (none A, _ error) {
	a.Lock()
	_, err := a.pair(pair)
	a.Unlock()
	if err != nil {
		return none, err
	}
	return accept(ctx, a, request, answer)
}

// SetPair implements api.Operator.
func (a *Agent) SetPair(ctx context.Context, p wire.PairSet) error {
	_, err := accept(ctx, a, p, struct{}{})
	return err
}

// UnsetPair implements api.Operator.
func (a *Agent) UnsetPair(ctx context.Context, name string) error {
	_, err := acceptFor(ctx, a, name, PairUnset(name), struct{}{})
	return err
}

// SetGroup implements api.Operator.
func (a *Agent) SetGroup(ctx context.Context, g ft.GroupSet) error {
	_, err := accept(ctx, a, g, struct{}{})
	return err
}

// UnsetGroup implements api.Operator.
func (a *Agent) UnsetGroup(ctx context.Context, name string) error {
	_, err := accept(ctx, a, GroupUnset(name), struct{}{})
	return err
}

// ChangeProtection implements api.Operator. Every guest already has the requested settings.
func (*Agent) ChangeProtection(context.Context, wire.ProtectRequest) (wire.OperationResponse, error) {
	return wire.OperationResponse{}, nil
}

// Suspend implements api.Operator.
func (a *Agent) Suspend(ctx context.Context, r wire.SuspendRequest) (ft.Suspension, error) {
	suspension := ft.Suspension{By: r.By}
	if r.ForS > 0 {
		suspension.Until = a.now().Add(time.Duration(r.ForS) * time.Second)
	}
	return acceptFor(ctx, a, r.Pair, r, suspension)
}

// Power implements api.Operator.
func (a *Agent) Power(ctx context.Context, r wire.PowerRequest) (wire.PowerResponse, error) {
	return accept(ctx, a, r, wire.PowerResponse{Pair: r.Pair})
}

// Resize implements api.Operator. Every disk has 30 GiB.
func (*Agent) Resize(_ context.Context, r wire.ResizeRequest) (wire.Resized, error) {
	const has = 30 << 30
	return wire.Resized{Guest: r.Guest, Disk: r.Disk, FromBytes: has, Bytes: max(has, r.Bytes), Replicas: []ft.HostID{"host-c"}}, nil
}

// Verify implements api.Operator. The verification has already ended.
func (a *Agent) Verify(ctx context.Context, r wire.VerifyRequest) (ft.Verification, error) {
	began := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	return acceptFor(ctx, a, r.Pair, r, ft.Verification{
		Began: began, Ended: began.Add(3 * time.Minute), Replica: "host-c", TotalBytes: 20 << 30, DoneBytes: 20 << 30, ReadBytes: 8 << 30, SentBytes: 5 << 20,
	})
}

// StartTestBoot implements api.Operator. The test boot has already ended.
func (a *Agent) StartTestBoot(ctx context.Context, r wire.TestBootRequest) (wire.TestBoot, error) {
	return acceptFor(ctx, a, r.Pair, r, wire.TestBoot{Pair: r.Pair, Host: "host-c", Domain: "ftagent-test-" + r.Pair, Result: wire.TestBootAnswered, RanS: 14.2})
}
