package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/leader"
	"ftagent/internal/leader/status"
)

func noLink(g *ft.Guest)         { g.NoLink = []string{"br0"} }
func runsStandalone(g *ft.Guest) { is(ft.ProtectionUnprotected, "none")(g) }

func TestAnAdaptationIsToldAndProtects(t *testing.T) {
	const note = "VNC console: port 5901 is in use, so libvirt chooses its port"
	w := mirrorWorld(t, leader.FailoverAuto)
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), mirrored, func(g *ft.Guest) { g.Adapted = []string{note} })
	v := w.view()
	p := v.ProtectedPair("web").Protection
	if told := p.LeftOn("host-e"); p.State != ft.ProtectionProtected || len(told) != 1 || told[0] != "the new host adapts its "+note {
		t.Errorf("it is %v, and a switchover tells %q; want it protected, with the note", p.State, told)
	}
}

func TestADiskThatAFailoverLeavesOutIsTold(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), mirrored, func(g *ft.Guest) { g.LeftOut = []string{"vdb"} })
	v := w.view()
	if p := v.ProtectedPair("web").Protection; p.State != ft.ProtectionProtected || len(p.LeftOut) != 1 {
		t.Errorf("it is %v, without %q; want it protected, without vdb", p.State, p.LeftOut)
	}
}

func TestAnUnreadyReplicaDoesNotProtect(t *testing.T) {
	for want, set := range map[string]func(*ft.Guest){
		"host-b could not start the guest, because its image is gone":         func(g *ft.Guest) { g.Unready = "its image is gone" },
		"no client would reach the guest on host-b, which has no link on br0": noLink,
	} {
		w := mirrorWorld(t, leader.FailoverAuto)
		w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), mirrored, set)
		w.after(time.Hour)
		w.want() // and it gets no other replica
		v := w.view()
		if p := v.ProtectedPair("web").Protection; p.State != ft.ProtectionDegraded || p.Reason != want || p.Unready != want {
			t.Errorf("%+v, want it degraded: %s", p, want)
		}
		w.replica(set)
		w.loses()
		w.want(begins) // there is no choice
	}
}

func TestAFailoverPrefersAReadyReplica(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.replica()
	w.putInstance("host-c", ft.RoleSecondary, 4, withPeer("host-e"), mirrored, is(ft.ProtectionDegraded, "secondary"), noLink)
	w.loses()
	w.want(begins)
	w.putInstance("host-b", ft.RolePrimary, 3, mirrored, runsStandalone)
	w.want("failover-result web host-e -> host-b done")
	if w.want("alone"); w.ledger.FailoverRecord("web").OutdatedUpTo != 4 {
		t.Errorf("%+v: want the other replica outdated", w.ledger.FailoverRecord("web"))
	}
}

func TestAPrimaryWithoutALinkIsAnAlarm(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto, noLink)
	v := w.view()
	if len(v.Alarms) != 1 || v.Alarms[0].Code != ft.AlarmLink || !strings.Contains(v.Alarms[0].Text, "no link on br0") {
		t.Errorf("alarms %+v", v.Alarms)
	}
	if p := v.ProtectedPair("web").Protection; p.State != ft.ProtectionProtected {
		t.Errorf("%+v: want it protected, so that it can be switched", p)
	}
}

func TestAReplicaThatIsBeingMadeDoesNotProtect(t *testing.T) {
	for _, health := range []func(*ft.Guest){is(ft.ProtectionSeeding, "none"), is(ft.ProtectionProtected, "primary")} {
		w := mirrorWorld(t, leader.FailoverAuto)
		w.alone(3)
		w.primary(runsStandalone)
		w.apply(ft.Move{ID: 1, Pair: "web", Domain: "web", To: "host-b", Kind: ft.KindProtect})
		w.want("intent 1")
		w.primary(health, seeding, func(g *ft.Guest) { g.Pair.Replication.Next = "host-b" })
		w.putInstance("host-b", ft.RoleSecondary, 4, withPeer("host-e"), mirrored, seeding, incoming)
		v := w.view()
		if p := v.ProtectedPair("web").Protection; p.State != ft.ProtectionSeeding || p.Reason != "its replica on host-b is not in sync yet" {
			t.Errorf("%+v", p)
		}
		if s := ft.PairByName(v.Snapshot.Pairs, "web").FirstSecondary(); s != nil {
			t.Errorf("it has the secondary %+v", s)
		}
	}
}

// The guest's host needs some seconds to notice what the replica's host has found.
func TestALostReplicaDoesNotProtect(t *testing.T) {
	for want, lose := range map[string]func(*world){
		"its replica on host-b is outdated": func(w *world) { w.replica(outdatedInstance) },
		"its replica on host-b has stopped": func(w *world) { w.replica(func(g *ft.Guest) { g.State, g.Health = ft.GuestShutOff, nil }) },
		"its replica on host-b is gone": func(w *world) {
			h := w.hosts["host-b"]
			h.guests = slices.DeleteFunc(h.guests, func(g ft.Guest) bool { return g.Name == "web" })
		},
	} {
		w := mirrorWorld(t, leader.FailoverAuto)
		lose(w)
		w.want() // nothing is planned before the guest has left it
		v := w.view()
		if p := v.ProtectedPair("web").Protection; p.State != ft.ProtectionDegraded || p.Reason != want || p.Unready != want {
			t.Errorf("%+v, want it degraded: %s", p, want)
		}
		// A report from before the guest was protected says nothing about its replica.
		w.hosts["host-b"].silent = true
		w.primary(func(g *ft.Guest) { g.Health.For = 0 })
		w.after(time.Second)
		v = w.view()
		if p := v.ProtectedPair("web").Protection; p.State != ft.ProtectionProtected {
			t.Errorf("%s, in an old report: %+v", want, p)
		}
	}
}

func TestARefusalForAMirroredGuestDoesNotSpeakOfCOLO(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.replica(outdatedInstance)
	w.loses()
	if got, want := w.verdict().WhyUnsafe().String(), "it has no current replica; the one on host-b is outdated"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// ftctl check prints the reason of the pair, and must not suggest that only a file is missing.
func TestThePairNamesAnUnfitDeviceBeforeWhatTheReplicaLacks(t *testing.T) {
	w := mirrorWorld(t, leader.FailoverAuto)
	w.webOn("host-e").Unfit = "it has an NVDIMM"
	w.webOn("host-b").Unready = "its file does not exist"
	w.state.Ledger = w.ledger
	v := w.view()
	s := fdmatrix.Status(v.Snapshot)
	status.Publish(&s, w.now, w.state, &v)
	i := slices.IndexFunc(s.Pairs, func(p overview.PairStatus) bool { return p.Name == "web" })
	wantText(t, "Reason", s.Pairs[i].Protection.Reason, "it has an NVDIMM; host-b could not start the guest")
}
