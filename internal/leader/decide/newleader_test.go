package decide

import (
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// A leader may know only from the ledger what earlier ones have done, and must assume the rest.

// beginDrill begins a drill of the pair web under the current leader.
func beginDrill(t *testing.T) *world {
	t.Helper()
	w := webWorld(t, leader.FailoverConfirm)
	w.commit(ledger.Entry{Kind: ledger.EntryFailover, Leader: "host-a", AuditInfo: ft.AuditInfo{At: w.now, By: "ann"}, Failover: &ft.Failover{
		Pair: "web", Domain: "web", UUID: uuidOf("web"), From: "host-e", To: "host-b", Generation: 3, Planned: true,
	}})
	w.want("pause web at host-e")
	return w
}

func paused(g *ft.Guest) { is(ft.ProtectionUnprotected, "none")(g); g.State = ft.GuestPaused }

// A leader has requested the promotion for a drill, and is then lost together with both instances. The next leader does not
// know whether the secondary has served, so only the instance that comes back first may continue.
func TestDrillThatMayHaveServed(t *testing.T) {
	for _, asked := range []bool{true, false} {
		w := beginDrill(t)
		if asked {
			w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), paused)
			w.want("promote web at host-b")
			w.term, w.state = 4, leader.State{}
		}
		for _, h := range []ft.HostID{"host-e", "host-b"} {
			w.hosts[h].state, w.hosts[h].silent = ft.StateDead, true
		}
		if asked {
			w.want(begins)
		}
		for range 10 {
			w.after(5 * time.Second)
			w.step()
		}
		f := w.ledger.FailoverRecord("web").Failover
		if f.Phase != ft.FailoverFailed || f.Void == asked {
			t.Errorf("asked %v: %+v: want it failed, and void only if nobody has asked", asked, f)
		}
		w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-e", Generation: 3}})
		if record := w.ledger.FailoverRecord("web"); record.Stale("host-b", 3) != asked {
			t.Errorf("asked %v: the other half is stale: %v: %+v", asked, !asked, record)
		}
	}
}

// The secondary may be about to serve at the request of the leader before. So the drill does not end because the primary is
// not seen to pause in time: the primary would continue beside it.
func TestDrillHasNoTimeLimitUnderANewLeader(t *testing.T) {
	w := beginDrill(t)
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), paused)
	w.want("promote web at host-b")
	w.hosts["host-e"].mute = true // its libvirt does not answer
	w.term, w.state = 4, leader.State{}
	w.want(begins)
	w.after(drillPauseTimeout)
	w.want("pause web at host-e")
	w.hosts["host-e"].mute = false
	w.want("promote web at host-b")
}

// The entry that ends a drill is not committed at the first attempt. That does not make the leader forget what it has requested.
func TestDrillEndsTwice(t *testing.T) {
	w := beginDrill(t)
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), paused)
	w.want("promote web at host-b")
	w.hosts["host-b"].state, w.hosts["host-b"].silent = ft.StateDead, true
	w.after(time.Minute)
	w.state.Ledger, w.state.Settings = w.ledger.Clone(), w.with
	next, actions := Step(w.now, w.state, w.view())
	if len(actions) == 0 || actions[0].Propose == nil || actions[0].Propose.Kind != ledger.EntryFailoverResult {
		t.Fatalf("%+v: want the drill to end", actions)
	}
	w.state = w.state.Interrupted(next)
	w.want("failover-result web host-e -> host-b failed")
	if f := w.ledger.FailoverRecord("web").Failover; f.Void {
		t.Errorf("%+v: void, though the promotion was requested", f)
	}
}

// An agent that was busy has missed that another host led for a moment, and that a host reported to that one.
func TestLeadershipThatWasLostForAMoment(t *testing.T) {
	w := webWorld(t, leader.FailoverAuto)
	w.dies("host-e")
	w.after(19 * time.Second)
	w.want()
	w.term = 5
	w.after(time.Second)
	w.want()
	w.after(19 * time.Second)
	w.want()
	w.after(time.Second)
	w.want(begins)
}

// The leader's own host is lost, with a mirrored guest. The next leader has never heard that host. It starts the replica if the
// connection was closed since that leader began, or shortly before. Otherwise, the guest may have continued without the replica.
func TestReplicaOfAGuestOnTheLostLeader(t *testing.T) {
	for _, tt := range []struct {
		name    string
		before  time.Duration // from the end of the connection to the election
		unknown bool          // the membership has forgotten the host
		want    string
	}{
		{name: "the connection closed with the host's loss", before: 3 * time.Second, want: begins},
		{name: "the connection closed long before", before: time.Minute, want: "offer web host-e -> host-b intent"},
		{name: "nobody remembers the host", before: 3 * time.Second, unknown: true, want: "offer web host-e -> host-b intent"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := webWorld(t, leader.FailoverAuto)
			mirror := func(apart time.Duration) func(*ft.Guest) {
				return func(g *ft.Guest) { g.Pair.Mechanism, g.Health.DisconnectedFor = ft.MechanismMirror, apart }
			}
			watched(w)
			w.dies("host-e")
			w.hosts["host-e"].mute = true
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"), mirror(tt.before))
			if tt.unknown {
				delete(w.hosts, "host-e")
			}
			w.term, w.state = 4, leader.State{}
			w.step()
			w.after(20 * time.Second)
			w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"), is(ft.ProtectionDegraded, "secondary"), mirror(tt.before+20*time.Second))
			w.want(tt.want)
			if tt.want != begins && !strings.Contains(w.state.Offers[0].ForceReason.String(), "it is not known when host-e last responded") {
				t.Errorf("%+v", w.state.Offers[0])
			}
		})
	}
}
