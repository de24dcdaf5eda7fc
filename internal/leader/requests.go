package leader

import (
	"cmp"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/planner"
)

// ftctl protect commits a request for a guest's replicas to the ledger (the replicated cluster state), and then only watches
// it. The leader keeps trying until it closes the request as met, unplaced (no host fits) or withdrawn. This file updates the
// request after each attempt. A request may name a host. If its ForceReason flag is set, no other host is allowed. Its Code and Why
// describe the last failure.

// restartPermissionTimeout is how long an operator's permission to restart a guest stays valid. A later restart would come as a surprise.
const restartPermissionTimeout = 10 * time.Minute

// openRequest returns the open request for a pair's replicas, or else the zero value.
func (d *decision) openRequest(pair string) ft.ReplicaRequest {
	if request := d.state.Ledger.Request(pair); request.Open() {
		return request
	}
	return ft.ReplicaRequest{}
}

// requestedSpec returns the open request as it applies to the pair's next replica. Once the guest has a replica on the
// requested host, that host is removed from the result.
func (d *decision) requestedSpec(pair string) ft.ReplicaRequest {
	request := d.openRequest(pair)
	p := d.pairNow(pair)
	hasSet := p != nil && p.Replicas > 0
	if hasSet && p.HasSecondaryOn(request.Host) && !d.isMovingTo(pair, request.Host) {
		request.Host, request.HostRequired = "", false
	}
	return request
}

// isMovingTo reports whether a pair has a move in progress whose destination is the given host.
func (d *decision) isMovingTo(pair string, host ft.HostID) bool {
	open := secondaryMoveInProgress(d.run, pair)
	return open != nil && open.move.Destination() == host
}

// updateRequest proposes the new state of a request.
func (d *decision) updateRequest(request ft.ReplicaRequest, state ft.RequestState) {
	request.State = state
	d.propose(ledger.Entry{Kind: ledger.EntryObserved, Requests: []ft.ReplicaRequest{request}})
}

// closeRequest closes a request that needs no further move, because the guest has all its secondaries or its protection has
// ended.
func (d *decision) closeRequest(pairView *ft.PairView) {
	request := d.openRequest(pairView.Pair)
	switch state := pairView.Protection.State; {
	case !request.Open() || d.inRun(pairView.Pair):
	case d.record(pairView.Pair).protectionEnded():
		request.Why = "its protection was ended"
		d.updateRequest(request, ft.RequestWithdrawn)
	case missingSecondaries(d.pairNow(pairView.Pair)) == 0 && (d.isProtected(pairView) || state == ft.ProtectionDegraded):
		d.updateRequest(request, ft.RequestMet)
	}
}

// acceptRequest returns a guest's repair state after a request that is new to this leader. The request cancels all retry delays. A host
// from which the guest has just been migrated is avoided, because it still has images with the same names.
func (d *decision) acceptRequest(request ft.ReplicaRequest, repair RepairState) RepairState {
	repair = RepairState{NeedsSecondary: true, Asked: request.At, AwaySince: repair.AwaySince, Avoid: repair.Avoid}
	for i, h := range planner.AfterNewProcess(d.view.Snapshot, d.state.Ledger.Run, request.Pair).Hosts {
		if h.Cordoned && !d.view.Snapshot.Hosts[i].Cordoned {
			repair.Avoid = withHostAdded(repair.Avoid, h.Name)
		}
	}
	return repair
}

// recordAttemptInRequest records the result of a move in the pair's open request, and closes the request if it is met or cannot succeed.
func (d *decision) recordAttemptInRequest(m ft.Move, phase ft.MovePhase, code, detail string) {
	request := d.openRequest(m.Pair)
	if !request.Open() {
		return
	}
	if phase == ft.MoveDone {
		request.Code, request.Why = "", ""
		// A guest with several replicas may need further moves.
		if p := d.pairNow(m.Pair); p != nil && p.Replicas > 0 && missingSecondaries(p) != 0 {
			d.updateRequest(request, ft.RequestOpen)
		} else {
			d.updateRequest(request, ft.RequestMet)
		}
		return
	}
	insists := d.requestedSpec(m.Pair).HostRequired
	if insists && request.Host != m.To { // the move was planned before the request
		return
	}
	request.Code, request.Why = code, cmp.Or(detail, code)
	hopeless := retryOptionsOf(code) == retryOptions{} && code != codeCancelled // nothing can help; a cancellation withdraws the requests separately
	refusedForGood := insists && retryOptionsOf(code).refusesPermanently()
	failedTooOften := d.requestBlocksOtherHosts(request) && d.state.Repairs[request.Pair].Failures >= failuresBeforeAvoiding
	if hopeless || refusedForGood || failedTooOften {
		d.updateRequest(request, ft.RequestWithdrawn)
	} else {
		d.updateRequest(request, ft.RequestOpen)
	}
}

// closeUnplacedRequest closes a request for which the planner has found no host. The request stays open if the last failure may be
// temporary, or if an avoided host can still be tried.
func (d *decision) closeUnplacedRequest(u ft.Problem, avoided []ft.HostID) {
	switch request := d.openRequest(u.Pair); {
	case !request.Open():
	case request.Code == "" && len(avoided) == 0:
		request.Why, request.Remedy = u.Reason, u.Remedy
		if len(d.pairNow(u.Pair).Secondaries) == 0 {
			d.updateRequest(request, ft.RequestUnplaced)
		} else { // the guest is protected, and the state "unplaced" would make ftctl end its pair
			d.updateRequest(request, ft.RequestWithdrawn)
		}
	case request.Code != "" && (retryOptionsOf(request.Code).refusesPermanently() || d.requestBlocksOtherHosts(request)):
		d.updateRequest(request, ft.RequestWithdrawn)
	}
}

// requestBlocksOtherHosts reports whether a request insists on one host, and so keeps a guest that has had a secondary from getting one
// elsewhere.
func (d *decision) requestBlocksOtherHosts(request ft.ReplicaRequest) bool {
	pairView := d.view.ProtectedPair(request.Pair)
	return d.requestedSpec(request.Pair).HostRequired && pairView != nil && d.hadSecondary(pairView)
}

// Progress returns the progress of the replica request for a pair. The ledger l may be newer than the one in the state.
func (s State) Progress(l *ledger.Ledger, pair string) wire.ReplicaProgress {
	p := wire.ReplicaProgress{ReplicaRequest: l.Request(pair)}
	if i := l.Run.NewReplica(pair); i >= 0 && (!l.Run.Moves[i].Phase.Ended() || l.Run.Ref(i).Follows(p.After)) {
		p.Plan, p.Move = l.Run.Plan.ID, l.Run.Ref(i)
	}
	if p.State == "" {
		p.State, p.Why = ft.RequestWithdrawn, "the leader has no request for it, because its protection was ended"
	}
	if repair := s.Repairs[pair]; p.Open() && repair.Asked.Equal(p.At) {
		planIsRunning := l.Run != nil && l.Run.Outcome == ft.RunRunning
		p.Waits = repair.WaitReason
		p.Held = repair.Held && (l.Controls.Pause != nil || planIsRunning)
	}
	return p
}
