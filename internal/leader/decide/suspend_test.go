package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/view"
	"ftagent/internal/planner"
)

// While the mirroring of a guest is suspended, nothing gives it a replica. When that is over the leader does, in any mode.
func TestASuspendedGuestGetsItsReplicaAfterwards(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.hosts["host-e"].drop(uuidOf("web"))
	s := &ft.Suspension{Until: w.now.Add(time.Hour), By: "ann@host-a"}
	w.putInstance("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"), func(g *ft.Guest) {
		g.Pair.Mechanism = ft.MechanismMirror
		g.Pair.Replication.State, g.Pair.Replication.Peer.Host, g.Pair.Replication.Suspended = ft.ProtectionUnprotected, "host-d", s
	})
	w.after(10 * time.Minute)
	w.want()
	v := w.view()
	plan, err := planner.Plan(v.Snapshot, planner.Options{Protect: planner.ProtectOptions{Pairs: []string{"web"}, Only: true}})
	if err != nil || len(plan.Moves) > 0 || len(plan.Unresolved) != 1 || !strings.Contains(plan.Unresolved[0].Reason, "by ann@host-a") {
		t.Errorf("%v, %+v: want an operator's plan to say who has suspended the mirroring", err, plan)
	}
	w.with.Failover.Mode = leader.FailoverConfirm
	w.after(time.Hour)
	if said := w.step(); len(said) != 1 || !strings.HasPrefix(said[0], "run by auto round 0: web protected on host-d") {
		t.Errorf("%q: want it protected where its replica was", said)
	}
	if g := w.webLine(); g.Protection != overview.ProtectionLevelSyncing {
		t.Errorf("got %+v, want it syncing", g)
	}
}

// The old replica of a guest whose mirroring is suspended is not a stale copy.
func TestASuspendedGuestRaisesNoAlarm(t *testing.T) {
	s := newScene()
	g := s.colo("host-a", ft.RolePrimary, 3, withPeer("host-b"), is(ft.ProtectionUnprotected, "none"))
	s.colo("host-b", ft.RoleSecondary, 3)
	g.Pair.Replication.Suspended = &ft.Suspension{Until: s.in.Now.Add(time.Minute)}
	v := view.Build(s.in)
	if len(v.Alarms) > 0 || v.Protected[0].Protection.Suspended == nil || v.Snapshot.Pairs[0].Suspended == "" {
		t.Errorf("%+v, %+v", v.Alarms, v.Protected)
	}
	g.Pair.Replication.Suspended = &ft.Suspension{}
	if v := view.Build(s.in); !v.Protected[0].Resync || v.Snapshot.Pairs[0].Suspended != "" {
		t.Errorf("it is over: %+v", v.Protected)
	}
}
