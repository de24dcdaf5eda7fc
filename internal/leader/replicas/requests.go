package replicas

import (
	"cmp"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/retry"
	"ftagent/internal/planner"
)

// ftctl protect commits a request for a guest's replicas to the ledger (the replicated cluster state), and then only watches
// it. The leader keeps trying until it closes the request as met, unplaced (no host fits) or withdrawn. This file updates the
// request after each attempt. A request may name a host. If its ForceReason flag is set, no other host is allowed. Its Code and Why
// describe the last failure.

// restartPermissionTimeout is how long an operator's permission to restart a guest stays valid. A later restart would come as a surprise.
const restartPermissionTimeout = 10 * time.Minute

// requestedSpec returns the open request as it applies to the pair's next replica. Once the guest has a replica on the
// requested host, that host is removed from the result.
func (r *Repairer) requestedSpec(pair string) ft.ReplicaRequest {
	request := r.OpenRequest(pair)
	p := r.PairNow(pair)
	hasSet := p != nil && p.Replicas > 0
	if hasSet && p.HasSecondaryOn(request.Host) && !r.isMovingTo(pair, request.Host) {
		request.Host, request.HostRequired = "", false
	}
	return request
}

// isMovingTo reports whether a pair has a move in progress whose destination is the given host.
func (r *Repairer) isMovingTo(pair string, host ft.HostID) bool {
	open := reported.SecondaryMoveInProgress(r.Run, pair)
	return open != nil && open.Move.Destination() == host
}

// closeRequest closes a request that needs no further move, because the guest has all its secondaries or its protection has
// ended.
func (r *Repairer) closeRequest(pairView *ft.PairView) {
	request := r.OpenRequest(pairView.Pair)
	switch state := pairView.Protection.State; {
	case !request.Open() || r.InRun(pairView.Pair):
	case r.Record(pairView.Pair).ProtectionEnded():
		request.Why = reasons.RequestEndedWithProtection.With().String()
		r.UpdateRequest(request, ft.RequestWithdrawn)
	case reported.MissingSecondaries(r.PairNow(pairView.Pair)) == 0 && (r.IsProtected(pairView) || state == ft.ProtectionDegraded):
		r.UpdateRequest(request, ft.RequestMet)
	}
}

// acceptRequest returns a guest's repair state after a request that is new to this leader. The request cancels all retry delays. A host
// from which the guest has just been migrated is avoided, because it still has images with the same names.
func (r *Repairer) acceptRequest(request ft.ReplicaRequest, repair leader.RepairState) leader.RepairState {
	repair = leader.RepairState{NeedsSecondary: true, Asked: request.At, AwaySince: repair.AwaySince, Avoid: repair.Avoid}
	for i, h := range planner.AfterNewProcess(r.View.Snapshot, r.State.Ledger.Run, request.Pair).Hosts {
		if h.Cordoned && !r.View.Snapshot.Hosts[i].Cordoned {
			repair.Avoid = leader.WithHostAdded(repair.Avoid, h.Name)
		}
	}
	return repair
}

// RecordAttemptInRequest records the result of a move in the pair's open request, and closes the request if it is met or cannot succeed.
func (r *Repairer) RecordAttemptInRequest(m ft.Move, phase ft.MovePhase, code string, detail ft.Reason) {
	request := r.OpenRequest(m.Pair)
	if !request.Open() {
		return
	}
	if phase == ft.MoveDone {
		request.Code, request.Why = "", ""
		// A guest with several replicas may need further moves.
		if p := r.PairNow(m.Pair); p != nil && p.Replicas > 0 && reported.MissingSecondaries(p) != 0 {
			r.UpdateRequest(request, ft.RequestOpen)
		} else {
			r.UpdateRequest(request, ft.RequestMet)
		}
		return
	}
	insists := r.requestedSpec(m.Pair).HostRequired
	if insists && request.Host != m.To { // the move was planned before the request
		return
	}
	request.Code, request.Why = code, cmp.Or(detail.String(), code)
	hopeless := retry.OptionsOf(code) == retry.Options{} && code != retry.CodeCancelled // nothing can help; a cancellation withdraws the requests separately
	refusedForGood := insists && retry.OptionsOf(code).RefusesPermanently()
	failedTooOften := r.requestBlocksOtherHosts(request) && r.State.Repairs[request.Pair].Failures >= leader.FailuresBeforeAvoiding
	if hopeless || refusedForGood || failedTooOften {
		r.UpdateRequest(request, ft.RequestWithdrawn)
	} else {
		r.UpdateRequest(request, ft.RequestOpen)
	}
}

// closeUnplacedRequest closes a request for which the planner has found no host. The request stays open if the last failure may be
// temporary, or if an avoided host can still be tried.
func (r *Repairer) closeUnplacedRequest(u ft.Problem, avoided []ft.HostID) {
	switch request := r.OpenRequest(u.Pair); {
	case !request.Open():
	case request.Code == "" && len(avoided) == 0:
		request.Why, request.Remedy = u.Reason, u.Remedy
		if len(r.PairNow(u.Pair).Secondaries) == 0 {
			r.UpdateRequest(request, ft.RequestUnplaced)
		} else { // the guest is protected, and the state "unplaced" would make ftctl end its pair
			r.UpdateRequest(request, ft.RequestWithdrawn)
		}
	case request.Code != "" && (retry.OptionsOf(request.Code).RefusesPermanently() || r.requestBlocksOtherHosts(request)):
		r.UpdateRequest(request, ft.RequestWithdrawn)
	}
}

// requestBlocksOtherHosts reports whether a request insists on one host, and so keeps a guest that has had a secondary from getting one
// elsewhere.
func (r *Repairer) requestBlocksOtherHosts(request ft.ReplicaRequest) bool {
	pairView := r.View.ProtectedPair(request.Pair)
	return r.requestedSpec(request.Pair).HostRequired && pairView != nil && r.needs.hadSecondary(pairView)
}
