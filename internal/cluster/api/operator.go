package api

import (
	"cmp"
	"context"
	"iter"
	"net/http"
	"slices"
	"strconv"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Operator has the requests from operators that the leader handles. Other agents forward them to the leader. Client has the
// same methods.
//
// The ledger is the replicated cluster state. A plan is a list of moves that create or relocate replicas, and a run is the
// execution of a plan. A pair is a primary guest with its secondaries. A dry run checks a request without executing it.
type Operator interface {
	OperationService

	Status(ctx context.Context) (overview.Status, error)
	Snapshot(ctx context.Context) (ft.Snapshot, error)
	History(ctx context.Context) (wire.History, error)
	// Events yields the events in the ledger. If f.Follow is set, it continues with new events until ctx ends. An error is
	// always the last element.
	Events(ctx context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error]

	Propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error)
	// Plan returns a plan as it was proposed, whether it was applied or not.
	Plan(ctx context.Context, id string) (ft.Plan, error)
	// Plans lists the plans that can be applied, and the runs of plans that have been applied.
	Plans(ctx context.Context) (wire.PlanList, error)
	// Apply starts a plan. It returns when the run is committed to the ledger, without waiting for it to finish.
	Apply(ctx context.Context, id string, r wire.ApplyRequest) error
	// Run returns the run of a plan. The ID "current" selects the run in progress, or the last one if none is in progress.
	Run(ctx context.Context, id string) (wire.RunView, error)
	// Follow yields the state of a run immediately and after each change, up to and including its final state. An error is
	// always the last element. The sequence ends soon after ctx does.
	Follow(ctx context.Context, id string) iter.Seq2[wire.RunView, error]
	// Preflight runs the checks for a move without making it.
	Preflight(ctx context.Context, r wire.PreflightRequest) (ft.Preflight, error)
	// Operate returns when the operator's request is committed to the ledger.
	Operate(ctx context.Context, o wire.Operation) (wire.OperationResponse, error)

	SetPair(ctx context.Context, p wire.PairSet) error
	UnsetPair(ctx context.Context, name string) error
	// Unprotect permanently ends the protection of a guest. The response describes the guest even in a dry run.
	Unprotect(ctx context.Context, r wire.UnprotectRequest) (wire.Unprotected, error)
	// Discard removes a stale copy of a guest, and returns its description.
	Discard(ctx context.Context, r wire.DiscardRequest) (overview.StaleCopy, error)
	SetGroup(ctx context.Context, g ft.GroupSet) error
	UnsetGroup(ctx context.Context, name string) error
	Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error)
	// WantReplicas commits a request for the replicas that guests should have. The leader then creates them, and
	// ReplicaProgress returns its progress.
	WantReplicas(ctx context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error)
	ReplicaProgress(ctx context.Context, q wire.ReplicaQuery) ([]wire.ReplicaProgress, error)
	// ChangeRules changes the standing rules, which protect guests by name. The response is complete even in a dry run.
	ChangeRules(ctx context.Context, r wire.RuleRequest) (wire.RuleChanged, error)
	// ProtectAll returns which guests can be protected, and where. It changes nothing.
	ProtectAll(ctx context.Context, r wire.ProtectAllRequest) (wire.ProtectAll, error)
	Power(ctx context.Context, r wire.PowerRequest) (wire.PowerResponse, error)
	// Suspend suspends the mirroring of a guest, and returns when libvirt can operate on the guest's disks.
	Suspend(ctx context.Context, r wire.SuspendRequest) (ft.Suspension, error)
	// Resize grows a disk of a guest and of its replicas. The response has the sizes even in a dry run.
	Resize(ctx context.Context, r wire.ResizeRequest) (wire.Resized, error)
	// ChangeGuests changes the start orders and hosts of many protected guests. The response is complete even in a dry run.
	ChangeGuests(ctx context.Context, r wire.GuestChanges) (wire.GuestsChanged, error)
	// ChangeProtection applies the separation and watchdog settings of a request to a guest that is already protected.
	ChangeProtection(ctx context.Context, r wire.ProtectRequest) (wire.OperationResponse, error)
	// ChangeArchive records that an archive has been invited or removed, and returns the addresses of the hosts.
	ChangeArchive(ctx context.Context, r wire.ArchiveChange) (wire.ArchiveChangeResponse, error)
	// Verify and StartTestBoot return when the work has started. Status and TestBootOn show its progress.
	Verify(ctx context.Context, r wire.VerifyRequest) (ft.Verification, error)
	StartTestBoot(ctx context.Context, r wire.TestBootRequest) (wire.TestBoot, error)
	TestBootOn(ctx context.Context, h ft.HostID) (wire.TestBoot, error)
	// StartFailover returns when the failover is committed to the ledger, without waiting for it to finish.
	StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error)
	FailoverStatus(ctx context.Context, pair string) (wire.FailoverView, error)
	// Failback returns when the guests' failbacks are committed to the ledger, and Status shows their progress. The response is
	// complete even in a dry run.
	Failback(ctx context.Context, r wire.FailbackRequest) (wire.FailbackPlan, error)
	// Fence starts to power off a host, and Fencing returns the result. For a test, Fence waits for the responses of the fence
	// devices.
	Fence(ctx context.Context, r wire.FenceRequest) (wire.FenceView, error)
	Fencing(ctx context.Context, h ft.HostID) (wire.FenceView, error)

	Leader(ctx context.Context) (wire.LeaderInfo, error)
	// Transfer returns when another host leads, as far as this host knows.
	Transfer(ctx context.Context, r wire.TransferRequest) (wire.LeaderInfo, error)
	Voters(ctx context.Context) (wire.Voters, error)
	// ChangeVoters returns when the change is in the ledger.
	ChangeVoters(ctx context.Context, c wire.VotersChange) (wire.Voters, error)
	// Config returns the settings that apply to the whole cluster.
	Config(ctx context.Context) (wire.Config, error)
	// ChangeConfig makes either all of the requested changes to the cluster settings or none. The response is complete even in a
	// dry run.
	ChangeConfig(ctx context.Context, r wire.ConfigRequest) (wire.ConfigChanged, error)
	// Configuration returns what operators have requested: the cluster settings, the standing rules and each guest's protection.
	Configuration(ctx context.Context) (wire.Configuration, error)
	// FinishUpgrade raises the ledger to the newest version.
	FinishUpgrade(ctx context.Context, r wire.UpgradeRequest) (wire.OperationResponse, error)
	// ChangeKeyring changes the gossip key. It returns when the change is complete or has to wait for other hosts.
	ChangeKeyring(ctx context.Context, r wire.KeyringRequest) (wire.KeyringChange, error)
	TestNotify(ctx context.Context, r wire.NotifyTest) ([]wire.NotifyResult, error)
}

// OperationService has the requests about operations, which are the changes that the leader completes in several steps.
type OperationService interface {
	// Submit returns when an operation is committed to the ledger. If an equal one is running, it returns that one.
	Submit(ctx context.Context, r wire.Submission) (wire.OperationStatus, error)
	WatchOperation(ctx context.Context, r wire.OperationWatch) (wire.OperationUpdate, error)
	// CancelOperation returns when the operation begins no further step. It may still be cleaning up.
	CancelOperation(ctx context.Context, r wire.OperationCancel) (wire.OperationStatus, error)
	Operations(ctx context.Context) (wire.OperationList, error)
}

// streamRoutes returns the endpoints for the methods of Operator that respond with a stream. endpoints.go has the others.
func (s *Server) streamRoutes() map[string]route {
	return map[string]route{
		"GET /v1/events":            {role: wire.AccessViewer, serve: s.events},
		"GET /v1/plans/{id}/events": {role: wire.AccessViewer, serve: s.runEvents},
	}
}

// guardedOperator is an Operator that requires a higher role than a request's route for certain arguments. Its unexported methods
// validate the path, or convert the result for the response.
type guardedOperator struct{ Operator }

// changesProtection describes, for an error message, the plans that only an admin may propose and apply.
const changesProtection = "a plan that changes which guests are protected"

// adminIf returns an error if required is true and the caller is not an admin. what describes the request in the error message.
func adminIf(ctx context.Context, required bool, what string) error {
	if !required {
		return nil
	}
	return callerFrom(ctx).requireRole(wire.AccessAdmin, what)
}

func (g guardedOperator) Propose(ctx context.Context, q wire.PlanRequest) (ft.Plan, error) {
	protects := q.Protect != nil || len(q.ProtectAll) > 0
	needsAdmin := protects || q.Unprotect != "" || q.Migrate != nil
	if err := adminIf(ctx, needsAdmin, changesProtection); err != nil {
		return ft.Plan{}, err
	}
	return g.Operator.Propose(ctx, q)
}

// Apply starts a plan. Only an admin may apply a plan whose moves change the protection of guests.
func (g guardedOperator) Apply(ctx context.Context, id string, q wire.ApplyRequest) error {
	if callerFrom(ctx).role < wire.AccessAdmin {
		p, err := g.Plan(ctx, id)
		protects := slices.ContainsFunc(p.Moves, func(m ft.Move) bool {
			return m.Kind == ft.KindUnprotect || m.Kind == ft.KindShrink || m.ForProtection()
		})
		if err := cmp.Or(err, adminIf(ctx, protects, changesProtection)); err != nil {
			return err
		}
	}
	return g.Operator.Apply(ctx, id, q)
}

func (g guardedOperator) apply(r *http.Request, q wire.ApplyRequest) (any, error) {
	q.By = callerFrom(r.Context()).authorName(q.By)
	return acceptedResult{}, g.Apply(r.Context(), r.PathValue("id"), q)
}

func (g guardedOperator) Operate(ctx context.Context, q wire.Operation) (wire.OperationResponse, error) {
	if err := adminIf(ctx, q.Do == ledger.EntryForgetHost, "to declare a host permanently lost"); err != nil {
		return wire.OperationResponse{}, err
	}
	return g.Operator.Operate(ctx, q)
}

func (g guardedOperator) StartFailover(ctx context.Context, q wire.FailoverRequest) (wire.FailoverView, error) {
	if err := adminIf(ctx, q.Force, "to force a failover"); err != nil {
		return wire.FailoverView{}, err
	}
	return g.Operator.StartFailover(ctx, q)
}

func (g guardedOperator) failover(ctx context.Context, q wire.FailoverRequest) (any, error) {
	v, err := g.StartFailover(ctx, q)
	return begunResult{v}, err
}

func (g guardedOperator) submit(ctx context.Context, q wire.Submission) (any, error) {
	status, err := g.Submit(ctx, q)
	return begunResult{status}, err
}

func (g guardedOperator) fence(ctx context.Context, q wire.FenceRequest) (any, error) {
	v, err := g.Fence(ctx, q)
	if q.Test {
		return v, err
	}
	return begunResult{v}, err
}

func (g guardedOperator) setPair(r *http.Request, q wire.PairSet) (any, error) {
	if err := checkSameName("pair", q.Name, r.PathValue("name")); err != nil {
		return nil, err
	}
	return nil, g.SetPair(r.Context(), q)
}

func (g guardedOperator) setGroup(r *http.Request, q ft.GroupSet) (any, error) {
	if err := checkSameName("group", q.Name, r.PathValue("name")); err != nil {
		return nil, err
	}
	return nil, g.SetGroup(r.Context(), q)
}

func (g guardedOperator) snapshot(r *http.Request) (any, error) {
	s, err := g.Snapshot(r.Context())
	if err != nil {
		return nil, err
	}
	return s.Canonical(), nil
}

func (s *Server) events(w http.ResponseWriter, r *http.Request) {
	serveStream(s, w, r, func(r *http.Request) (iter.Seq2[ft.Event, error], error) {
		f, err := filterOf(r)
		return s.o.Backend.Events(r.Context(), f), err
	}, func(e ft.Event) string { return strconv.FormatUint(e.Seq, 10) })
}

func (s *Server) runEvents(w http.ResponseWriter, r *http.Request) {
	serveStream(s, w, r, func(r *http.Request) (iter.Seq2[wire.RunView, error], error) {
		return s.o.Backend.Follow(r.Context(), r.PathValue("id")), nil
	}, func(wire.RunView) string { return "" })
}
