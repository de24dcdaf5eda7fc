package disk_test

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/disk"
	"ftagent/internal/operation/operationtest"
)

// verifier adds verifications to the fake leader. Like the real leader, it lets each guest's host take part in one at a time.
type verifier struct {
	operation.Cluster
	l       *operationtest.Leader
	all     map[string][]ft.Verification // by guest, oldest first
	abort   map[string]func()
	differs string // differs is the guest whose replicas differ.
	refusal error  // refusal, if not nil, is the answer to every request that is no dry run.
	isLost  bool   // isLost hides all verifications from the status.
}

// newVerifier returns a cluster with the guests db, which has two replicas, and web, and the goal of verifying both.
func newVerifier() (*verifier, *disk.Verify) {
	db, web := operationtest.Protected("db", "host-a", "host-b", "host-c"), operationtest.Protected("web", "host-a", "host-b")
	v := &verifier{l: operationtest.NewLeader(db, web), all: map[string][]ft.Verification{}, abort: map[string]func(){}}
	v.l.Cluster, v.l.Describe = v, v.describe
	return v, &disk.Verify{Scope: operation.Scope{Guests: []operation.Guest{db.Ref(), web.Ref()}}, Several: true}
}

func (v *verifier) describe(s *overview.Status) {
	for _, p := range s.Pairs {
		for _, shown := range v.all[p.Name] {
			p.Protection.Verifying = nil
			switch {
			case v.isLost:
			case shown.Complete():
				p.Protection.Verified = &shown
				p.Protection.Replicas = append(p.Protection.Replicas, ft.ReplicaStatus{Host: shown.Replica, Verified: &shown})
			default:
				p.Protection.Verifying = &shown
			}
		}
	}
}

func (v *verifier) last(guest string) *ft.Verification {
	if all := v.all[guest]; len(all) > 0 {
		return &all[len(all)-1]
	}
	return nil
}

func (v *verifier) Verify(ctx context.Context, r wire.VerifyRequest) (ft.Verification, error) {
	v.l.Lock()
	defer v.l.Unlock()
	last, replica := v.last(r.Pair), cmp.Or(r.Replica, "host-b")
	switch {
	case api.IsDryRun(ctx):
		return ft.Verification{}, nil
	case v.refusal != nil:
		return ft.Verification{}, v.refusal
	case r.Stop && last.Running():
		v.abort[r.Pair]()
		last.Ended, last.Error = time.Now(), "an operator has stopped it"
		v.l.Change("the verification of %s is stopped", r.Pair)
		return *last, nil
	case r.Stop, last.Running() && last.Replica == replica:
		return *last, nil
	case v.last("db").Running() || v.last("web").Running():
		return ft.Verification{}, &ft.Refusal{Code: ft.RefusedBusy}
	}
	v.all[r.Pair] = append(v.all[r.Pair], ft.Verification{Began: time.Now(), Replica: replica, TotalBytes: 1})
	v.l.Begin("%s is compared with %s", r.Pair, replica)
	v.abort[r.Pair] = v.l.Work(operationtest.WorkTime, func() {
		ended := v.last(r.Pair)
		ended.Ended = time.Now()
		if r.Pair == v.differs {
			ended.DifferentBytes = 512
		}
		v.l.Change("%s was compared with %s", r.Pair, replica)
	})
	return *v.last(r.Pair), nil
}

// The result calls a replica equal exactly if it was compared to the end, and no replica is compared twice.
func TestADisturbedVerificationSaysWhatWasCompared(t *testing.T) {
	replicas := []struct{ guest, called, host string }{{"db", "db (host-b)", "host-b"}, {"db", "db (host-c)", "host-c"}, {"web", "web", "host-b"}}
	operationtest.Disturb(t, operationtest.Case{
		Setup: func() (*operationtest.Leader, operation.Goal) {
			v, goal := newVerifier()
			return v.l, goal
		},
		IsReached: func(l *operationtest.Leader) bool { return l.Count("web was compared with host-b") > 0 },
		Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
			for _, r := range replicas {
				text, compared := operationtest.ResultFor(result, r.guest), l.Count(r.guest+" was compared with "+r.host)
				if !strings.Contains(text, r.called) || strings.Count(text, r.called+": equal") != compared {
					t.Errorf("%s was compared %d times, and the result is %q", r.called, compared, text)
				}
			}
		},
	})
}

func TestACancelledVerificationNamesTheGuestsThatItHasFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, goal := newVerifier()
		o := operationtest.Submit(t, v.l, goal)
		time.Sleep(5 * operationtest.WorkTime / 2)
		if err := o.Cancel(wire.OperationCancel{}); err != nil {
			t.Fatal(err)
		}
		want := "by then: db (host-b): equal; db (host-c): equal; web: stopped at 0%"
		if got := o.AwaitEnd(); got.State != wire.OperationCancelled || !strings.Contains(got.Error.Text, want) {
			t.Errorf("got %s, want %q", operation.JSON(got), want)
		}
	})
}

func TestAVerificationThatFails(t *testing.T) {
	tests := []struct {
		name    string
		prepare func(*verifier)
		want    string
		atLeast time.Duration
	}{
		{"a difference", func(v *verifier) { v.differs = "web" }, "web: 512 bytes differed", 0},
		{"a lost agent", func(v *verifier) { v.isLost = true }, "web: stopped at 0%; the guest has moved", 20 * time.Second},
		{"a restarting agent", func(v *verifier) { v.refusal = &ft.Refusal{Code: ft.RefusedUnreachable} }, "web was not verified: ", disk.AgentRestartTimeout},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v, goal := newVerifier()
				test.prepare(v)
				got := operationtest.Submit(t, v.l, goal).AwaitEnd()
				isOfWeb := func(r wire.GuestResult) bool { return r.Failed && strings.HasPrefix(r.Text, test.want) }
				if got.State != wire.OperationFailed || !slices.ContainsFunc(got.Results, isOfWeb) || got.Ended.Sub(got.Started) < test.atLeast {
					t.Errorf("got %s, want %q", operation.JSON(got), test.want)
				}
			})
		})
	}
}

func TestOnlyAVerificationThatHasStoppedEarlyWasNotCompleted(t *testing.T) {
	for want, prepare := range map[string]func(*verifier){
		"the request to verify db, web was completed; web: 512 bytes differed":  func(v *verifier) { v.differs = "web" },
		"the request to verify db, web was not completed; db (host-b): stopped": func(v *verifier) { v.isLost = true },
	} {
		synctest.Test(t, func(t *testing.T) {
			v, goal := newVerifier()
			prepare(v)
			result := operationtest.Submit(t, v.l, goal).AwaitEnd()
			tasks, _ := v.l.Tasks() // The fake always leads.
			_, event := ledger.WithTask([]ledger.Task{{ID: result.ID}}, tasks[0], 1)
			if !strings.HasPrefix(event.Text, want) || result.State != wire.OperationFailed || result.Error == nil {
				t.Errorf("got the event %q for %s, want %q", event.Text, operation.JSON(result), want)
			}
		})
	}
}

func TestAVerificationWaitsForAHostThatVerifiesAnotherGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, both := newVerifier()
		first := operationtest.Submit(t, v.l, &disk.Verify{Scope: operation.Scope{Guests: both.Guests[:1]}})
		second := operationtest.Submit(t, v.l, &disk.Verify{Scope: operation.Scope{Guests: both.Guests[1:]}})
		if first.AwaitEnd().State != wire.OperationDone || second.AwaitEnd().State != wire.OperationDone {
			t.Errorf("got %v and %v", first.Status().Error, second.Status().Error)
		}
	})
}
