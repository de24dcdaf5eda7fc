// Package replicas has the parts of steps with which every operation gives guests their replicas, whether it is for one guest, for all
// guests or for a file. An operation does not plan replicas: it commits a request, and follows the leader's attempts.
package replicas

import (
	"cmp"
	"context"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/operation"
	"ftagent/internal/operation/notes"
	"ftagent/internal/operation/plans"
)

// Leader is the part of the leader that protects guests.
type Leader interface {
	plans.Leader
	Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error)
	UnsetPair(ctx context.Context, name string) error
	WantReplicas(ctx context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error)
	ReplicaProgress(ctx context.Context, q wire.ReplicaQuery) ([]wire.ReplicaProgress, error)
}

// Guest is one guest that is to get its replicas.
type Guest struct {
	// Ref is zero unless the guest belongs to a Work.
	Ref operation.Guest
	// Request begins the guest's protection. It is not sent if Spec already names the guest's pair.
	Request wire.ProtectRequest
	Spec    ft.ReplicaSpec
	// IsNew is true if the operation begins the guest's protection, and must end it again if the guest gets no replica.
	IsNew bool
	// HasEnded is true once the guest's result is known, so that it needs no further step.
	HasEnded bool

	// Err is why the protection could not begin.
	Err error
	watched

	work *Work // work is nil unless the guest belongs to one.
	// isRequested is true if an earlier leader has requested the replicas, so that they are only watched.
	isRequested bool
	isUndone    bool // isUndone is true if a cancellation has ended the new protection again.
}

// Batch has guests that get their replicas together.
type Batch struct {
	Guests []*Guest
	// Detach returns as soon as the leader has begun an attempt.
	Detach bool
	// WaitsIfRefused repeats a request that the leader refuses, for example during a pause.
	WaitsIfRefused bool
	// onFirstPlan, if not nil, is called once, with the first plan that contains only moves for these guests.
	onFirstPlan func(ft.Plan)
}

// Arrange begins the protection of some guests, requests their replicas, and watches the leader create them. A new protection for
// which the leader refuses the replica, or finds no host, is ended again. The watch is nil if no replicas were requested.
func Arrange(ctx context.Context, l Leader, r *operation.Run, batch Batch) (*Watch, error) {
	if err := markNew(ctx, r, batch.Guests); err != nil {
		return nil, err
	}
	begun := beginProtections(ctx, l, r, batch.Guests)
	if len(begun) == 0 {
		return nil, ctx.Err()
	}
	// The request is sent even after a cancellation, because a guest whose protection has just begun would never get a replica.
	requests, err := request(ctx, l, r, begun, batch.WaitsIfRefused)
	if err != nil {
		for _, g := range begun {
			hasNoReplica := len(summary.SetOf(operation.PairOf(r.Status, g.Spec.Pair)).All) == 0
			if g.IsNew && hasNoReplica && operation.IsPermanent(err) {
				rollBack(ctx, l, r, g)
			}
		}
		return nil, err
	}
	for i, progress := range requests {
		begun[i].watched = watched{Progress: progress, firstCount: progress.Count}
	}
	batch.Guests = begun
	w := &Watch{Batch: batch, leader: l, run: r, began: time.Now(), followedMoves: map[ft.MoveRef]bool{}}
	err = w.watch(ctx)
	for _, g := range begun {
		if g.IsNew && g.FirstHost() == "" && g.Progress.State == ft.RequestUnplaced {
			rollBack(ctx, l, r, g)
		}
	}
	return w, err
}

// beginProtections makes each guest the primary of a pair, and returns those that are. The others get their Err.
func beginProtections(ctx context.Context, l Leader, r *operation.Run, guests []*Guest) (begun []*Guest) {
	for _, g := range guests {
		if g.Err == nil && g.work != nil && !g.isRequested {
			g.Err = CheckMayBegin(r, g.Ref)
		}
		if g.Err == nil && g.Spec.Pair == "" {
			g.Request.By = r.By
			// Retry if the response is lost, because the guest may already have been migrated for this operation.
			resp, err := persistently(ctx, r, func() (wire.Protecting, error) { return l.Protect(ctx, g.Request) })
			g.Spec.Pair, g.Err = resp.Pair, err
		}
		if g.Err == nil {
			begun = append(begun, g)
		}
	}
	return begun
}

// request commits the requests for some guests' replicas, unless an earlier leader has done so, and returns their progress.
func request(ctx context.Context, l Leader, r *operation.Run, guests []*Guest, waitsIfRefused bool) (all []wire.ReplicaProgress, err error) {
	if areRequested(guests) {
		return persistently(ctx, r, func() ([]wire.ReplicaProgress, error) { return progressOf(ctx, l, Pairs{}, guests) })
	}
	want := wire.WantReplicas{By: r.By}
	for _, g := range guests {
		want.Specs = append(want.Specs, g.Spec)
	}
	if err := saveRaisedCounts(ctx, r, guests); err != nil {
		return nil, err
	}
	shown := ""
	err = r.Try(ctx, func() (err error) {
		all, err = l.WantReplicas(ctx, want)
		if !waitsIfRefused || !operation.IsRefused(err) {
			return operation.AgainIf(operation.IsTransient, err, operation.PairChangeTimeout)
		}
		if err.Error() != shown {
			shown = err.Error()
			r.Say("the next guests are delayed: %v", err)
		}
		return operation.Again(err, operation.NoLimit)
	})
	return all, err
}

// persistently sends a request, and repeats it while its outcome is unknown.
func persistently[A any](ctx context.Context, r *operation.Run, request func() (A, error)) (answer A, err error) {
	err = r.Try(ctx, func() (err error) {
		answer, err = request()
		return operation.AgainIf(operation.IsTransient, err, operation.PairChangeTimeout)
	})
	return answer, err
}

// rollBack removes the new pair of a guest whose sync has not begun. It retries after any error, because the leader may not
// have seen the pair yet.
func rollBack(ctx context.Context, l Leader, r *operation.Run, g *Guest) (hasEnded bool) {
	if !r.Holds(g.Ref) { // The protection belongs to a newer request now.
		return false
	}
	err := r.Try(ctx, func() error { return operation.Again(l.UnsetPair(ctx, g.Spec.Pair), operation.PairChangeTimeout) })
	if name := cmp.Or(g.Request.Guest, g.Ref.Name); err != nil {
		r.Warn("%s may still be waiting for a replica: %v; to cancel the request, run %s", name, err, text.Command("ftctl unprotect", name))
	}
	return err == nil
}

// AddSecondary asks the leader to give a pair the replicas that it is missing, watches the progress, and reports the result. Any
// operator's move can cost a guest a replica, so the requests have the role admin.
func AddSecondary(ctx context.Context, l Leader, r *operation.Run, spec ft.ReplicaSpec) error {
	return ArrangeOne(api.As(ctx, r.By, wire.AccessAdmin), l, r, &Guest{Spec: spec}, false)
}

// ArrangeOne is Arrange for one guest. It shows the plan, and reports the result.
func ArrangeOne(ctx context.Context, l Leader, r *operation.Run, guest *Guest, detach bool) error {
	last, _ := l.Run(ctx, operation.CurrentRun) // Without an earlier run, the estimate assumes a default throughput.
	guest.Spec.HostRequired = guest.Spec.Host != ""
	showPlan := func(plan ft.Plan) {
		// The plan of a mirrored guest is not shown, because the progress display says what is copied.
		if p := operation.PairOf(r.Status, guest.Spec.Pair); p != nil && p.Mechanism.Has(ft.DiskReplica) {
			notes.Removals(r.Log, r.Status, plan)
			return
		}
		r.ShowPlan(plan, r.Status.Hosts, nil)
		notes.Removals(r.Log, r.Status, plan)
		r.ShowEstimate(plan, last.Run)
	}
	w, err := Arrange(ctx, l, r, Batch{Guests: []*Guest{guest}, Detach: detach, onFirstPlan: showPlan})
	if err := cmp.Or(guest.Err, err); err != nil {
		return err
	}
	if r.IsWithdrawn() && !guest.IsMet() {
		return operation.ErrStopped
	}
	return w.reportOne(ctx, guest)
}
