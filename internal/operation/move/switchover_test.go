package move_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/goals"
	"ftagent/internal/operation/move"
	"ftagent/internal/operation/operationtest"
	"ftagent/internal/planner"
)

// failure is the response to one request for a switchover.
type failure struct {
	err     error  // err is nil if the leader accepts the request, and the hosts then fail.
	refused string // refused is the hosts' code.
	job     bool   // job is true if a backup begins at the same moment.
}

// failing is a leader whose first switchovers fail.
type failing struct {
	*fake
	failures []failure
	requests int
	jobUntil time.Time
}

func (l *failing) StartFailover(ctx context.Context, r wire.FailoverRequest) (v wire.FailoverView, _ error) {
	l.requests++
	if l.requests > len(l.failures) {
		return l.fake.StartFailover(ctx, r)
	}
	f := l.failures[l.requests-1]
	if f.job {
		l.jobUntil = time.Now().Add(time.Minute)
	}
	if f.err == nil {
		v.Record.Failover = &ft.Failover{From: "host-a", To: "host-b", Switch: true, Phase: ft.FailoverFailed, Refused: f.refused}
	}
	return v, f.err
}

func (l *failing) FailoverStatus(ctx context.Context, pair string) (wire.FailoverView, error) {
	v, err := l.fake.FailoverStatus(ctx, pair)
	if time.Now().Before(l.jobUntil) {
		v.Job = "a backup"
	}
	return v, err
}

func TestWhichSwitchoversAreRepeated(t *testing.T) {
	busy := failure{err: &ft.Refusal{Code: ft.RefusedBusy}}
	veto := failure{refused: ft.RefusedMember}
	for _, tt := range []struct {
		name     string
		failures []failure
		arrives  bool
	}{
		{name: "a job begins at the last moment", failures: []failure{busy}, arrives: true},
		{name: "jobs keep beginning", failures: []failure{busy, busy, busy, busy, busy}},
		{name: "a job breaks the switchover", failures: []failure{{job: true}}, arrives: true},
		{name: "the host repeats the refusal that a job has caused", failures: []failure{{job: true}, {}}, arrives: true},
		{name: "the replica restarts", failures: []failure{{refused: ft.RefusedRestarted}}, arrives: true},
		{name: "the leader has not heard of a replica yet", failures: []failure{{err: &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseCatchingUp}}}, arrives: true},
		{name: "the application vetoes twice", failures: []failure{veto, veto}, arrives: true},
		{name: "the application vetoes three times", failures: []failure{veto, veto, veto}},
		{name: "the migration fails", failures: []failure{{}}},
		{name: "the outcome is unknown", failures: []failure{{err: &ft.Fault{Code: ft.FaultUnavailable}}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster, goal := switchAlong(planner.Route{Pair: "web", Guest: "web", From: "host-a", To: "host-b"})()
			l := &failing{fake: cluster, failures: tt.failures}
			err := operation.Local(l.Status, operation.Running, ft.AuditInfo{}, operation.Discard).Complete(t.Context(), goals.Planner(goal, l))
			time.Sleep(time.Minute)
			wantRequests := len(tt.failures)
			if tt.arrives {
				wantRequests++
			}
			if (err == nil) != tt.arrives || l.requests != wantRequests {
				t.Errorf("%s: got %v after %d requests, want %d", tt.name, err, l.requests, wantRequests)
			}
		})
	}
}

func TestOnlyTheWiderHarmCoversAnyReplica(t *testing.T) {
	for harm, isCovered := range map[string]bool{move.DeletesReplicas: true, "delete the replica of db on host-b": false} {
		synctest.Test(t, func(t *testing.T) {
			l, goal := switchAlong(planner.Route{Pair: "web", Guest: "web", From: "host-a", To: "host-c", Leaves: "host-b"})()
			r := operation.Local(l.Status, operation.Running, ft.AuditInfo{}, operation.Discard)
			r.Saved.Confirmed = []string{harm}
			err := r.Complete(t.Context(), goals.Planner(goal, l))
			time.Sleep(time.Minute)
			if (err == nil) != isCovered || (len(l.Changes) > 0) != isCovered {
				t.Errorf("with %q: got %v after %v", harm, err, l.Changes)
			}
		})
	}
}

func TestNoRouteIsPlannedWhileReplicasRejoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewLeader(operationtest.Protected("web", "host-a", "host-b"))
		l.Guest("web").Record.Failover = &ft.Failover{Switch: true, Phase: ft.FailoverDone, Ended: time.Now()}
		s, _ := l.Status(t.Context())
		s.Pairs[0].Protection.Wanted = 2
		_, err := move.Routes(t.Context(), l, &operation.State{Status: s}, s.Pairs, "host-c")
		if err == nil || !strings.Contains(err.Error(), "have not rejoined") {
			t.Errorf("got %v", err)
		}
	})
}

func TestAGuestThatHasFollowedItsReplicaIsNotSwitchedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, goal := switchAlong(planner.Route{Pair: "web", Guest: "web", From: "host-a", To: "host-b"})()
		l.Guest("web").Replicas = []ft.HostID{"host-d"} // The status does not show this yet.
		err := operation.Local(l.Status, operation.Running, ft.AuditInfo{}, operation.Discard).Complete(t.Context(), goals.Planner(goal, l))
		time.Sleep(time.Minute)
		if err != nil || l.Guest("web").Host != "host-d" {
			t.Errorf("got %v after %v", err, l.Changes)
		}
	})
}
