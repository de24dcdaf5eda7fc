package apply_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/operation"
	"ftagent/internal/operation/apply"
	"ftagent/internal/operation/desired"
	"ftagent/internal/operation/operationtest"
)

const content = `guests:
- {name: old, state: absent}
- {name: web}
- {name: db, replicas: 3}
`

func goalOf(t *testing.T, l *operationtest.Leader, content string) *apply.File {
	status, _ := l.Status(context.Background())
	file, _ := desired.Parse([]byte(content))
	goal, err := apply.New(context.Background(), l, &operation.State{Status: status}, "cluster.yaml", []byte(content), file)
	if err != nil {
		t.Error(err)
	}
	return goal
}

func TestApplyingAFile(t *testing.T) {
	operationtest.Disturb(t, operationtest.Case{
		Setup: func() (*operationtest.Leader, operation.Goal) {
			web := &operationtest.Guest{Name: "web", Host: "host-a", State: overview.ServiceRunning}
			l := operationtest.NewLeader(operationtest.Protected("old", "host-a", "host-b"), web, operationtest.Protected("db", "host-a", "host-b"))
			operationtest.WithProtections(l)
			return l, goalOf(t, l, content)
		},
		IsReached: func(l *operationtest.Leader) bool {
			return !l.Guest("old").IsProtected && len(l.Guest("web").Replicas) == 1 && len(l.Guest("db").Replicas) == 3
		},
		Check: func(t *testing.T, l *operationtest.Leader, result wire.OperationStatus) {
			counts := l.Cluster.(*operationtest.Protections).Counts
			for _, g := range l.Guests {
				has, text := len(g.Replicas), operationtest.ResultFor(result, g.Name)
				if wanted, isSet := counts[g.Name]; isSet && wanted != has || g.IsProtected && has == 0 {
					t.Errorf("%s has %d replicas, but is protected and is to have %d", g.Name, has, wanted)
				}
				saysNone := strings.Contains(text, " no ") || strings.Contains(text, " not ")
				if text == "" || saysNone != (has == 0) {
					t.Errorf("%s has %d replicas, and the result is %q", g.Name, has, text)
				}
			}
		},
	})
}

func TestAForgottenVoterIsSkippedAsAPreferredHost(t *testing.T) {
	status := overview.Status{
		Hosts:    []overview.HostStatus{{Host: ft.Host{Name: "host-a"}}, {Host: ft.Host{Name: "host-b"}}},
		Controls: &ft.Controls{Forgotten: []ft.Control{{Target: "host-a"}}},
	}
	web := wire.ConfiguredGuest{Name: "web", UUID: "1", Pair: "web", Kind: ft.MechanismMirror, Replicas: 1, Hosts: ft.GuestHosts{Preferred: "host-b"}}
	file, _ := desired.Parse([]byte("guests: [{name: web, preferred_host: host-a}]"))
	plan, problems := desired.Compare(file, wire.Configuration{Guests: []wire.ConfiguredGuest{web}}, operation.HostsOf(status))
	if len(problems)+len(plan.Changes) > 0 || len(plan.Skipped) != 1 {
		t.Errorf("got the problems %v, the changes %v and the skipped lines %v, want one skipped line", problems, plan.Changes, plan.Skipped)
	}
}

func TestAResumedApplyMakesOnlyTheChangesThatWereShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const content = "guests: [{name: web, replicas: 2}, {name: db, replicas: 2}]"
		db := operationtest.Protected("db", "host-a", "host-b", "host-c")
		l := operationtest.NewLeader(operationtest.Protected("web", "host-a", "host-b"), db)
		operationtest.WithProtections(l)
		o := operationtest.Submit(t, l, goalOf(t, l, content))
		time.Sleep(operationtest.WorkTime / 2)
		l.Lock()
		db.Replicas = append(db.Replicas, "host-d")
		l.Report()
		l.Unlock()
		o.ChangeLeader()
		result := o.AwaitEnd()
		time.Sleep(time.Minute)
		l.Lock()
		defer l.Unlock()
		const want = "because db has been changed in the meantime"
		if len(db.Replicas) != 3 || result.Error == nil || !strings.Contains(result.Error.Text, want) {
			t.Errorf("db has replicas on %v, and the result is %s, want %q", db.Replicas, operation.JSON(result), want)
		}
	})
}

// busyHosts refuses the first requests for each guest, because another operation is using its disks.
type busyHosts struct {
	*operationtest.Protections
	mu       sync.Mutex
	refusals map[string]int
	accepted []string
}

func (h *busyHosts) Configuration(ctx context.Context) (wire.Configuration, error) {
	c, err := h.Protections.Configuration(ctx)
	for i := range c.Guests {
		c.Guests[i].Settings = &ft.PairSettings{}
	}
	return c, err
}

func (h *busyHosts) Power(_ context.Context, r wire.PowerRequest) (wire.PowerResponse, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.refusals[r.Pair] > 0 {
		h.refusals[r.Pair]--
		refusal := &ft.Refusal{Code: ft.RefusedBusy, Detail: "it is busy"}
		return wire.PowerResponse{}, fmt.Errorf("%w: %w", &ft.Fault{Code: ft.FaultRefused, Text: r.Pair}, refusal)
	}
	h.accepted = append(h.accepted, r.Pair)
	return wire.PowerResponse{}, nil
}

func TestOnlyTheRequestsForBusyGuestsAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const content = "guests:\n- {name: web, autostart: true}\n- {name: db, autostart: true}\n- {name: mail, autostart: true}"
		on := func(name string) *operationtest.Guest { return operationtest.Protected(name, "host-a", "host-b") }
		l := operationtest.NewLeader(on("web"), on("db"), on("mail"))
		hosts := &busyHosts{Protections: operationtest.WithProtections(l), refusals: map[string]int{"db": 3, "mail": math.MaxInt}}
		l.Cluster = hosts
		result := operationtest.Submit(t, l, goalOf(t, l, content)).AwaitEnd()
		const want = "cluster.yaml:4: mail: it is busy; the other changes were made"
		if !slices.Equal(hosts.accepted, []string{"web", "db"}) || result.Error == nil || result.Error.Text != want {
			t.Errorf("%v were changed, and the result is %s, want %q", hosts.accepted, operation.JSON(result), want)
		}
	})
}
