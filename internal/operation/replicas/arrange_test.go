package replicas_test

import (
	"context"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/replicas"
)

// scriptedLeader answers the first requests for replicas with errors, and the later ones with a state.
type scriptedLeader struct {
	replicas.Leader
	wantErrs, unsetErrs []error
	state               ft.RequestState
	// attempt is the plan of the first attempt, which the next plan replaces before it can be followed.
	attempt   string
	onRequest func()
	isUnset   bool
}

func next(errs *[]error) (err error) {
	if len(*errs) > 0 {
		err, *errs = (*errs)[0], (*errs)[1:]
	}
	return err
}

func (*scriptedLeader) Protect(context.Context, wire.ProtectRequest) (wire.Protecting, error) {
	return wire.Protecting{Pair: "web"}, nil
}

func (l *scriptedLeader) WantReplicas(_ context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	l.onRequest()
	return []wire.ReplicaProgress{{ReplicaRequest: ft.ReplicaRequest{ReplicaSpec: r.Specs[0], State: l.state}, Plan: l.attempt}}, next(&l.wantErrs)
}

func (*scriptedLeader) ReplicaProgress(context.Context, wire.ReplicaQuery) ([]wire.ReplicaProgress, error) {
	return []wire.ReplicaProgress{{ReplicaRequest: ft.ReplicaRequest{State: ft.RequestMet}}}, nil
}

func (*scriptedLeader) Run(context.Context, string) (wire.RunView, error) {
	return wire.RunView{}, &ft.Fault{Code: ft.FaultInput, Text: "the plan has not been applied"}
}

func (l *scriptedLeader) UnsetPair(context.Context, string) error {
	err := next(&l.unsetErrs)
	l.isUnset = err == nil
	return err
}

func localRun() *operation.Run {
	read := func(context.Context) (overview.Status, error) { return overview.Status{}, nil }
	r := operation.Local(read, operation.Running, ft.AuditInfo{}, operation.Discard)
	r.WantsProtection = func(string) bool { return false }
	return r
}

func TestArrangingANewProtection(t *testing.T) {
	refusal := []error{&ft.Fault{Code: ft.FaultRefused, Text: "no"}}
	timeout := []error{&ft.Fault{Code: ft.FaultUnavailable, Text: "no answer"}}
	tests := []struct {
		name                        string
		leader                      scriptedLeader
		isTaken, waitsIfRefused     bool
		wantErr, wantMet, wantUnset bool
	}{
		{name: "no host", leader: scriptedLeader{state: ft.RequestUnplaced}, wantUnset: true},
		{name: "no host, and a newer request has taken the guest", leader: scriptedLeader{state: ft.RequestUnplaced}, isTaken: true},
		{name: "no host, and the leader has not seen the pair yet", leader: scriptedLeader{state: ft.RequestUnplaced, unsetErrs: refusal}, wantUnset: true},
		{name: "refused", leader: scriptedLeader{wantErrs: refusal}, wantErr: true, wantUnset: true},
		{name: "refused during a batch", leader: scriptedLeader{state: ft.RequestOpen, wantErrs: refusal}, waitsIfRefused: true, wantMet: true},
		{name: "the response is lost", leader: scriptedLeader{state: ft.RequestOpen, wantErrs: timeout}, wantMet: true},
		{name: "the plan is replaced", leader: scriptedLeader{state: ft.RequestOpen, attempt: "p-1"}, wantMet: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, l := localRun(), &tt.leader
				guest := new(replicas.Work).Add(&r.State, &replicas.Guest{Ref: operation.Guest{UUID: "1", Name: "web"}})
				l.onRequest = func() {
					if tt.isTaken {
						_ = r.Release(t.Context(), guest.Ref) // A local run cannot fail to store.
					}
				}
				_, err := replicas.Arrange(t.Context(), l, r, replicas.Batch{Guests: []*replicas.Guest{guest}, WaitsIfRefused: tt.waitsIfRefused})
				if (err != nil) != tt.wantErr || guest.IsMet() != tt.wantMet || l.isUnset != tt.wantUnset {
					t.Errorf("the request is met: %t, the pair is removed: %t, and the error is %v", guest.IsMet(), l.isUnset, err)
				}
			})
		})
	}
}

// migratedLeader has migrated web to host-b, in a plan to which it has added a copy of db.
type migratedLeader struct {
	replicas.Leader
	copyPhase ft.MovePhase
}

func (l migratedLeader) Run(context.Context, string) (wire.RunView, error) {
	plan := ft.Plan{Moves: []ft.Move{{Domain: "web", To: "host-b", Unpaired: true}, {Domain: "db", To: "host-c", Auto: true}}}
	return wire.RunView{Run: ft.Run{Plan: plan, Moves: []ft.MoveRun{{Phase: ft.MoveDone}, {Phase: l.copyPhase}}, Outcome: ft.RunDone}}, nil
}

func (migratedLeader) Protect(context.Context, wire.ProtectRequest) (wire.Protecting, error) {
	return wire.Protecting{Host: "host-b"}, nil
}

func TestAMigrationIgnoresTheCopiesThatJoinItsPlan(t *testing.T) {
	for _, phase := range []ft.MovePhase{ft.MoveDone, ft.MoveFailed} {
		synctest.Test(t, func(t *testing.T) {
			if err := replicas.FollowMigration(t.Context(), migratedLeader{copyPhase: phase}, localRun(), "p-1", "host-a", wire.ProtectRequest{}); err != nil {
				t.Errorf("the copy is %v: %v", phase, err)
			}
		})
	}
}
