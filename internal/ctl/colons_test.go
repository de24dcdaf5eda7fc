package ctl

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// A reason that has passed a driver, a host and the leader is no chain of colons for a person. A program gets it as it came.
func TestAComposedReasonIsNoChain(t *testing.T) {
	const (
		composed = "the replica was not made: disk vda: disk full"
		shown    = "disk vda, disk full"
	)
	f := &fake{Reported: overview.Status{
		Version: 1, Level: ft.LevelRack,
		Pairs: []overview.PairStatus{{Name: "web", Status: ft.PairUnprotected, Reason: composed, Primary: &overview.InstanceStatus{Instance: ft.Instance{Domain: "web", Host: "host-a"}}}},
	}}
	f.OnEvents = func(wire.EventFilter) ([]ft.Event, error) {
		return []ft.Event{{Seq: 1, Kind: ft.EventMove, Text: composed}}, nil
	}
	view := at(ft.RunPartly, done, ft.MoveFailed, 0)
	view.Run.Moves = slices.Clone(view.Run.Moves)
	view.Run.Moves[1].Detail = composed
	f.Proposal, f.Stream = view.Run.Plan, streams([]wire.RunView{view})
	check := func(args ...string) {
		synctest.Test(t, func(t *testing.T) {
			is := ftctl(t.Context(), f, args...)
			if all := is.stdout + is.stderr; !strings.Contains(all, shown) || strings.Contains(all, "vda: ") {
				t.Errorf("%v: want %q in:\n%s", args, shown, all)
			}
		})
	}
	for _, line := range []string{"status", "pairs", "check", "events", "rebalance --yes"} {
		check(strings.Fields(line)...)
	}
	if got := ftctl(t.Context(), f, "status", "-o", "json").stdout; !strings.Contains(got, composed) {
		t.Errorf("JSON lacks %q:\n%s", composed, got)
	}
	f.Err = errors.New(composed)
	check("status")
	check("check")
}

func TestALongChainIsToldInSeveralLinesAndOnce(t *testing.T) {
	const want = `ftctl: web cannot be protected: its replica could not be created on host-b; the replica of web could not be defined;
ftctl: libvirt define, "bad: no such bridge"; its host must have the same networks as the guest's
`
	err := errors.New(`web cannot be protected: its replica could not be created on host-b: the replica of web could not be defined: libvirt define: ` +
		`"bad: no such bridge"; its host must have the same networks as the guest's`)
	if got := ftctl(t.Context(), &fake{Err: errors.Join(err, err)}, "status").stderr; got != want {
		t.Errorf("got:\n%swant:\n%s", got, want)
	}
}

func TestATypedReasonKeepsItsColons(t *testing.T) {
	const typed = "ticket: INC-12: new power supply"
	f := &fake{Reported: overview.Status{Version: 1, Level: ft.LevelRack, Controls: &ft.Controls{Pause: &ft.Pause{AuditInfo: ft.AuditInfo{By: "ann", Reason: typed}}}}}
	f.OnEvents = func(wire.EventFilter) ([]ft.Event, error) {
		return []ft.Event{{Seq: 1, Kind: ft.EventOperator, Text: "host-b is cordoned", By: "ann", Reason: typed}}, nil
	}
	f.Audited = wire.Audit{Records: []wire.AuditedRequest{{ID: "1", Who: "ann", What: "pause", Reason: typed, Outcome: ft.OutcomeDone}}}
	for _, line := range []string{"status", "events", "audit --here"} {
		if got := ftctl(t.Context(), f, strings.Fields(line)...).stdout; !strings.Contains(got, typed) {
			t.Errorf("%s: want %q in:\n%s", line, typed, got)
		}
	}
}

func TestAFailureOfAMaintenanceIsToldApartFromItsAuthor(t *testing.T) {
	m := &ft.Maintenance{
		AuditInfo: ft.AuditInfo{By: "ann", Reason: "new kernel"}, Batches: [][]ft.HostID{{"host-b"}},
		Phase: ft.MaintenanceStopped, Before: ft.MaintenanceWorking, Detail: "./upgrade.sh host-b: exit status 1",
	}
	f := &fake{Reported: overview.Status{Version: 1, Level: ft.LevelRack, Controls: &ft.Controls{Maintenance: m}}}
	want := regexp.MustCompile(`host-b: exit status 1\n *started, by ann: new kernel\n`)
	for _, line := range []string{"status", "maintain status"} {
		if got := ftctl(t.Context(), f, strings.Fields(line)...).stdout; !want.MatchString(got) {
			t.Errorf("%s: want %q in:\n%s", line, want, got)
		}
	}
}
