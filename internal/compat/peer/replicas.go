package peer

import (
	"cmp"
	"context"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// A current leader accepts a standing request for a guest's replicas, and works on it until it is met. Leaders up to release
// 4385de97 do not. For them, this file has the leader compute a plan (a list of moves that create the replicas) and applies it.
// It derives the progress of the request from the plan that is running. It can be deleted when support for that release ends.

// Leader is the part of the leader's API that WantReplicas and ReplicaProgress use.
type Leader interface {
	WantReplicas(ctx context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error)
	ReplicaProgress(ctx context.Context, q wire.ReplicaQuery) ([]wire.ReplicaProgress, error)
	Status(ctx context.Context) (ft.Status, error)
	Propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error)
	Apply(ctx context.Context, plan string, r wire.ApplyRequest) error
	Run(ctx context.Context, plan string) (wire.RunView, error)
}

// WantReplicas requests replicas from a leader of any version. With an older leader, it returns an "unavailable" fault until
// that leader has seen the pairs, and a refusal while another plan is running.
func WantReplicas(ctx context.Context, l Leader, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	all, err := l.WantReplicas(ctx, r)
	if !api.IsTooOld(err) {
		return all, err
	}
	if slices.ContainsFunc(r.Specs, func(w ft.ReplicaSpec) bool { return w.Count > 1 }) {
		return nil, oneReplicaOnlyErr(ctx, l)
	}
	running, _ := l.Run(ctx, "current") // if the leader does not answer, the next request reports the error
	planRequest := wire.PlanRequest{By: r.By}
	for _, spec := range r.Specs {
		if i := running.Run.NewReplica(spec.Pair); i >= 0 && !running.Run.Moves[i].Phase.Ended() { // the running plan is already creating this replica
			all = append(all, progressInRun(running, i))
		} else {
			planRequest.ProtectAll = append(planRequest.ProtectAll, wire.ProtectSpec{Pair: spec.Pair, Host: spec.Host, Restart: spec.Restart})
		}
	}
	specs := planRequest.ProtectAll
	if len(specs) == 0 {
		return all, nil
	}
	// Unlike ProtectAll, Protect does not fall back to another host if the named one is full.
	if w := r.Specs[0]; len(r.Specs) == 1 && (w.HostRequired || w.Host == "") {
		planRequest.Protect = &specs[0]
		planRequest.ProtectAll = nil
	}
	plan, err := l.Propose(ctx, planRequest)
	if cause := ft.CauseOf(err); cause == ft.CauseNoPair || cause == ft.CauseUnsettled {
		return nil, retryLaterErr(err.Error())
	} else if err != nil {
		return nil, err
	}
	for _, w := range specs {
		p := progressInPlan(ctx, l, plan, w.Pair)
		if p.Open() && p.Plan == "" {
			return nil, retryLaterErr("the leader does not see " + w.Pair + " yet")
		}
		all = append(all, p)
	}
	if len(plan.Moves) == 0 {
		return all, nil
	}
	err = l.Apply(ctx, plan.ID, wire.ApplyRequest{By: r.By})
	if ft.HasCode(err, ft.FaultRefused) && progressInStatus(ctx, l, specs[0].Pair).State == ft.RequestMet { // the leader has already created the replica
		err = retryLaterErr(err.Error())
	}
	return all, err
}

// oneReplicaOnlyErr returns the fault for requesting several replicas from a leader that supports only one.
func oneReplicaOnlyErr(ctx context.Context, l Leader) error {
	who := "the leader"
	if s, err := l.Status(ctx); err == nil && s.Leader != nil {
		who += ", " + string(*s.Leader)
	}
	return &ft.Fault{
		Code: ft.FaultRefused, Text: "a guest can have only one replica, because ftagent is too old to support more on " + who, Hint: "upgrade ftagent on all hosts", NotApplied: true,
	}
}

// ReplicaProgress returns the progress of requests for replicas from a leader of any version.
func ReplicaProgress(ctx context.Context, l Leader, q wire.ReplicaQuery) ([]wire.ReplicaProgress, error) {
	all, err := l.ReplicaProgress(ctx, q)
	if !api.IsTooOld(err) {
		return all, err
	}
	running, err := l.Run(ctx, "current")
	if err != nil {
		return nil, err
	}
	for _, pair := range q.Pairs {
		if i := running.Run.NewReplica(pair); i >= 0 {
			all = append(all, progressInRun(running, i))
			continue
		}
		p := progressInStatus(ctx, l, pair)
		if p.Open() {
			p.State = ft.RequestWithdrawn
			p.Why = "the leader's ftagent is too old to try again"
		}
		all = append(all, p)
	}
	return all, nil
}

// progressInPlan derives the progress of a pair's request from a plan that is about to be applied.
func progressInPlan(ctx context.Context, l Leader, plan ft.Plan, pair string) wire.ReplicaProgress {
	p := openRequest(pair)
	if slices.ContainsFunc(plan.Moves, func(m ft.Move) bool { return m.Pair == pair }) {
		p.Plan = plan.ID
		return p
	}
	for _, u := range plan.Unresolved {
		if u.Pair == pair {
			p.State = ft.RequestUnplaced
			p.Why = u.Reason
			p.Remedy = u.Remedy
			return p
		}
	}
	return progressInStatus(ctx, l, pair)
}

// progressInRun derives the progress of a pair's request from the move with index i in a running plan.
func progressInRun(running wire.RunView, i int) wire.ReplicaProgress {
	m := running.Run.Moves[i]
	p := openRequest(running.Run.Plan.Moves[i].Pair)
	p.Plan = running.Run.Plan.ID
	p.Move = running.Run.Ref(i)
	p.Code = m.Code
	p.Why = cmp.Or(m.Detail, m.Code)
	switch {
	case m.Phase == ft.MoveDone:
		p.State = ft.RequestMet
	case m.Phase.Ended() && running.RepairedUntil.IsZero():
		p.State = ft.RequestWithdrawn
	}
	return p
}

// progressInStatus derives the progress of a pair's request from the cluster's status. The request is met if the pair has a secondary
// and is not unprotected. The second condition is needed because the status briefly still lists an outdated secondary.
func progressInStatus(ctx context.Context, l Leader, pair string) wire.ReplicaProgress {
	p := openRequest(pair)
	s, _ := l.Status(ctx) // without a status, the request stays open
	hasSecondary := func(status ft.PairStatus) bool {
		unprotected := status.Protection != nil && status.Protection.State == ft.ProtectionUnprotected
		return status.Name == pair && len(status.Secondaries) > 0 && !unprotected
	}
	if slices.ContainsFunc(s.Pairs, hasSecondary) {
		p.State = ft.RequestMet
	}
	return p
}

// openRequest returns the progress of a request that is still open.
func openRequest(pair string) (p wire.ReplicaProgress) {
	p.Pair = pair
	p.State = ft.RequestOpen
	return p
}

// retryLaterErr returns a fault that tells the caller that nothing was changed, and that the request can be repeated.
func retryLaterErr(why string) error {
	return &ft.Fault{Code: ft.FaultUnavailable, Text: why, Hint: "run the command again", NotApplied: true}
}
