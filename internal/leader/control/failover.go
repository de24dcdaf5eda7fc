package control

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/records"
	"ftagent/internal/leader/view"
)

// FailoverStatus reports whether a pair can be failed over, and the progress of a failover that is under way.
func (b API) FailoverStatus(ctx context.Context, pair string) (wire.FailoverView, error) {
	l, err := b.leading()
	if err != nil {
		return wire.FailoverView{}, err
	}
	judgement, err := l.JudgeIn(l.ViewOf(pair), pair, "")
	if err != nil {
		return judgement.Status, err
	}
	return l.withJobAndSnapshots(ctx, &judgement.View, judgement.Status), nil
}

// StartFailover begins a failover, a drill or a switchover at an operator's request. If one is already under way, it returns
// the status of that one.
func (b API) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	l, err := b.leading()
	if err != nil {
		return wire.FailoverView{}, err
	}
	// Wait until the ledger has caught up with the reports. It would refuse a target that it still lists as behind.
	pollUntil(ctx, func() bool {
		stored := records.CopiesStored(new(l.Voter.Ledger()), new(view.BuildHosts(l.Inputs())), r.Pair)
		if !stored {
			l.Wake()
		}
		return stored
	})
	if r.Switch || r.Drill {
		pollUntil(ctx, func() bool { return !l.TargetReportLags(r) })
	}
	judgement, err := l.JudgeTo(r.Pair, r.To)
	if err != nil || judgement.Status.Record.FailoverInProgress() {
		return judgement.Status, err // Without an error, the failover is already under way.
	}
	if r.Switch {
		judgement.Status = l.withJobAndSnapshots(ctx, &judgement.View, judgement.Status)
		if judgement.Status.Job != "" {
			return judgement.Status, ft.BusyWith(judgement.View.Snapshot.Called(r.Pair), judgement.Status.Job)
		}
	}
	if err := l.BeginFailover(ctx, judgement, r); err != nil {
		return judgement.Status, err
	}
	return b.FailoverStatus(ctx, r.Pair)
}
