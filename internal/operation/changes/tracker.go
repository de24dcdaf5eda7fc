// Package changes finds out whether requests have changed something in the cluster.
package changes

import (
	"context"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
)

// Tracker wraps a Cluster and records whether a request has changed something. The result determines the exit code and
// the key "changed" in a command's JSON output.
//
// Commands skip most requests that would change nothing. For the remaining requests, the tracker checks the response.
// If it cannot tell, it counts the request as a change. It never reads the status, which is expensive on the leader.
type Tracker struct {
	operation.Cluster
	NoteChange func()
}

// CountChange counts a request as a change if isChange is true, the request has succeeded, and it was not a dry run. It returns
// err, the request's error. The methods below pass true for requests that change something whenever they succeed.
func (t Tracker) CountChange(ctx context.Context, isChange bool, err error) error {
	isReal := !api.IsDryRun(ctx)
	if isChange && isReal && err == nil {
		t.NoteChange()
	}
	return err
}

// Protect implements operation.Cluster. Its callers send a start order only if it differs.
func (t Tracker) Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	answer, err := t.Cluster.Protect(ctx, r)
	return answer, t.CountChange(ctx, !r.Check, err)
}

// Transfer moves the leadership to another voter. The request is a change if a new Raft term has begun.
func (t Tracker) Transfer(ctx context.Context, r wire.TransferRequest) (wire.LeaderInfo, error) {
	before, _ := t.Leader(ctx) // After an error, the terms differ, so the request counts as a change.
	answer, err := t.Cluster.Transfer(ctx, r)
	return answer, t.CountChange(ctx, answer.Term != before.Term, err)
}

// Operate implements operation.Cluster.
func (t Tracker) Operate(ctx context.Context, r wire.Operation) (wire.OperationResponse, error) {
	answer, err := t.Cluster.Operate(ctx, r)
	return answer, t.CountChange(ctx, answer.Changed, err)
}

// ChangeProtection implements operation.Cluster.
func (t Tracker) ChangeProtection(ctx context.Context, r wire.ProtectRequest) (wire.OperationResponse, error) {
	answer, err := t.Cluster.ChangeProtection(ctx, r)
	return answer, t.CountChange(ctx, answer.Changed, err)
}

// ChangeRules implements operation.Cluster.
func (t Tracker) ChangeRules(ctx context.Context, r wire.RuleRequest) (wire.RuleChanged, error) {
	answer, err := t.Cluster.ChangeRules(ctx, r)
	return answer, t.CountChange(ctx, answer.Changed, err)
}

// ChangeConfig implements operation.Cluster.
func (t Tracker) ChangeConfig(ctx context.Context, r wire.ConfigRequest) (wire.ConfigChanged, error) {
	answer, err := t.Cluster.ChangeConfig(ctx, r)
	return answer, t.CountChange(ctx, answer.Changed, err)
}

// Power implements operation.Cluster.
func (t Tracker) Power(ctx context.Context, r wire.PowerRequest) (wire.PowerResponse, error) {
	answer, err := t.Cluster.Power(ctx, r)
	return answer, t.CountChange(ctx, answer.Changed, err)
}

// Fence implements operation.Cluster.
func (t Tracker) Fence(ctx context.Context, r wire.FenceRequest) (wire.FenceView, error) {
	answer, err := t.Cluster.Fence(ctx, r)
	return answer, t.CountChange(ctx, !r.Test, err)
}

// Verify implements operation.Cluster.
func (t Tracker) Verify(ctx context.Context, r wire.VerifyRequest) (ft.Verification, error) {
	answer, err := t.Cluster.Verify(ctx, r)
	return answer, t.CountChange(ctx, true, err)
}

// WantReplicas implements operation.Cluster.
func (t Tracker) WantReplicas(ctx context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	answer, err := t.Cluster.WantReplicas(ctx, r)
	return answer, t.CountChange(ctx, true, err)
}

// Unprotect implements operation.Cluster.
func (t Tracker) Unprotect(ctx context.Context, r wire.UnprotectRequest) (wire.Unprotected, error) {
	answer, err := t.Cluster.Unprotect(ctx, r)
	return answer, t.CountChange(ctx, true, err)
}

// StartFailover implements operation.Cluster.
func (t Tracker) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	answer, err := t.Cluster.StartFailover(ctx, r)
	return answer, t.CountChange(ctx, true, err)
}

// Failback implements operation.Cluster.
func (t Tracker) Failback(ctx context.Context, r wire.FailbackRequest) (wire.FailbackPlan, error) {
	answer, err := t.Cluster.Failback(ctx, r)
	return answer, t.CountChange(ctx, len(answer.Moves) > 0, err)
}

// Resize implements operation.Cluster.
func (t Tracker) Resize(ctx context.Context, r wire.ResizeRequest) (wire.Resized, error) {
	answer, err := t.Cluster.Resize(ctx, r)
	return answer, t.CountChange(ctx, true, err)
}

// Discard implements operation.Cluster.
func (t Tracker) Discard(ctx context.Context, r wire.DiscardRequest) (overview.StaleCopy, error) {
	answer, err := t.Cluster.Discard(ctx, r)
	return answer, t.CountChange(ctx, true, err)
}

// ChangeArchive implements operation.Cluster.
func (t Tracker) ChangeArchive(ctx context.Context, r wire.ArchiveChange) (wire.ArchiveChangeResponse, error) {
	answer, err := t.Cluster.ChangeArchive(ctx, r)
	return answer, t.CountChange(ctx, true, err)
}

// ChangeVoters implements operation.Cluster.
func (t Tracker) ChangeVoters(ctx context.Context, r wire.VotersChange) (wire.Voters, error) {
	changes := true // The leader refuses to add an existing voter or to remove a non-voter, so an accepted request is a change.
	// The request only switches the automatic choice of voters, and is not a dry run.
	if len(r.Add)+len(r.Remove) == 0 && !api.IsDryRun(ctx) {
		before, err := t.Voters(ctx)
		changes = err != nil || before.Auto != r.Auto
	}
	answer, err := t.Cluster.ChangeVoters(ctx, r)
	return answer, t.CountChange(ctx, changes, err)
}

// Apply implements operation.Cluster.
func (t Tracker) Apply(ctx context.Context, plan string, r wire.ApplyRequest) error {
	return t.CountChange(ctx, true, t.Cluster.Apply(ctx, plan, r))
}

// ChangeGuests implements operation.Cluster. Its callers send only values that differ.
func (t Tracker) ChangeGuests(ctx context.Context, r wire.GuestChanges) (wire.GuestsChanged, error) {
	answer, err := t.Cluster.ChangeGuests(ctx, r)
	isMade := func(result wire.GuestChanged) bool { return result.Fault == nil }
	return answer, t.CountChange(ctx, slices.ContainsFunc(answer.Results, isMade), err)
}

// SetPair implements operation.Cluster.
func (t Tracker) SetPair(ctx context.Context, set wire.PairSet) error {
	return t.CountChange(ctx, true, t.Cluster.SetPair(ctx, set))
}

// SetGroup implements operation.Cluster.
func (t Tracker) SetGroup(ctx context.Context, set ft.GroupSet) error {
	return t.CountChange(ctx, true, t.Cluster.SetGroup(ctx, set))
}

// UnsetPair implements operation.Cluster.
func (t Tracker) UnsetPair(ctx context.Context, name string) error {
	return t.CountChange(ctx, true, t.Cluster.UnsetPair(ctx, name))
}

// UnsetGroup implements operation.Cluster.
func (t Tracker) UnsetGroup(ctx context.Context, name string) error {
	return t.CountChange(ctx, true, t.Cluster.UnsetGroup(ctx, name))
}

// RequestPoint asks for a new restore point. The request counts as a change if it is accepted.
func (t Tracker) RequestPoint(ctx context.Context, r wire.PointRequest) (wire.PointProgress, error) {
	answer, err := t.Cluster.RequestPoint(ctx, r)
	return answer, t.CountChange(ctx, answer.Accepted, err)
}

// Restore opens, continues or closes a restore. The preparation step is not a change, because it only fetches blocks and does
// not touch the guest.
func (t Tracker) Restore(ctx context.Context, r wire.RestoreRequest) (wire.OperationResponse, error) {
	answer, err := t.Cluster.Restore(ctx, r)
	return answer, t.CountChange(ctx, r.Do != wire.RestorePrepare, err)
}
