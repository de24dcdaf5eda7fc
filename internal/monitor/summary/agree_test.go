package summary_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/decide"
	"ftagent/internal/monitor/metrics"
	"ftagent/internal/monitor/summary"
	"ftagent/internal/planner"
)

// In every situation, each reader says of the guest what its line in the status says.
func TestAllReadersAgree(t *testing.T) {
	readers := map[string]func(*testing.T, *world, *overview.Status){
		"metrics": metricsAgree, "conditions": conditionsAgree, "drill": drillAgrees, "page": lossAgrees, "step": stepAgrees,
	}
	for _, tt := range situations() {
		for name, agrees := range readers {
			t.Run(tt.name+"/"+name, func(t *testing.T) {
				w := newWorld()
				own, replica := w.mirror("web", "b", "d")
				tt.change(w, own, replica)
				agrees(t, w, w.status())
			})
		}
	}
}

func scrape(t *testing.T, s *overview.Status) string {
	t.Helper()
	m, err := metrics.New(func(context.Context) metrics.Sample { return metrics.Sample{Cluster: &metrics.Cluster{Status: *s}} })
	if err != nil {
		t.Fatal(err)
	}
	text, err := m.Text(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func metricsAgree(t *testing.T, _ *world, s *overview.Status) {
	g, text := &s.Guests[0], scrape(t, s)
	for line, want := range map[string]bool{
		fmt.Sprintf(`ftagent_cluster_guests{status=%q} 1`, summary.DisplayStateOf(g)): true,
		fmt.Sprintf(`protection=%q,state=%q`, g.Protection, g.State):                  true,
		`ftagent_pair_off{pair="web"} 1`:                                              g.Protection == overview.ProtectionLevelInactive,
		fmt.Sprintf(`ftagent_stopped_guest_copies{pair="web"} %d`, len(g.Copies)):     g.State == overview.ServiceOff,
		`ftagent_pair_suspended{pair="web"} 1`:                                        g.Protection == overview.ProtectionLevelSuspended,
		`ftagent_pair_exposed{pair="web"} 1`:                                          g.IfLost.Impact == overview.ImpactLost && s.Pairs[0].Status == ft.PairCompliant,
	} {
		if got := strings.Contains(text, line); got != want {
			t.Errorf("%s: got %v, want %v", line, got, want)
		}
	}
}

func conditionsAgree(t *testing.T, _ *world, s *overview.Status) {
	g := &s.Guests[0]
	got := slices.DeleteFunc(summary.Conditions(s, now), func(c ft.Condition) bool { return c.Kind != ft.ConditionPair })
	troubled := summary.Troubled(g, false) && g.Protection != overview.ProtectionLevelSuspended
	if len(got) > 0 != troubled || troubled && (got[0].Key == "pair/web/down") != (g.State == overview.ServiceDown) {
		t.Errorf("got %+v for a guest that is %s", got, summary.DisplayStateOf(g))
	}
}

func drillAgrees(t *testing.T, w *world, s *overview.Status) {
	_, v := w.bare()
	survey, err := planner.DrillAll(v.Snapshot, ft.LevelHost, planner.DrillOptions{Status: s})
	if err != nil {
		t.Fatal(err)
	}
	g, ofB := &s.Guests[0], &survey.Drills[1]
	switch impact := g.IfLost.Impact; {
	case len(g.Copies) == 1:
		if survey.NPlusOne || ofB.OK() == (g.Copies[0] == "b") {
			t.Errorf("the only copy is on %s, but got %q and %+v", g.Copies[0], survey.Why, ofB)
		}
	case g.State.Rests():
		if !survey.NPlusOne || ofB.Outage.Harmed() {
			t.Errorf("a guest that is %s is harmed: %q, %+v", g.State, survey.Why, ofB.Outage)
		}
	case g.State != overview.ServiceRunning:
	case ofB.OK() != (impact == overview.ImpactRestarts), (ofB.Pairs[0].RunsOn == "") != (impact == overview.ImpactLost), survey.NPlusOne && !ofB.OK():
		t.Errorf("got %+v and N+1 %v for the fate %s", ofB, survey.NPlusOne, impact)
	}
}

func lossAgrees(t *testing.T, _ *world, s *overview.Status) {
	var got overview.IfLost
	for _, f := range summary.Loss(s, []ft.HostID{"b"}) {
		got = f.IfLost
	}
	if want := s.Guests[0].IfLost; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// stepAgrees checks that the leader offers the failovers that the status advises, and keeps its promise when the guest's host dies.
func stepAgrees(t *testing.T, w *world, s *overview.Status) {
	g := &s.Guests[0]
	want := slices.Contains([]overview.Recovery{overview.RecoveryConfirm, overview.RecoveryCheck, overview.RecoveryForce}, g.Recovery)
	if g.IfLost.Impact == overview.ImpactRestarts || g.State.Rests() {
		w.kill("b")
		want = !g.State.Rests()
	}
	_, v := w.bare()
	next, _ := decide.Step(now, w.state, v)
	if got := slices.ContainsFunc(next.Offers, func(p leader.Offer) bool { return p.ForceReason.IsZero() }); got != want {
		t.Errorf("got the offers %+v for %+v", next.Offers, g)
	}
}

func TestAGuestThatIsShutOffLosesNothing(t *testing.T) {
	w := newWorld()
	own, _ := w.mirror("web", "b", "d")
	stopped(own, ft.StopShutOff)
	_, v := w.bare()
	s := w.status()
	got, err := planner.Drill(v.Snapshot, []string{"rack=r2"}, planner.DrillOptions{Status: s})
	if err != nil || !got.OK() || got.Summary.Inactive != 1 || got.Pairs[0].Loses.String() != "inactive" {
		t.Errorf("the drill: got %+v, %v", got, err)
	}
	if got, err := planner.Suppose(v.Snapshot, planner.WhatIfOptions{Inactive: s.Pairs}); err != nil || !got.NPlusOne {
		t.Errorf("what-if: got %+v, %v", got, err)
	}
}

// Status and failover take the reason of a stop from one place, also when libvirt has forgotten it.
func TestTheRecordedCrashOfACOLOPrimaryCounts(t *testing.T) {
	for noted, force := range map[ft.Stop]bool{ft.StopCrashed: false, ft.StopShutOff: true, ft.StopNone: true} {
		w := newWorld()
		own, secondary := w.mirror("web", "b", "d")
		own.Pair.Mechanism, secondary.Pair.Mechanism = ft.MechanismCOLO, ft.MechanismCOLO
		w.forgotten(own, noted)
		_, v := w.bare()
		insist, reason := assess.Judge(now, w.state, &v, "web").ForceReason, w.status().Guests[0].Reason
		if insist.IsZero() == force || strings.Contains(reason, "crashed") == force {
			t.Errorf("noted %q: the status says %q, and the verdict %q", noted, reason, insist)
		}
	}
}

func TestLags(t *testing.T) {
	w := newWorld()
	for name, checkpoint := range map[string]time.Duration{"colo": 2 * time.Second, "new": 0} {
		own, secondary := w.mirror(name, "a", "c")
		own.Pair.Mechanism, secondary.Pair.Mechanism = ft.MechanismCOLO, ft.MechanismCOLO
		own.Health.Checkpoint, secondary.Health.Checkpoint = checkpoint, time.Hour
	}
	own, _ := w.mirror("mirror", "a", "c")
	replaced := w.plain("mirror", "e")
	replaced.Pair, replaced.Health = own.Pair, &ft.ReplicationHealth{DisconnectedFor: time.Hour}
	own, _ = w.mirror("cut", "a", "c")
	own.Health.DisconnectedFor = time.Minute
	own, replica := w.mirror("alone", "a", "c")
	standalone(own, replica)
	own.Health.DisconnectedFor = time.Hour
	w.plain("db-p", "a").Pair, w.plain("db-s", "c").Pair = &ft.PairMetadata{Name: "db", Role: ft.RolePrimary}, &ft.PairMetadata{Name: "db", Role: ft.RoleSecondary}
	var got string
	for line := range strings.Lines(scrape(t, w.status())) {
		if rest, is := strings.CutPrefix(line, "ftagent_pair_copy_lag_seconds"); is {
			got += rest
		}
	}
	if want := "{pair=\"colo\"} 2\n{pair=\"cut\"} 60\n{pair=\"mirror\"} 0\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestTheHostOfANewReplicaHasTimeToConfirmIt(t *testing.T) {
	w := newWorld()
	own, replica := w.mirror("web", "b", "d")
	own.Health.For, replica.Health.Mode = time.Second, "none"
	if g := w.status().Guests[0]; g.Protection != overview.ProtectionLevelProtected {
		t.Errorf("got %s (%s), want protected", g.Protection, g.Reason)
	}
}
