package api

import (
	"context"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// These are the client's methods for the requests in the Operator interface. Any agent accepts them, and forwards them to the
// leader. The ledger is the replicated cluster state. A plan is a list of moves that create or relocate replicas, and a run is
// the execution of a plan. A pair is a primary guest with its secondaries (replicas or standbys).

// Status asks the leader for the cluster's status.
func (c *Client) Status(ctx context.Context) (ft.Status, error) {
	return get[ft.Status](ctx, c, "/v1/status")
}

// Snapshot asks the leader for all the data on which it bases its decisions.
func (c *Client) Snapshot(ctx context.Context) (ft.Snapshot, error) {
	return get[ft.Snapshot](ctx, c, "/v1/snapshot")
}

// History returns the record of how well the guests have been protected over time.
func (c *Client) History(ctx context.Context) (wire.History, error) {
	return get[wire.History](ctx, c, "/v1/history")
}

// Propose asks the leader for a plan based on its current view. Nothing is moved until the plan is applied.
func (c *Client) Propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error) {
	return post[ft.Plan](ctx, c, "/v1/plans", r)
}

// Plan returns a plan as it was proposed, whether it was applied or not.
func (c *Client) Plan(ctx context.Context, id string) (ft.Plan, error) {
	return get[ft.Plan](ctx, c, "/v1/plans/"+segment(id)+"/proposal")
}

// Plans lists the plans that can be applied, and the runs of plans that have been applied.
func (c *Client) Plans(ctx context.Context) (wire.PlanList, error) {
	return get[wire.PlanList](ctx, c, "/v1/plans")
}

// Apply starts to execute a proposed plan, and returns when the run has started.
func (c *Client) Apply(ctx context.Context, id string, r wire.ApplyRequest) error {
	return c.call(ctx, http.MethodPost, "/v1/plans/"+segment(id)+"/apply", r, nil)
}

// Run returns the run of a plan. The ID "current" selects the run in progress, or the last one if none is in progress.
func (c *Client) Run(ctx context.Context, id string) (wire.RunView, error) {
	return get[wire.RunView](ctx, c, "/v1/plans/"+segment(id))
}

// Preflight asks the leader to run the checks for a move without making it.
func (c *Client) Preflight(ctx context.Context, r wire.PreflightRequest) (ft.Preflight, error) {
	return post[ft.Preflight](ctx, c, "/v1/preflight", r)
}

// Operate sends an operator's request, and returns when the request has taken effect.
func (c *Client) Operate(ctx context.Context, o wire.Operation) (wire.OperationResponse, error) {
	return post[wire.OperationResponse](ctx, c, "/v1/operations", o)
}

// SetPair makes two guests a pair.
func (c *Client) SetPair(ctx context.Context, p wire.PairSet) error {
	return c.call(ctx, http.MethodPut, "/v1/pairs/"+segment(p.Name), p, nil)
}

// UnsetPair dissolves a pair into independent guests.
func (c *Client) UnsetPair(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, "/v1/pairs/"+segment(name), nil, nil)
}

// SetGroup makes guests a group.
func (c *Client) SetGroup(ctx context.Context, g ft.GroupSet) error {
	return c.call(ctx, http.MethodPut, "/v1/groups/"+segment(g.Name), g, nil)
}

// UnsetGroup dissolves a group into independent guests.
func (c *Client) UnsetGroup(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, "/v1/groups/"+segment(name), nil, nil)
}

// Protect makes a guest the primary of a pair that has no secondary yet.
func (c *Client) Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	return post[wire.Protecting](ctx, c, "/v1/protections", r)
}

// WantReplicas commits a request for the replicas that guests should have. The leader then creates them.
func (c *Client) WantReplicas(ctx context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	if StopDryRun(ctx) != nil { // The response to a dry run is not a list, so it is not decoded.
		return nil, c.call(ctx, http.MethodPost, "/v1/wishes", r, nil)
	}
	return post[[]wire.ReplicaProgress](ctx, c, "/v1/wishes", r)
}

// ReplicaProgress returns the leader's progress in creating the replicas requested with WantReplicas.
func (c *Client) ReplicaProgress(ctx context.Context, q wire.ReplicaQuery) ([]wire.ReplicaProgress, error) {
	return post[[]wire.ReplicaProgress](ctx, c, "/v1/wishes/progress", q)
}

// ProtectAll asks which guests can be protected, and where. Nothing is changed.
func (c *Client) ProtectAll(ctx context.Context, r wire.ProtectAllRequest) (wire.ProtectAll, error) {
	return post[wire.ProtectAll](ctx, c, "/v1/protections/all", r)
}

// Suspend suspends the mirroring of a guest, or extends or ends a suspension. When a request to suspend returns, libvirt can
// operate on the guest's disks.
func (c *Client) Suspend(ctx context.Context, r wire.SuspendRequest) (ft.Suspension, error) {
	return post[ft.Suspension](ctx, c, "/v1/suspensions", r)
}

// Unprotect permanently ends the protection of a guest. The response describes the guest even in a dry run.
func (c *Client) Unprotect(ctx context.Context, r wire.UnprotectRequest) (wire.Unprotected, error) {
	return post[wire.Unprotected](ctx, c, "/v1/protections/end", r)
}

// Failback begins to return guests to their preferred hosts, and says what that takes.
func (c *Client) Failback(ctx context.Context, r wire.FailbackRequest) (wire.FailbackPlan, error) {
	return post[wire.FailbackPlan](ctx, c, "/v1/failbacks", r)
}

// Discard removes a stale copy of a guest, and returns its description.
func (c *Client) Discard(ctx context.Context, r wire.DiscardRequest) (ft.StaleCopy, error) {
	return post[ft.StaleCopy](ctx, c, "/v1/discards", r)
}

// Resize grows a disk of a guest and of its replicas. The response has the sizes even in a dry run.
func (c *Client) Resize(ctx context.Context, r wire.ResizeRequest) (wire.Resized, error) {
	return post[wire.Resized](ctx, c, "/v1/resizes", r)
}

// ChangeProtection applies the separation and watchdog settings of a request to a guest that is already protected.
func (c *Client) ChangeProtection(ctx context.Context, r wire.ProtectRequest) (wire.OperationResponse, error) {
	return post[wire.OperationResponse](ctx, c, "/v1/settings", r)
}

// StartFailover begins a failover. FailoverStatus returns its progress.
func (c *Client) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	return post[wire.FailoverView](ctx, c, "/v1/failovers", r)
}

// FailoverStatus returns whether a pair can be failed over, and the progress of a failover.
func (c *Client) FailoverStatus(ctx context.Context, pair string) (wire.FailoverView, error) {
	return get[wire.FailoverView](ctx, c, "/v1/failovers/"+segment(pair))
}

// Fence starts to switch a host off. Fencing returns the progress.
func (c *Client) Fence(ctx context.Context, r wire.FenceRequest) (wire.FenceView, error) {
	return post[wire.FenceView](ctx, c, "/v1/fences", r)
}

// Fencing returns the fence devices of a host, and its last fence.
func (c *Client) Fencing(ctx context.Context, h ft.HostID) (wire.FenceView, error) {
	return get[wire.FenceView](ctx, c, "/v1/fences/"+segment(string(h)))
}

// Leader returns the current leader and the hosts that could lead.
func (c *Client) Leader(ctx context.Context) (wire.LeaderInfo, error) {
	return get[wire.LeaderInfo](ctx, c, "/v1/leader")
}

// Transfer makes the leader hand its role to another host, and returns the new leader.
func (c *Client) Transfer(ctx context.Context, r wire.TransferRequest) (wire.LeaderInfo, error) {
	return post[wire.LeaderInfo](ctx, c, "/v1/leader", r)
}

// Voters returns the current voters, and any change to them that is in progress.
func (c *Client) Voters(ctx context.Context) (wire.Voters, error) {
	return get[wire.Voters](ctx, c, "/v1/voters")
}

// ChangeRules makes the leader change the standing rules.
func (c *Client) ChangeRules(ctx context.Context, r wire.RuleRequest) (wire.RuleChanged, error) {
	return post[wire.RuleChanged](ctx, c, "/v1/rules", r)
}

// Config returns the settings that apply to the whole cluster.
func (c *Client) Config(ctx context.Context) (wire.Config, error) {
	return get[wire.Config](ctx, c, "/v1/config")
}

// ChangeConfig makes the leader set and remove cluster settings.
func (c *Client) ChangeConfig(ctx context.Context, r wire.ConfigRequest) (wire.ConfigChanged, error) {
	return post[wire.ConfigChanged](ctx, c, "/v1/config", r)
}

// Configuration returns what operators have requested of the cluster.
func (c *Client) Configuration(ctx context.Context) (wire.Configuration, error) {
	return get[wire.Configuration](ctx, c, "/v1/configuration")
}

// FinishUpgrade makes the leader raise the ledger to the newest version.
func (c *Client) FinishUpgrade(ctx context.Context, r wire.UpgradeRequest) (wire.OperationResponse, error) {
	return post[wire.OperationResponse](ctx, c, "/v1/upgrade", r)
}

// ChangeVoters changes the set of voters. It returns when the request is committed to the ledger, and the leader then executes
// it.
func (c *Client) ChangeVoters(ctx context.Context, r wire.VotersChange) (wire.Voters, error) {
	return post[wire.Voters](ctx, c, "/v1/voters", r)
}

// ChangeKeyring changes the gossip key, and returns the hosts for which the change waits.
func (c *Client) ChangeKeyring(ctx context.Context, r wire.KeyringRequest) (wire.KeyringChange, error) {
	return post[wire.KeyringChange](ctx, c, "/v1/keys/ring", r)
}

// TestNotify makes the leader send a test notification.
func (c *Client) TestNotify(ctx context.Context, r wire.NotifyTest) ([]wire.NotifyResult, error) {
	return post[[]wire.NotifyResult](ctx, c, "/v1/notify/test", r)
}

// Power starts a mirrored guest, or begins to stop it.
func (c *Client) Power(ctx context.Context, r wire.PowerRequest) (wire.PowerResponse, error) {
	return post[wire.PowerResponse](ctx, c, "/v1/power", r)
}
