package ctl

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// ending is a cluster that ends the pairs that it is asked to end, except for one.
type ending struct {
	*fake
	fail  string // the pair whose copy cannot be deleted
	alone string // the pair without a copy
	busy  int    // how often the leader refuses a plan first
	ended []string
}

func (e *ending) Propose(_ context.Context, r wire.PlanRequest) (ft.Plan, error) {
	if e.busy--; e.busy >= 0 {
		return ft.Plan{}, &ft.Fault{Code: ft.FaultRefused, Text: "another plan is being carried out"}
	}
	plan := ft.Plan{ID: "p-" + r.Unprotect}
	if r.Unprotect == e.alone {
		return plan, nil
	}
	e.ended = append(e.ended, r.Unprotect)
	plan.Moves = []ft.Move{{ID: 1, Pair: r.Unprotect, Kind: ft.KindUnprotect}}
	is := ft.MoveRun{Move: 1, Phase: ft.MoveDone}
	if r.Unprotect == e.fail {
		is.Phase, is.Detail = ft.MoveFailed, "host-c does not answer"
	}
	e.view = wire.RunView{Run: ft.Run{Plan: plan, Moves: []ft.MoveRun{is}, Outcome: ft.RunDone}}
	return plan, nil
}

func TestUnprotectAll(t *testing.T) {
	cluster := func() *ending {
		e := &ending{fake: &fake{}}
		e.follow = func(_ context.Context, yield func(wire.RunView) error) error { return yield(e.view) }
		for _, h := range []ft.HostID{"h1", "h2"} {
			e.status.Hosts = append(e.status.Hosts, ft.HostStatus{Host: ft.Host{Name: h, Labels: ft.Labels{Rack: "r" + string(h[1:])}}})
		}
		half := func(h ft.HostID) *ft.InstanceStatus { return &ft.InstanceStatus{Instance: ft.Instance{Host: h}} }
		e.status.Pairs = []ft.PairStatus{
			{Name: "web", Mechanism: ft.MechanismMirror, Primary: half("h1"), Secondaries: []ft.InstanceStatus{*half("h2")}},
			{Name: "db", Mechanism: ft.MechanismReplicated, Primary: half("h1"), Secondaries: []ft.InstanceStatus{*half("h2")}},
			{Name: "app", Mechanism: ft.MechanismCOLO, Primary: half("h2"), Secondaries: []ft.InstanceStatus{*half("h1")}},
		}
		return e
	}
	tests := []struct {
		name, args string
		change     func(*ending)
		code       int
		ended      []string
		says       string
	}{
		{name: "every one that protect has made", args: "--yes", ended: []string{"app", "web"}, says: "web is an ordinary guest again (2 of 2)\n2 of 2 guests no longer protected\n"},
		{name: "the guests of a rack", args: "rack=r1 --yes", ended: []string{"web"}, says: "1 of 1 guest no longer protected\n"},
		{name: "an unknown host", args: "h3 --yes", code: 2, says: "h3"},
		{name: "dry run", args: "--dry-run", says: "dry run: nothing was changed\n"},
		{name: "nobody says yes", code: 2, says: "nothing was changed"},
		{name: "a pause", args: "--yes", change: func(e *ending) { e.status.Controls = &ft.Controls{Pause: &ft.Pause{}} }, code: 5, says: "ftctl resume"},
		{name: "one fails", args: "--yes", change: func(e *ending) { e.fail = "app" }, code: 1, ended: []string{"app", "web"}, says: "app is still protected: host-c does not answer\nweb is an ordinary guest again (2 of 2)\n1 of 2 guests no longer protected\n"},
		{name: "the leader is busy for a moment", args: "--yes", change: func(e *ending) { e.busy = 3 }, ended: []string{"app", "web"}, says: "2 of 2 guests no longer protected\n"},
		{name: "the leader is busy for long", args: "--yes", change: func(e *ending) { e.busy = 1 << 20 }, code: 1, says: "web is still protected: another plan is being carried out\n"},
		{name: "nothing to do", args: "--yes", change: func(e *ending) { e.status.Pairs = nil }, says: "nothing to do: no guest is protected\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			inTime(t, func(t *testing.T) {
				e := cluster()
				if tt.change != nil {
					tt.change(e)
				}
				got := ftctl(t.Context(), e, slices.Concat([]string{"unprotect", "--all"}, strings.Fields(tt.args))...)
				if got.code != tt.code || !strings.Contains(got.stdout+got.stderr, tt.says) {
					t.Errorf("%+v, want exit %d and %q", got, tt.code, tt.says)
				}
				if diff := cmp.Diff(e.ended, tt.ended); diff != "" {
					t.Errorf("ended (-got +want):\n%s", diff)
				}
			})
		})
	}
	t.Run("one without a copy", func(t *testing.T) {
		e := cluster()
		e.alone = "web"
		got := ftctl(t.Context(), e, "unprotect", "--all", "--yes", "-o", "json")
		if got.code != 0 || !slices.Equal(e.unset, []string{"web"}) || !strings.Contains(got.stdout, `"pairs": []`) {
			t.Errorf("%+v, unset %q", got, e.unset)
		}
	})
}
