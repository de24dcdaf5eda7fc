package ctl

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/agent/agenttest"
	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// A switch directly after ftctl protect waits for the leader. If the secondary is really missing, it gives up.
func TestSwitchWaitsForTheLeader(t *testing.T) {
	for refusals, code := range map[int]int{0: 0, 5: 0, 1 << 20: exit.Refused} {
		inTime(t, func(t *testing.T) {
			half := func(h ft.HostID) *overview.InstanceStatus {
				return &overview.InstanceStatus{Instance: ft.Instance{Host: h}}
			}
			f := &fake{FailoverViews: []wire.FailoverView{standing(ft.FailoverDone, "")}}
			f.Reported.Pairs = []overview.PairStatus{{Name: "web", Mechanism: ft.MechanismMirror, Primary: half("host-a"), Secondaries: []overview.InstanceStatus{*half("host-b")}}}
			f.Before = agenttest.On(func(wire.FailoverRequest) error {
				if len(agenttest.Sent[wire.FailoverRequest](f)) > refusals {
					return nil
				}
				return &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseCatchingUp, Text: "not yet"}
			})
			got := ftctl(t.Context(), f, "switch", "web", "--yes")
			if got.code != code || code == 0 && !strings.Contains(got.stdout, "web is running on host-b") {
				t.Errorf("%d refusals: %+v, want exit %d", refusals, got, code)
			}
		})
	}
}

// A guest without a copy is live-migrated. Whether that works or not, it is protected again, with its own level of separation.
func TestSwitchOfAGuestOnSharedStorage(t *testing.T) {
	for phase, code := range map[ft.MovePhase]int{ft.MoveDone: 0, ft.MoveFailed: exit.Failed} {
		inTime(t, func(t *testing.T) {
			half := func(h ft.HostID) *overview.InstanceStatus {
				return &overview.InstanceStatus{Instance: ft.Instance{Host: h, Domain: "web"}}
			}
			f := &fake{Reported: overview.Status{Settled: true}, Protecting: wire.Protecting{Pair: "web", Host: "host-b", Kind: ft.MechanismMirror}}
			f.Reported.Pairs = []overview.PairStatus{{Name: "web", Mechanism: ft.MechanismMirror, Primary: half("host-a"), Secondaries: []overview.InstanceStatus{*half("host-b")}, Protection: &ft.PairProtection{Shared: true}}}
			f.Layout = ft.Snapshot{Version: ft.SnapshotVersion, Policy: ft.DefaultPolicy(), Pairs: []ft.Pair{{
				Name: "web", Mechanism: ft.MechanismMirror, Separation: ft.LevelPod, Primary: &ft.Instance{Domain: "web", Host: "host-a"}, Secondaries: []ft.Instance{{Domain: "web", Host: "host-b"}},
			}}}
			for _, h := range []ft.HostID{"host-a", "host-b"} {
				f.Layout.Hosts = append(f.Layout.Hosts, ft.Host{Name: h, Labels: ft.Labels{Pod: string(h), Rack: string(h)}})
			}
			f.Proposal = ft.Plan{ID: "p-1", Moves: []ft.Move{{ID: 1, Pair: "web", Domain: "web", From: "host-a", To: "host-b"}}}
			ends := func(how ft.MovePhase) []wire.RunView {
				return []wire.RunView{{Run: ft.Run{Plan: f.Proposal, Outcome: ft.RunDone, Moves: []ft.MoveRun{{Phase: how}}}}}
			}
			if phase == ft.MoveFailed {
				f.Protecting.Host = "host-a"
			}
			synced := ends(ft.MoveDone)
			synced[0].Run.Plan = protects().Proposal
			f.Stream = streams(ends(ft.MoveDone), ends(phase), synced)
			f.Reported.Pairs[0].Protection.Hosts = ft.GuestHosts{Allowed: ft.AllowedHosts{"host-a", "host-b"}, Preferred: "host-a"}
			var log []string
			f.Before = func(request any) error {
				switch r := request.(type) {
				case wire.WantReplicas:
					log = append(log, "protect "+r.Specs[0].Pair)
				case wire.PlanRequest:
					if r.Unprotect != "" {
						log, f.Reported.Pairs = append(log, "unprotect "+r.Unprotect), nil
					} else if r.Migrate != nil {
						log = append(log, "migrate "+r.Migrate.Guest+" to "+string(r.Migrate.Host)+" for "+r.Migrate.Kind.String())
					}
				}
				return nil
			}
			f.Reported.Pairs[0].DisallowedHosts = []ft.HostID{"host-b"}
			if got := ftctl(t.Context(), f, "switch", "web", "--yes"); got.code != exit.Refused || len(log) > 0 {
				t.Errorf("to a host that is not allowed: %+v after %q; want a refusal", got, log)
			}
			f.Reported.Pairs[0].DisallowedHosts = nil
			got := ftctl(t.Context(), f, "switch", "web", "--yes")
			want := "unprotect web, migrate web to host-b for mirror, protect web"
			if is := strings.Join(log, ", "); is != want || got.code != code {
				t.Errorf("%v: %q, exit %d; want %q, %d\n%s%s", phase, is, got.code, want, code, got.stdout, got.stderr)
			}
			if last := agenttest.Sent[wire.ProtectRequest](f)[len(agenttest.Sent[wire.ProtectRequest](f))-1]; last.Separation != ft.LevelPod || last.Kind != ft.MechanismMirror {
				t.Errorf("%v: it is protected as %+v", phase, last)
			}
			preferred := map[ft.MovePhase]ft.HostID{ft.MoveDone: "host-b", ft.MoveFailed: "host-a"}[phase]
			if hosts := agenttest.Sent[wire.ProtectRequest](f)[len(agenttest.Sent[wire.ProtectRequest](f))-1].Hosts; len(hosts.AllowedHosts()) != 2 || *hosts.Preferred != preferred {
				t.Errorf("%v: got %v and %s, want both allowed hosts and %s", phase, hosts.AllowedHosts(), *hosts.Preferred, preferred)
			}
		})
	}
}

// led are pairs of which some are led by their primary's guest, until it hands over after some attempts.
type led struct {
	*fake
	leads    map[string]int
	switched []string
}

func (l *led) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	if api.IsDryRun(ctx) {
		return l.fake.StartFailover(ctx, r)
	}
	v := standing(ft.FailoverDone, "")
	if v.Pair = r.Pair; l.leads[r.Pair] > 0 {
		l.leads[r.Pair]--
		v = standing(ft.FailoverFailed, r.Pair+" of group db stays on host-a for now: it leads")
		v.Record.Failover.Refused = ft.RefusedMember
	} else {
		l.switched = append(l.switched, r.Pair)
	}
	return v, nil
}

// A guest that its application wants to stay does not keep the others there. It is tried again, as in a live migration.
func TestSwitchOfAnApplicationsLeader(t *testing.T) {
	for _, tt := range []struct {
		name, command string
		refusals      int
		switched      string
		code          int
	}{
		{name: "it hands over", command: "switch pg-1 pg-2 --yes", refusals: 2, switched: "pg-2 pg-1"},
		{name: "it leads on", command: "switch pg-1 pg-2 --yes", refusals: 3, switched: "pg-2", code: exit.Failed},
		{name: "it leads on while its host is emptied", command: "drain host-1 --primaries --yes", refusals: 3, switched: "pg-2", code: exit.Failed},
	} {
		inTime(t, func(t *testing.T) {
			s := numbered(2, 2, 0)
			f := &fake{Layout: s, Reported: overview.Status{Settled: true}}
			f.Leaving = ft.Plan{ID: "p-away", Moves: []ft.Move{{ID: 1, Pair: "host-1/plain", Domain: "plain", From: "host-1", To: "host-2", Unpaired: true}}}
			f.Current = wire.RunView{Run: ft.Run{Plan: f.Leaving, Outcome: ft.RunDone, Moves: []ft.MoveRun{{Phase: ft.MoveDone}}}}
			f.Stream = streams([]wire.RunView{f.Current})
			for _, name := range []string{"pg-1", "pg-2"} {
				f.Reported.Pairs = append(f.Reported.Pairs, overview.PairStatus{
					Name: name, Mechanism: ft.MechanismMirror, Primary: &overview.InstanceStatus{Instance: ft.Instance{Host: "host-1"}}, Secondaries: []overview.InstanceStatus{{Instance: ft.Instance{Host: "host-2"}}},
				})
			}
			l := &led{fake: f, leads: map[string]int{"pg-1": tt.refusals}}
			got := ftctl(t.Context(), l, strings.Fields(tt.command)...)
			if is := strings.Join(l.switched, " "); is != tt.switched || got.code != tt.code {
				t.Errorf("%s: %q switched, exit %d, want %q, %d\n%s%s", tt.name, is, got.code, tt.switched, tt.code, got.stdout, got.stderr)
			}
			if tt.code != 0 && (!strings.Contains(got.stderr, "pg-1 of group db stays on host-a for now: it leads") || !strings.Contains(got.stderr, "make another member the leader")) {
				t.Errorf("%s: %s", tt.name, got.stderr)
			}
			if strings.HasPrefix(tt.command, "drain") && len(agenttest.Sent[agenttest.Applied](f)) == 0 {
				t.Errorf("%s: the other guests have not left\n%s%s", tt.name, got.stdout, got.stderr)
			}
		})
	}
}

// copying is a cluster whose plan is still copying the disks of web.
type copying struct {
	*fake
	refusal string
	until   time.Time
}

func (c *copying) running() bool { return time.Now().Before(c.until) }

func (c *copying) showRun(s *overview.Status) {
	s.Run = &ft.RunSummary{Plan: "p-copy", Outcome: ft.RunDone}
	if c.running() {
		s.Run.Outcome = ft.RunRunning
	}
	if len(agenttest.Sent[wire.FailoverRequest](c.fake)) > 0 { // web has left
		s.Pairs = nil
	}
}

func (c *copying) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	if c.running() && !api.IsDryRun(ctx) {
		return wire.FailoverView{}, &ft.Fault{Code: ft.FaultRefused, Cause: ft.CauseInPlan, Text: c.refusal}
	}
	return c.fake.StartFailover(ctx, r)
}

// A guest changes its host when the plan that makes its copy has ended, however long that takes.
func TestSwitchWaitsForThePlan(t *testing.T) {
	for _, refusal := range []string{"web cannot be switched: it is seeding, not protected", "plan p-copy is already running: 0 of 1 moves done"} {
		for _, command := range []string{"switch web --yes", "drain host-1 --primaries --yes"} {
			inTime(t, func(t *testing.T) {
				half := func(h ft.HostID) *overview.InstanceStatus {
					return &overview.InstanceStatus{Instance: ft.Instance{Host: h}}
				}
				f := &fake{Layout: numbered(2, 2, 0), FailoverViews: []wire.FailoverView{standing(ft.FailoverDone, "")}}
				f.Reported.Pairs = []overview.PairStatus{{Name: "web", Mechanism: ft.MechanismMirror, Primary: half("host-1"), Secondaries: []overview.InstanceStatus{*half("host-2")}}}
				c := &copying{f, refusal, time.Now().Add(3 * time.Hour)}
				f.OnStatus = c.showRun
				f.Stream = func(_ context.Context, each func(wire.RunView) error) error {
					time.Sleep(time.Until(c.until))
					return each(wire.RunView{Run: ft.Run{Plan: ft.Plan{ID: "p-copy"}, Outcome: ft.RunDone}})
				}
				if got := ftctl(t.Context(), c, strings.Fields(command)...); got.code != 0 || !strings.Contains(got.stdout, "web is running on host-b") {
					t.Errorf("%s: %s: %+v", command, refusal, got)
				}
			})
		}
	}
}

// A switch that fails may cost the guest its replica. The guest's host can report that later than the failure.
func TestAFailedSwitchSaysThatTheGuestIsUnprotected(t *testing.T) {
	failed := func(p ft.Protection) wire.FailoverView {
		v := standing(ft.FailoverFailed, "no memory")
		v.Record.Failover.Switch, v.Protection = true, &ft.PairProtection{State: p}
		return v
	}
	for then, want := range map[ft.Protection]string{
		ft.ProtectionProtected:   "ftctl status shows the state",
		ft.ProtectionUnprotected: "web is unprotected now; ftctl status web",
		ft.ProtectionSeeding:     "web is unprotected now, until its replica is in sync",
	} {
		inTime(t, func(t *testing.T) {
			c := &fake{Reported: overview.Status{Pairs: []overview.PairStatus{lineOf("web", "web")}}}
			c.FailoverViews = append(slices.Repeat([]wire.FailoverView{failed(ft.ProtectionProtected)}, 6), failed(then))
			got := ftctl(t.Context(), c, "switch", "web", "--yes")
			if got.code != exit.Failed || !strings.Contains(got.stderr, "web stays on host-a: no memory") || !strings.Contains(got.stderr, want) {
				t.Errorf("%v: %+v, want %q", then, got, want)
			}
		})
	}
}

func TestTheDryRunOfASwitchRefusesAPausedGuest(t *testing.T) {
	c := &fake{Reported: overview.Status{Pairs: []overview.PairStatus{lineOf("web", "web")}}}
	c.FailoverViews = []wire.FailoverView{{Record: ft.FailoverRecord{LastKnown: ft.LastKnownGuest{Host: "host-a", Stopped: ft.StopPaused}}}}
	got := ftctl(t.Context(), c, "switch", "web", "--dry-run")
	if got.code != exit.Refused || !strings.Contains(got.stderr, "web is paused on host-a") || strings.Contains(got.stdout+got.stderr, "moves") {
		t.Errorf("%+v", got)
	}
}
