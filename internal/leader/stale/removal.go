package stale

import (
	"fmt"
	"maps"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/reported"
	"ftagent/internal/leader/round"
)

// This file builds the requests that remove a guest's copy from a host, both for the leader's automatic cleanup and for
// commands such as ftctl discard. A stale copy is an old primary or an outdated replica; stalecopies.go decides which of them
// may go.
//
// A delayed request is harmless. It names the copy's generation, and any later replica on that host has a higher one.

// removalResendInterval is the time between two requests to remove the same copy.
const removalResendInterval = time.Minute

// Remover asks hosts to remove their stale copies, or to set them aside.
type Remover struct {
	*round.Round
	staleSurvey *Survey
}

// NewRemover returns a Remover for one Step.
func NewRemover(r *round.Round) *Remover {
	return &Remover{Round: r, staleSurvey: NewSurvey(r.Cluster)}
}

// DropStaleCopies requests the removal of each stale copy that can safely be removed now.
func (r *Remover) DropStaleCopies() {
	r.State.Dropping = maps.Clone(r.State.Dropping)
	maps.DeleteFunc(r.State.Dropping, func(_ string, at time.Time) bool { return r.Ago(at) >= removalResendInterval })
	if !r.State.HoldReason.IsZero() || !r.View.Majority {
		return
	}
	for _, s := range r.staleSurvey.staleCopies() {
		if r.staleSurvey.DisposalOf(s).isDueForRemoval() {
			r.requestRemoval(s.Instance)
		}
	}
}

// requestRemoval asks a host to remove a copy, unless it has just been asked.
func (r *Remover) requestRemoval(s reported.Instance) { r.sendRemoval(s, RemovalRequest(r.Cluster, s)) }

// sendRemoval sends a request that removes the domain of a copy, unless one has just been sent.
func (r *Remover) sendRemoval(s reported.Instance, request leader.InstanceRequest) {
	key := fmt.Sprintf("%s/%s/%d", s.Host.Host, s.Guest.UUID, s.Generation())
	if _, asked := r.State.Dropping[key]; !asked {
		r.State.Dropping = maps.Collect(maps.All(r.State.Dropping)) // a copy that is never nil
		r.State.Dropping[key] = r.Now
		r.Request(leader.Action{Drop: &request})
	}
}

// RemovalRequest returns the request that removes a copy from its host.
func RemovalRequest(c *assess.Cluster, s reported.Instance) leader.InstanceRequest {
	return leader.InstanceRequest{At: s.Host.Host, Request: wire.SecondaryRef{
		Term: c.View.Leadership.Term, By: c.View.Leadership.Leader, Pair: s.Guest.Pair.Name, UUID: s.Guest.UUID, Generation: s.Generation(),
	}}
}

// partialReplicas returns the replicas that were never completed and that the guest's ownership record still expects. Such a
// replica remains if its host is lost during the copy.
func (sv *Survey) partialReplicas() (all []reported.StaleCopy) {
	for i := range sv.View.Protected {
		for _, s := range sv.Instances(sv.View.Protected[i].Pair) {
			if s.StoredState() != ft.ReplicaSyncing || !s.Has(ft.DiskReplica) {
				continue
			}
			if record := sv.Index().GuestOf(s); !s.StaleIn(record) && !s.ClaimsSync() {
				all = append(all, reported.StaleCopy{Instance: s, Ownership: record, Paired: true})
			}
		}
	}
	return all
}

// isPlanned reports whether the running plan still has a move for a pair. Unlike InRun, it also answers outside of Step.
func (sv *Survey) isPlanned(pair string) bool {
	run := sv.State.Ledger.Run
	if run == nil || run.Outcome != ft.RunRunning {
		return false
	}
	for i, m := range run.Plan.Moves {
		if m.Pair == pair && !run.Moves[i].Phase.Ended() {
			return true
		}
	}
	return false
}

// Discard returns the stale copy of a guest on a host, and the request that removes it. It returns an error if the host has no
// stale copy of the guest, so that a copy in use is never removed.
func Discard(l *ledger.Ledger, v *ft.View, r wire.DiscardRequest) (overview.StaleCopy, leader.InstanceRequest, error) {
	d := NewSurvey(assess.OfLedger(l, v))
	for _, s := range d.staleCopies() {
		if s.Guest.UUID != r.UUID || s.Host.Host != r.Host {
			continue
		}
		status := d.describeStaleCopy(s)
		if check := d.ImageCheckOf(s); check.ForbidsRemoval() {
			return status, leader.InstanceRequest{}, &ft.Fault{Code: ft.FaultRefused, Text: check.Reason(r.Host)}
		}
		if r.OnlySafe && !status.Safe {
			return status, leader.InstanceRequest{}, &ft.Fault{Code: ft.FaultRefused, Text: status.Reason}
		}
		return status, RemovalRequest(d.Cluster, s.Instance), nil
	}
	return discardSetAside(v, r)
}

// Removals returns the requests that remove the replicas of a guest, except for those that may have writes of their own.
func Removals(l *ledger.Ledger, v *ft.View, uuid string) (all []leader.InstanceRequest) {
	d := assess.OfLedger(l, v)
	for _, s := range reported.ReplicasOf(v, uuid) {
		if !s.MayHaveOwnWrites(l) {
			all = append(all, RemovalRequest(d, s))
		}
	}
	return all
}

// CheckNoUniqueCopy returns an error if a host has a unique copy of a guest that cannot be set aside for a replica.
func CheckNoUniqueCopy(v *ft.View, uuid string, host ft.HostID) error {
	for _, unique := range v.UniqueCopies[uuid] {
		if unique.Host == host && !unique.Obstacle.IsZero() {
			return reasons.UniqueCopyInTheWay.With(host, unique.Obstacle, reported.RemedyFor(unique))
		}
	}
	return nil
}
