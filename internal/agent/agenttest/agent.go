// Package agenttest has a fake agent whose host is the leader, for the tests of the agent's clients.
package agenttest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/user"
	"reflect"
	"strings"
	"sync"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/operationtest"
)

const term = 4

// Agent answers like an api.Client, with the real ledger, planner and engine. A dry run is checked like a real request, and changes
// nothing. A request that no test needs panics. The zero value is a cluster without hosts.
//
// A test that needs a special answer sets one of the scripted answers or hooks, or embeds the Agent and overrides one method.
type Agent struct {
	operationtest.Fake // It stores the tasks of the engine. Its guests are not used.
	api.Local
	api.Selftest
	certificates
	// Mutex guards the fields below. The exported methods that are no requests expect it to be held.
	sync.Mutex

	// These describe the cluster.
	Layout          ft.Snapshot
	Ledger          ledger.Ledger
	Unpaired        []Unpaired
	Archived        map[string]ArchivedGuests // by the name of the archive
	Audited         wire.Audit
	VersionInfo     wire.VersionInfo
	Role            wire.Access // Role is that of the caller.
	Leads           ft.HostID   // Leads is the leader. The default is the first host.
	VoterHosts      []ft.HostID
	Waiting         map[string]bool // Waiting says for each mirrored guest on the agent's host whether it waits for its replica.
	Now             time.Time       // Now stops the ledger's clock, unless it is zero.
	LeaderlessUntil time.Time
	UnsettledUntil  time.Time

	// These make things go wrong.
	Err             error          // Err is the answer to every request about the cluster.
	FailingMoves    map[int]string // FailingMoves has "code: detail" by the ID of a move.
	Endless         bool           // Endless keeps a plan from making progress.
	CutAfter        int            // CutAfter is the number of states after which Follow breaks, once.
	FailoverFailure string         // FailoverFailure is why every failover fails.
	ForceReason     string         // ForceReason is why every failover needs --force.
	CheckFirst      string         // CheckFirst is what a person should check before a failover.
	NoUndo          string         // NoUndo is why a host cannot save a guest's state before a rollback.
	PreviewErr      error
	Sickness        string // Sickness is what a checkup finds: "warning", "error", or nothing.

	// These are scripted answers. While one is not zero, it replaces the answer that follows from the cluster.
	Reported      overview.Status
	Proposal      ft.Plan
	Leaving       ft.Plan      // Leaving is the plan for PlanRequest.Leave.
	Current       wire.RunView // Current is the latest run.
	Protecting    wire.Protecting
	FailoverViews []wire.FailoverView // Each request takes one, and the last one is repeated.
	FenceViews    []wire.FenceView    // Each request takes one, and the last one is repeated.
	Failbacks     wire.FailbackPlan
	Configured    wire.Configuration
	Hardware      wire.GuestHardware // If it is zero, the agent has no route for the request.
	PreviewNotes  []string

	// These hooks may be nil. They are called with the lock held.
	Before       func(request any) error // Before gets each request that is recorded for Sent, and may fail it. See On.
	OnStatus     func(*overview.Status)  // OnStatus changes a status before its list of guests is added.
	OnEvents     func(wire.EventFilter) ([]ft.Event, error)
	OnProtectAll func(wire.ProtectAllRequest) wire.ProtectAll
	OnRestore    func(wire.RestoreRequest) error // OnRestore replaces the guest's host, also in dry runs.

	// These hooks may be nil. They are called without the lock, so they may wait.
	Stream    func(ctx context.Context, each func(wire.RunView) error) error // Stream replaces the states of every run.
	AfterStep func()                                                         // AfterStep delays the answer after a restore point or a rollback.

	requests []any
	unplaced []ft.Problem   // the pairs for which the last request for replicas has found no host
	upcoming []wire.RunView // the states from Stream that Run has not returned yet
	latest   wire.RunView
	points   map[[2]string]wire.PointSummary // by the archive and the ID of the request

	engineUse  sync.Mutex // engineUse guards commands and stopEngine.
	commands   int
	stopEngine func()
}

// certificates has the requests of a client that a backend knows by other names.
type certificates interface {
	GiveCertificate(context.Context, wire.HostCertificate) error
	GiveTrust(context.Context, wire.SignedTrust) (wire.KeyRound, error)
}

// Unpaired is a running guest that is not protected at first.
type Unpaired struct {
	Name         string
	Host         ft.HostID
	NeedsRestart bool
}

// These stand for the requests that have no type of their own.
type (
	// Applied is a call of Apply.
	Applied struct{ Plan, By string }
	// Followed says that a client has begun to follow a run.
	Followed struct{}
	// PairUnset is a call of UnsetPair.
	PairUnset string
	// GroupUnset is a call of UnsetGroup.
	GroupUnset string
)

// Sent returns the requests of type R that have reached an agent, without dry runs. Call it while no request is served, or with the lock.
func Sent[R any](a *Agent) (all []R) {
	for _, request := range a.requests {
		if r, isMeant := request.(R); isMeant {
			all = append(all, r)
		}
	}
	return all
}

// On returns a value for Agent.Before that calls do with each request of type R.
func On[R any](do func(R) error) func(any) error {
	return func(request any) error {
		if r, isMeant := request.(R); isMeant {
			return do(r)
		}
		return nil
	}
}

// Failing returns a value for Agent.Before that fails each request of type R.
func Failing[R any](err error) func(any) error { return On(func(R) error { return err }) }

// receive is the first step of each request that the leader may carry out.
func (a *Agent) receive(ctx context.Context, request any) error {
	if err := a.leaderFault(); err != nil || api.IsDryRun(ctx) {
		return err
	}
	return a.record(request)
}

func (a *Agent) record(request any) error {
	a.requests = append(a.requests, request)
	if a.Before == nil {
		return nil
	}
	return a.Before(request)
}

// accept answers a request that changes nothing that the fake shows. As from a real leader, the answer to a dry run is empty.
func accept[A any](ctx context.Context, a *Agent, request any, answer A) (none A, _ error) {
	a.Lock()
	defer a.Unlock()
	if err := a.receive(ctx, request); err != nil || api.IsDryRun(ctx) {
		return none, err
	}
	return answer, nil
}

// IsLeaderless reports whether no leader answers now.
func (a *Agent) IsLeaderless() bool { return time.Now().Before(a.LeaderlessUntil) }

func (a *Agent) leaderFault() error {
	if a.IsLeaderless() {
		return &ft.Fault{Code: ft.FaultUnavailable, Text: "no leader"}
	}
	return a.Err
}

func (a *Agent) leader() ft.HostID {
	if len(a.Layout.Hosts) == 0 {
		return cmp.Or(a.Leads, "host-a")
	}
	return cmp.Or(a.Leads, a.Layout.Hosts[0].Name)
}

func (a *Agent) now() time.Time { return cmp.Or(a.Now, time.Now()) }

// Write commits an entry to the ledger. In a dry run, it only returns the error that the ledger would return.
func (a *Agent) Write(ctx context.Context, e ledger.Entry) error {
	e.Term, e.Leader = term, a.leader()
	e.At = cmp.Or(e.At, a.now())
	if api.IsDryRun(ctx) {
		return new(a.Ledger.Clone()).Apply(term, e)
	}
	return a.Ledger.Apply(term, e)
}

// Person returns the name in USER@HOST. The user who runs the tests is called ann, because a socket proves the real name.
func Person(by string) string {
	name, _, _ := strings.Cut(by, "@")
	if u, err := user.Current(); err == nil && name == u.Username {
		return "ann"
	}
	return name
}

func auditInfo(by, reason string) ft.AuditInfo {
	return ft.AuditInfo{By: Person(by) + "@host-a", Reason: reason}
}

func isSet[T any](scripted *T) bool { return !reflect.ValueOf(scripted).Elem().IsZero() }

// next takes the first of some scripted answers, but leaves the last one.
func next[T any](answers *[]T) T {
	first := (*answers)[0]
	if len(*answers) > 1 {
		*answers = (*answers)[1:]
	}
	return first
}

func fault(code ft.FaultCode, hint, format string, args ...any) error {
	return &ft.Fault{Code: code, Text: fmt.Sprintf(format, args...), Hint: hint}
}

// UseEngine keeps the engine running until release is called. outer is the agent, or a fake that embeds it. Commands that run at the
// same time share the engine. A later command finds no tasks, so that it does not resume those of an interrupted one.
func (a *Agent) UseEngine(outer operation.Cluster) (release func()) {
	a.engineUse.Lock()
	defer a.engineUse.Unlock()
	if a.commands == 0 {
		a.Fake = operationtest.Fake{}
		a.NewEngine(outer)
		a.stopEngine = a.StartEngine()
	}
	a.commands++
	return func() {
		a.engineUse.Lock()
		defer a.engineUse.Unlock()
		a.commands--
		if a.commands == 0 {
			a.stopEngine()
		}
	}
}

// Backend lets an api.Server serve an Agent.
type Backend struct {
	*Agent
	api.FromLeader
	api.FromHost
	api.RestoringHost
}

// Version implements api.Local.
func (b Backend) Version(context.Context) wire.VersionInfo { return b.VersionInfo }

// Guest implements api.Local.
func (Backend) Guest(context.Context, string) (ft.Guest, error) {
	return ft.Guest{}, errors.ErrUnsupported
}
