package ctl

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
)

// lockstep is a fleet with a COLO pair, whose guest changes its host only by a switch.
type lockstep struct {
	*fleet
	did []string
}

func (l *lockstep) pair() *ft.Pair { return &l.Layout.Pairs[0] }

func (l *lockstep) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	if api.IsDryRun(ctx) {
		return l.fleet.StartFailover(ctx, r)
	}
	l.Lock()
	defer l.Unlock()
	p := l.pair()
	l.did = append(l.did, "switch to "+string(p.FirstSecondary().Host))
	if !r.Switch || r.Pair != p.Name {
		l.did = append(l.did, "no switch")
	}
	p.Primary, p.Secondaries = p.FirstSecondary(), nil
	return standing(ft.FailoverDone, ""), nil
}

func (l *lockstep) WantReplicas(ctx context.Context, r wire.WantReplicas) ([]wire.ReplicaProgress, error) {
	l.Lock()
	l.did = append(l.did, "protect")
	l.pair().Secondaries = []ft.Instance{{Domain: "web", Host: "host-3"}}
	l.Unlock()
	return l.fleet.WantReplicas(ctx, r)
}

// The guest of a COLO pair leaves the host by a switch, and gets a new secondary before the host is worked on.
func TestRoundWithACOLOPair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &lockstep{fleet: newFleet(numbered(3, 3, 1))}
		*l.pair() = ft.Pair{Name: "web", Mechanism: ft.MechanismCOLO, Demand: l.pair().Demand, Primary: &ft.Instance{Domain: "web", Host: "host-2"}, Secondaries: []ft.Instance{{Domain: "web", Host: "host-1"}}}
		l.Current = wire.RunView{Run: ft.Run{Outcome: ft.RunDone, Moves: []ft.MoveRun{{Phase: ft.MoveDone}}}}
		l.Stream = streams([]wire.RunView{l.Current})
		l.before = func(_ *fleet, o wire.Operation) {
			if o.Do == ledger.EntryMaintain && o.Maintenance.Phase == ft.MaintenanceWorking {
				l.did = append(l.did, "work")
			}
		}
		got := ftctl(t.Context(), l, "maintain", "host-2", "--each", "true", "--yes")
		if want := []string{"switch to host-1", "protect", "work"}; got.code != 0 || !slices.Equal(slices.Compact(l.did), want) || !strings.Contains(got.stdout, "host-2 is empty") {
			t.Errorf("exit %d, %q, want %q\n%s%s", got.code, l.did, want, got.stdout, got.stderr)
		}
	})
}

// A member of a group that cannot leave goes down with its host only if the operator allows it.
func TestRoundWithAPinnedMember(t *testing.T) {
	for flags, want := range map[string]struct {
		code int
		says string
	}{
		"":                 {exit.Refused, "CANNOT LEAVE: 1 guest\n    pg-2 on host-2: it is pinned (group db)\n"},
		"--restart-guests": {0, "host-2 is not empty; pg-2 of group db stays on host-2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(numbered(3, 3, 0))
			f.Layout.Groups = []ft.Group{database("pg-2")}
			got := ftctl(t.Context(), f, append([]string{"maintain", "host-2", "--each", "true", "--yes"}, strings.Fields(flags)...)...)
			if got.code != want.code || !strings.Contains(got.stdout, want.says) {
				t.Errorf("%q: exit %d, want %d, %q\n%s%s", flags, got.code, want.code, want.says, got.stdout, got.stderr)
			}
		})
	}
}

// Batches start only between the hours of --between.
func TestRoundInItsHours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, opens := newFleet(numbered(2, 2, 0)), time.Now().Add(3*time.Hour)
		f.before = func(_ *fleet, o wire.Operation) {
			if o.Do == ledger.EntryDrain && time.Now().Before(opens) {
				t.Errorf("%s is emptied at %v", o.Target, time.Now())
			}
			if f.Ledger.Controls.Maintenance.Silent(time.Now()) {
				t.Errorf("no sign of life since %v", f.Ledger.Controls.Maintenance.Seen)
			}
		}
		hours := opens.Format("15:04-") + opens.Add(time.Hour).Format("15:04")
		got := ftctl(t.Context(), f, "maintain", "--all", "--each", "true", "--yes", "--between", hours)
		if got.code != 0 || !strings.Contains(got.stdout, "waiting for "+hours) {
			t.Errorf("exit %d\n%s%s", got.code, got.stdout, got.stderr)
		}
	})
}

// If a member stays because it leads its application, the round stops, and says why.
func TestRoundWithAnApplicationsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(numbered(3, 3, 0))
		f.Layout.Groups = []ft.Group{database("")}
		f.Proposal = ft.Plan{ID: "p-1", Moves: []ft.Move{{ID: 1, Pair: "db/pg-2", Domain: "pg-2", From: "host-2", To: "host-3", Group: "db", Unpaired: true}}}
		f.Current = wire.RunView{Run: ft.Run{Plan: f.Proposal, Outcome: ft.RunDone, Moves: []ft.MoveRun{{Phase: ft.MoveFailed, Code: ft.RefusedMember, Detail: "pg-2 of group db stays on host-2 for now: it leads"}}}}
		f.Stream = streams([]wire.RunView{f.Current})
		got := ftctl(t.Context(), f, "maintain", "host-2", "--each", "true", "--yes")
		if is := f.Ledger.Controls.Maintenance; got.code != exit.Failed || is.Phase != ft.MaintenanceStopped || !strings.Contains(is.Detail, "1 of 1 move not completed: pg-2 of group db stays on host-2 for now: it leads") {
			t.Errorf("exit %d, %+v\n%s%s", got.code, is, got.stdout, got.stderr)
		}
	})
}
