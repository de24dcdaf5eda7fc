package control

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
)

// This file implements "ftctl cancel" for switchovers. A switchover is the planned, live move of a guest to the host of its
// replica. It is stored in the guest's failover record in the ledger (the replicated cluster state), and is not part of a plan.

// cancelWork cancels the switchover or plan that an operator names. Without a name, it cancels the running plan. If no plan is
// running, it cancels all switchovers that can be cancelled.
func (l *Controller) cancelWork(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	committed := l.Voter.Ledger()
	if o.Switchover != "" {
		return l.cancelSwitchover(ctx, committed.FailoverRecord(o.Switchover))
	}
	cancellable := slices.DeleteFunc(slices.Clone(committed.FailoverRecords), func(w ft.FailoverRecord) bool { return !isSwitching(w) || w.Diskless })
	planRuns := committed.Run != nil && committed.Run.Outcome == ft.RunRunning
	if planRuns || o.Target != "" || len(cancellable) == 0 {
		return l.cancelWithRequests(ctx, o)
	}
	var texts []string
	for _, record := range cancellable {
		resp, err := l.cancelSwitchover(ctx, record)
		if err != nil {
			return resp, err
		}
		texts = append(texts, resp.Text)
	}
	return wire.OperationResponse{Changed: true, Text: strings.Join(texts, "; "), Note: cancelledSwitchoverNote}, nil
}

// cancelledSwitchoverNote is the note that an operator gets after cancelling a switchover.
const cancelledSwitchoverNote = "the guest stays on its current host, unless all of its memory was already sent; its replica may need a resync"

func isSwitching(record ft.FailoverRecord) bool {
	return record.FailoverInProgress() && record.Failover.Kind() == ft.FailoverSwitchover
}

// cancelSwitchover asks the guest's current host to abandon a switchover. It writes no ledger entry, because only that host
// knows whether the guest can still stay. The switchover of a guest whose own disk has failed cannot be cancelled.
func (l *Controller) cancelSwitchover(ctx context.Context, record ft.FailoverRecord) (wire.OperationResponse, error) {
	if !isSwitching(record) {
		return wire.OperationResponse{Text: "no switchover of the guest is running"}, nil
	}
	failover := record.Failover
	if record.Diskless {
		return wire.OperationResponse{}, reasons.SwitchoverNotCancellable.With(failover.Called(), failover.From).Fault(ft.FaultRefused)
	}
	if err := api.StopDryRun(ctx); err != nil {
		return wire.OperationResponse{}, err
	}
	lead := l.View().Leadership
	r := wire.SecondaryRef{Term: lead.Term, By: lead.Leader, Order: failover.ID(), Pair: failover.Pair, UUID: failover.UUID, Generation: failover.Generation}
	if err := l.peers.CancelSwitchover(ctx, failover.From, r); err != nil {
		return wire.OperationResponse{}, fmt.Errorf("the switchover of %s was not cancelled: %w", failover.Called(), err)
	}
	return wire.OperationResponse{Changed: true, Target: failover.Pair, Text: fmt.Sprintf("the switchover of %s is cancelled", failover.Called()), Note: cancelledSwitchoverNote}, nil
}
