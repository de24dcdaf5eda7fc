package ctl

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// ending is a cluster that ends the pairs that it is asked to end, except for one.
type ending struct {
	*fake
	fail string // the pair whose protection cannot be ended
}

func (e *ending) Unprotect(ctx context.Context, r wire.UnprotectRequest) (wire.Unprotected, error) {
	if r.Pair == e.fail {
		return wire.Unprotected{}, &ft.Fault{Code: ft.FaultRefused, Text: "it is being switched over"}
	}
	return e.fake.Unprotect(ctx, r)
}

func TestUnprotectAll(t *testing.T) {
	cluster := func() *ending {
		e := &ending{fake: &fake{}}
		for _, h := range []ft.HostID{"h1", "h2"} {
			e.Reported.Hosts = append(e.Reported.Hosts, overview.HostStatus{Host: ft.Host{Name: h, Labels: ft.Labels{Rack: "r" + string(h[1:])}}})
		}
		half := func(h ft.HostID) *overview.InstanceStatus {
			return &overview.InstanceStatus{Instance: ft.Instance{Host: h}}
		}
		e.Reported.Pairs = []overview.PairStatus{
			{Name: "web", Mechanism: ft.MechanismMirror, Primary: half("h1"), Secondaries: []overview.InstanceStatus{*half("h2")}},
			{Name: "db", Mechanism: ft.MechanismReplicated, Primary: half("h1"), Secondaries: []overview.InstanceStatus{*half("h2")}},
			{Name: "app", Mechanism: ft.MechanismCOLO, Primary: half("h2"), Secondaries: []overview.InstanceStatus{*half("h1")}},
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
		{name: "a pause", args: "--yes", change: func(e *ending) { e.Reported.Controls = &ft.Controls{Pause: &ft.Pause{}} }, ended: []string{"app", "web"}, says: "2 of 2 guests"},
		{name: "one fails", args: "--yes", change: func(e *ending) { e.fail = "app" }, code: 1, ended: []string{"web"}, says: "app is still protected: it is being switched over\nweb is an ordinary guest again (2 of 2)\n1 of 2 guests no longer protected\n"},
		{name: "as JSON", args: "--yes -o json", ended: []string{"app", "web"}, says: `"pairs": []`},
		{name: "nothing to do", args: "--yes", change: func(e *ending) { e.Reported.Pairs = nil }, says: "nothing to do: no guest is protected\n"},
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
				if diff := cmp.Diff(endedPairs(e.fake), tt.ended); diff != "" {
					t.Errorf("ended (-got +want):\n%s", diff)
				}
			})
		})
	}
}
