package ctl

import (
	"context"
	"fmt"
	"iter"
	"os"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/snapshot"
	"ftagent/internal/wire"
)

// Cluster is the part of an agent's API that the commands need. Errors that a host returns are *ft.Fault.
type Cluster interface {
	Status(ctx context.Context) (ft.Status, error)
	Snapshot(ctx context.Context) (ft.Snapshot, error)
	// Propose makes a plan from what the leader sees now. It starts nothing.
	Propose(ctx context.Context, r wire.PlanRequest) (ft.Plan, error)
	// Apply starts a plan that was proposed, and does not wait for its end.
	Apply(ctx context.Context, plan string, r wire.ApplyRequest) error
	// Run returns a run; for currentRun the running one, else the last one.
	Run(ctx context.Context, plan string) (wire.RunView, error)
	// Follow yields a run now and at each change until it has ended. An error is the last element.
	Follow(ctx context.Context, plan string) iter.Seq2[wire.RunView, error]
	// Preflight returns the objections to a move.
	Preflight(ctx context.Context, r wire.PreflightRequest) (ft.Preflight, error)
	// Plan returns a plan that may be applied, or the one that runs or ran last.
	Plan(ctx context.Context, id string) (ft.Plan, error)
	Plans(ctx context.Context) (wire.PlanList, error)
	// Operate returns when the operator's request is in effect.
	Operate(ctx context.Context, o wire.Operation) (wire.Operated, error)
	// Events yields the events that match the filter. An error is the last element.
	Events(ctx context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error]
	History(ctx context.Context) (wire.History, error)
	Leader(ctx context.Context) (wire.LeaderInfo, error)
	Transfer(ctx context.Context, r wire.TransferRequest) (wire.LeaderInfo, error)
	SetPair(ctx context.Context, s wire.PairSet) error
	UnsetPair(ctx context.Context, name string) error
	SetGroup(ctx context.Context, g ft.GroupSet) error
	UnsetGroup(ctx context.Context, name string) error
	// StartFailover begins a failover; FailoverStatus returns the state of a COLO pair.
	StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error)
	FailoverStatus(ctx context.Context, pair string) (wire.FailoverView, error)
	// Suspend suspends the mirroring of a guest, extends that, or ends it.
	Suspend(ctx context.Context, r wire.SuspendRequest) (ft.Suspension, error)
	// Protect makes a guest the primary of a COLO pair, or says what is needed for that.
	Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error)
	// ProtectAll returns which guests can be protected, and where.
	ProtectAll(ctx context.Context, r wire.ProtectAllRequest) (wire.ProtectAll, error)
	// Fence begins to switch a host off, or tests its devices; Fencing returns the state.
	Fence(ctx context.Context, r wire.FenceRequest) (wire.FenceView, error)
	Fencing(ctx context.Context, h ft.HostID) (wire.FenceView, error)
	// TestNotify makes the leader send a test notification.
	TestNotify(ctx context.Context, r wire.NotifyTest) ([]wire.NotifyResult, error)
	// Voters returns who votes; ChangeVoters begins to change that.
	Voters(ctx context.Context) (wire.Voters, error)
	ChangeVoters(ctx context.Context, c wire.VotersChange) (wire.Voters, error)
	Version(ctx context.Context) (wire.VersionInfo, error)
	// Checkups makes the agent ask every host for a checkup. It needs no leader.
	Checkups(ctx context.Context) (wire.Round, error)
	// Audit returns the changes that the agent was asked to make; AuditRound makes it ask every host.
	Audit(ctx context.Context, since time.Duration) (wire.Audit, error)
	AuditRound(ctx context.Context, since time.Duration) (wire.Audit, error)
	// KeyRound makes the agent ask every host for its certificate and a request for the next one. GiveCertificate sends
	// the new certificate. Neither needs a leader.
	KeyRound(ctx context.Context) (wire.KeyRound, error)
	GiveCertificate(ctx context.Context, h wire.HostCertificate) error
	// GiveTrust makes all hosts trust what an authority has signed, and returns those that were not reached.
	GiveTrust(ctx context.Context, t wire.SignedTrust) (missing wire.KeyRound, err error)
	// ChangeKeyring begins a change of the gossip key, or continues it.
	ChangeKeyring(ctx context.Context, r wire.KeyringRequest) (wire.KeyringChange, error)
}

// currentRun means the running plan, or else the last one.
const currentRun = "current"

// status returns the status from which every read command prints: the cluster's, or that of --snapshot.
func (a *app) status(ctx context.Context) (ft.Status, error) {
	if a.snapshot != "" {
		s, err := a.readSnapshot()
		if err != nil {
			return ft.Status{}, err
		}
		is := fdmatrix.Status(s)
		is.WorstLoss = is.WorstOutage()
		return is, nil
	}
	c, err := a.cluster()
	if err != nil {
		return ft.Status{}, err
	}
	s, err := c.Status(ctx)
	s.CountHalves() // an older leader does not
	s.WorstLoss = s.WorstOutage()
	return s, err
}

// now returns the data for commands that decide: --snapshot, or what the leader sees.
func (a *app) now(ctx context.Context) (ft.Snapshot, error) {
	if a.snapshot != "" {
		return a.readSnapshot()
	}
	c, err := a.cluster()
	if err != nil {
		return ft.Snapshot{}, err
	}
	return c.Snapshot(ctx)
}

// online returns the cluster; nil if there is none, or if --snapshot replaces it.
func (a *app) online() Cluster {
	if a.snapshot != "" {
		return nil
	}
	c, err := a.cluster()
	if err != nil {
		return nil
	}
	return c
}

func (a *app) cluster() (Cluster, error) {
	t := a.target
	t.config = a.o.ConfigFile
	return a.o.Connect(t)
}

// readSnapshot reads --snapshot once, and checks it. Errors in it count as bad input.
func (a *app) readSnapshot() (ft.Snapshot, error) {
	if a.read != nil {
		return *a.read, nil
	}
	in, name := a.o.Stdin, "standard input"
	if a.snapshot != "-" {
		f, err := os.Open(a.snapshot)
		if err != nil {
			return ft.Snapshot{}, &failure{code: exitUsage, text: fmt.Sprintf("snapshot: %v", err)}
		}
		defer func() { _ = f.Close() }() // read-only
		in, name = f, a.snapshot
	}
	s, err := snapshot.Decode(in)
	if err != nil {
		return s, &failure{code: exitUsage, text: name + ": " + err.Error()}
	}
	a.read = &s
	return s, nil
}
