package decide

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
	"ftagent/internal/leader/view"
)

// colo starts an instance of the COLO pair web on a host. Both instances have the same UUID and name.
func (s *scene) colo(h ft.HostID, role ft.Role, generation int, set ...func(*ft.Guest)) *ft.Guest {
	g := s.guest(h, "web", nil)
	asInstance(g, role, generation)
	for _, f := range set {
		f(g)
	}
	return g
}

func asInstance(g *ft.Guest, role ft.Role, generation int) {
	g.Pair = &ft.PairMetadata{Name: "web", Role: role, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: generation, State: ft.ProtectionProtected}}
	g.Health = &ft.ReplicationHealth{Mode: role.String(), Protection: ft.ProtectionProtected, For: time.Minute}
}

func withPeer(h ft.HostID) func(*ft.Guest) {
	return func(g *ft.Guest) { g.Pair.Replication.Peer.Host = h }
}

func is(p ft.Protection, mode string) func(*ft.Guest) {
	return func(g *ft.Guest) { g.Health.Protection, g.Health.Mode = p, mode }
}

func outdatedInstance(g *ft.Guest) { g.Pair.Replication.Outdated = true }
func incoming(g *ft.Guest)         { g.State = ft.GuestIncoming }
func pausedGuest(g *ft.Guest)      { g.State, g.Health = ft.GuestPaused, nil }

// The instances of a COLO pair have the same UUID on several hosts. Only one of these cases is a guest that is really running
// twice.
func TestViewOfCOLOPairs(t *testing.T) {
	primary := func(s *scene) *ft.Guest { return s.colo("host-a", ft.RolePrimary, 3, withPeer("host-b")) }
	over := []ft.FailoverRecord{{Pair: "web", UUID: uuidOf("web"), Host: "host-b", OutdatedUpTo: 3}}
	left := []ft.FailoverRecord{{Pair: "web", UUID: uuidOf("web"), Host: "host-a", OutdatedUpTo: 3}}
	tests := []struct {
		name  string
		set   func(*scene)
		want  []string
		state ft.Protection
	}{
		{"protected", func(s *scene) { primary(s); s.colo("host-b", ft.RoleSecondary, 3) }, []string{"web host-a host-b"}, ft.ProtectionProtected},
		{
			"the secondary's host has not reported", func(s *scene) { primary(s); s.unheard("host-b") },
			[]string{"unsettled: no fresh report from host-b", "silent host-b: host-b is alive but has not reported its guests to the leader", "web host-a host-b"},
			ft.ProtectionProtected,
		},
		{"the primary runs standalone, and its secondary does not know", func(s *scene) {
			is(ft.ProtectionUnprotected, "none")(primary(s))
			s.colo("host-b", ft.RoleSecondary, 3)
		}, []string{"left-over host-bweb: web on host-b is an old secondary of web (generation 3): it protects nothing, and is waiting to be resynced or removed", "web host-a -"}, ft.ProtectionUnprotected},
		{"the next secondary waits", func(s *scene) {
			is(ft.ProtectionMoving, "primary")(primary(s))
			s.colo("host-b", ft.RoleSecondary, 3)
			s.colo("host-c", ft.RoleSecondary, 4, incoming)
			s.moving()
		}, []string{"web host-a host-b"}, ft.ProtectionMoving},
		{"memory is copied: both secondaries are there", func(s *scene) {
			is(ft.ProtectionUnprotected, "none")(primary(s))
			s.colo("host-b", ft.RoleSecondary, 3)
			s.colo("host-c", ft.RoleSecondary, 4)
			s.moving()
		}, []string{"web host-a host-b"}, ft.ProtectionUnprotected},
		{"the next one protects, the old one is outdated", func(s *scene) {
			s.colo("host-a", ft.RolePrimary, 4, withPeer("host-c"))
			s.colo("host-b", ft.RoleSecondary, 3, outdatedInstance)
			s.colo("host-c", ft.RoleSecondary, 4)
			s.moving()
		}, []string{"web host-a host-c"}, ft.ProtectionProtected},
		{"the ledger has outdated the secondary, and the primary has not reported since", func(s *scene) {
			primary(s)
			s.in.Records = left
		}, []string{"web host-a host-b"}, ft.ProtectionUnprotected},
		{"the same in a move", func(s *scene) {
			is(ft.ProtectionMoving, "primary")(primary(s))
			s.in.Records = left
			s.moving()
		}, []string{"web host-a host-b"}, ft.ProtectionMoving},
		{"the same after a move", func(s *scene) {
			is(ft.ProtectionMoving, "primary")(primary(s))
			s.colo("host-c", ft.RoleSecondary, 4)
			s.in.Records = left
		}, []string{"web host-a host-c"}, ft.ProtectionMoving},
		{"no secondary was ever made", func(s *scene) { s.colo("host-a", ft.RolePrimary, 0, is(ft.ProtectionUnprotected, "none")) }, []string{"web host-a -"}, ft.ProtectionUnprotected},
		{"the primary's host is dead: the last known primary stays", func(s *scene) {
			primary(s)
			s.colo("host-b", ft.RoleSecondary, 3)
			s.member("host-a").State = ft.StateDead
		}, []string{"web host-a host-b"}, ft.ProtectionUnknown},
		{"nobody has told of the primary", func(s *scene) { s.colo("host-b", ft.RoleSecondary, 3) }, []string{"web - host-b"}, ft.ProtectionUnknown},
		{"promoted, and the old primary is back", func(s *scene) {
			primary(s)
			s.colo("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"))
			s.in.Records = over
		}, []string{"left-over host-aweb: web on host-a is an old primary of web (generation 3): host-b has taken over; its agent stops it", "web host-b -"}, ft.ProtectionUnprotected},
		{"the same, but the mirrored guest does not run on its new host", func(s *scene) {
			s.colo("host-a", ft.RolePrimary, 3, withPeer("host-b"), mirrored)
			s.colo("host-b", ft.RolePrimary, 3, mirrored, stopped)
			s.in.Records = over
		}, []string{"left-over host-aweb: web on host-a is a stale copy: it stays paused until the guest runs on host-b, which loses no data. To discard writes since it went stale, destroy it and run ftctl failover web --outdated", "web - -"}, ft.ProtectionUnknown},
		{"promoted, and the host of the old primary is dead", func(s *scene) {
			primary(s)
			s.colo("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"))
			s.in.Records, s.member("host-a").State = over, ft.StateDead
		}, []string{"web host-b -"}, ft.ProtectionUnprotected},
		{"promoted, and no host has reported since", func(s *scene) {
			primary(s)
			s.colo("host-b", ft.RoleSecondary, 3)
			s.in.Now = s.in.Now.Add(time.Second)
			s.in.Records = []ft.FailoverRecord{over[0]}
			s.in.Records[0].Failover = &ft.Failover{Pair: "web", From: "host-a", To: "host-b", Generation: 3, Phase: ft.FailoverDone, Ended: s.in.Now}
		}, []string{"web - -"}, ft.ProtectionUnknown},
		{"promoted, and protected by the next", func(s *scene) {
			s.colo("host-b", ft.RolePrimary, 4, withPeer("host-c"))
			s.colo("host-c", ft.RoleSecondary, 4)
			s.in.Records = over
		}, []string{"web host-b host-c"}, ft.ProtectionProtected},
		{"ended, and an old primary is left", func(s *scene) {
			s.colo("host-b", ft.RoleSecondary, 3, outdatedInstance, func(g *ft.Guest) { g.State, g.Health = ft.GuestShutOff, nil })
		}, nil, ft.ProtectionUnknown},
		{"not ended: the ledger has a record of it", func(s *scene) {
			s.colo("host-b", ft.RoleSecondary, 3, outdatedInstance, func(g *ft.Guest) { g.State, g.Health = ft.GuestShutOff, nil })
			s.in.Records = []ft.FailoverRecord{{Pair: "web", UUID: uuidOf("web"), Host: "host-a", OutdatedUpTo: 2, Revision: 4}}
		}, []string{"web - -"}, ft.ProtectionUnknown},
		{"promoted, the old primary's host is dead", func(s *scene) {
			primary(s)
			s.colo("host-b", ft.RolePrimary, 3, is(ft.ProtectionUnprotected, "none"))
			s.member("host-a").State = ft.StateDead
		}, []string{"web host-b -"}, ft.ProtectionUnprotected},
		{"two primaries, and the ledger knows of no failover", func(s *scene) {
			primary(s)
			s.colo("host-b", ft.RolePrimary, 3)
		}, []string{"seen-twice web: web is in conflict, because web is running on both host-a and host-b; ftagent takes no action on it until an operator resolves this", "web host-a - frozen"}, ft.ProtectionUnprotected},
		{"the primary is paused", func(s *scene) { pausedGuest(primary(s)) }, []string{"web host-a -"}, ft.ProtectionUnprotected},
		{"halves that are two guests", func(s *scene) {
			primary(s)
			asInstance(s.guest("host-b", "other", nil), ft.RoleSecondary, 3)
		}, []string{"roles web: web is in conflict, because web on host-a and other on host-b are two guests", "web host-a host-b frozen"}, ft.ProtectionProtected},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newScene()
			tt.set(s)
			v := view.Build(s.in)
			got := told(v)
			for i := range min(len(got), len(tt.want)) {
				if len(got[i]) > len(tt.want[i]) {
					got[i] = got[i][:len(tt.want[i])]
				}
			}
			if diff := cmp.Diff(got, tt.want); diff != "" {
				t.Errorf("view (-got +want):\n%s", diff)
			}
			if err := v.Snapshot.Validate(); err != nil {
				t.Errorf("snapshot: %v", err)
			}
			hasPair := slices.ContainsFunc(tt.want, func(line string) bool { return strings.HasPrefix(line, "web ") })
			if c := v.ProtectedPair("web"); (c != nil) != hasPair || c != nil && c.Protection.State != tt.state {
				t.Errorf("protection %+v, want %v", c, tt.state)
			}
		})
	}
}

// moving opens an intent that moves web's secondary from host-b to host-c.
func (s *scene) moving() {
	s.in.Run = &ft.Run{
		Plan:  ft.Plan{ID: "p-1", Moves: []ft.Move{{ID: 1, Pair: "web", Domain: "web", From: "host-b", To: "host-c", Kind: ft.KindMove}}},
		Moves: []ft.MoveRun{{Move: 1, Phase: ft.MoveIntent, Attempt: 1}},
	}
}

func (w *world) putInstance(h ft.HostID, role ft.Role, generation int, set ...func(*ft.Guest)) {
	w.namedInstance("web", h, role, generation, set...)
}

func (w *world) namedInstance(name string, h ft.HostID, role ft.Role, generation int, set ...func(*ft.Guest)) {
	g := ft.Guest{UUID: uuidOf(name), Name: name, State: ft.GuestRunning, Demand: size}
	asInstance(&g, role, generation)
	g.Pair.Name = name
	for _, f := range set {
		f(&g)
	}
	w.hosts[h].drop(uuidOf(name))
	w.hosts[h].guests = append(w.hosts[h].guests, g)
}

func (h *worldHost) drop(uuid string) {
	var rest []ft.Guest
	for _, g := range h.guests {
		if g.UUID != uuid {
			rest = append(rest, g)
		}
	}
	h.guests = rest
}

func secondaryMove(id int, name string, from, to ft.HostID, kind ft.MoveKind) ft.Move {
	return ft.Move{ID: id, Pair: name, Domain: name, From: from, To: to, Kind: kind}
}

// A COLO secondary needs twice its guest's memory.
func TestCapacityOfACOLOSecondary(t *testing.T) {
	s := newScene()
	s.colo("host-a", ft.RolePrimary, 1, withPeer("host-b"))
	s.colo("host-b", ft.RoleSecondary, 1)
	p := view.Build(s.in).Snapshot.Pairs[0]
	got := [3]int64{p.Demand.MemoryMiB, p.CacheMiB, p.GuestMiB()}
	if want := [3]int64{2 * size.MemoryMiB, size.MemoryMiB, size.MemoryMiB}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

const webOrder = "p-1#3.1/1.1"

// The order for a COLO move goes to the primary's host, which reports on it. The move is done when the
// new secondary is seen to protect the pair.
func TestCOLOMoveFromIntentToEnd(t *testing.T) {
	w := newWorld(t)
	w.putInstance("host-a", ft.RolePrimary, 1, withPeer("host-b"))
	w.putInstance("host-b", ft.RoleSecondary, 1)
	w.apply(secondaryMove(1, "web", "host-b", "host-c", ft.KindMove))
	w.want("intent 1")
	w.want("order " + webOrder)
	if c := w.orders[0].ExecutingHost(); c != "host-a" {
		t.Fatalf("the order goes to %s, want the primary's host", c)
	}
	w.report("host-a", ft.OrderStatus{ID: webOrder, Phase: ft.OrderMigrating})
	w.putInstance("host-c", ft.RoleSecondary, 2)
	w.want() // both secondaries exist: this is normal
	w.report("host-a", ft.OrderStatus{ID: webOrder, Phase: ft.OrderDone, Unprotected: 600 * time.Millisecond})
	w.want() // the host reports success, but the view does not show it yet
	w.putInstance("host-a", ft.RolePrimary, 2, withPeer("host-c"))
	w.hosts["host-b"].drop(uuidOf("web"))
	w.want("result 1 done ", "end done")
	if got := w.ledger.Run.Moves[0].UnprotectedMS; got != 600 {
		t.Errorf("unprotected for %d ms in the ledger, want 600", got)
	}
}

func TestCOLOMoveSettles(t *testing.T) {
	tests := []struct {
		name   string
		become func(*world)
		want   []string // by the first step; later is by one long afterwards
		later  []string
	}{
		{"it failed, and the carrier's report is enough", func(w *world) {
			w.report("host-a", ft.OrderStatus{ID: webOrder, Phase: ft.OrderFailed, Code: ft.RefusedDisk})
			w.putInstance("host-c", ft.RoleSecondary, 2)
		}, []string{"result 1 failed disk", "end partly"}, nil},
		{"the carrier is at work", func(w *world) {
			w.report("host-a", ft.OrderStatus{ID: webOrder, Phase: ft.OrderMigrating})
		}, nil, nil},
		{"the carrier is dead", func(w *world) { w.hosts["host-a"].state = ft.StateDead; w.hosts["host-a"].silent = true }, nil, []string{"result 1 failed host-down", "end partly"}},
		{"the carrier died at work", func(w *world) {
			w.report("host-a", ft.OrderStatus{ID: webOrder, Phase: ft.OrderMigrating})
			w.hosts["host-a"].state, w.hosts["host-a"].silent = ft.StateDead, true
		}, nil, []string{"result 1 failed host-down", "end partly"}},
		{"the carrier is only silent", func(w *world) { w.hosts["host-a"].state = ft.StateSuspect; w.hosts["host-a"].silent = true }, nil, nil},
		{"its guest is gone", func(w *world) { w.hosts["host-a"].drop(uuidOf("web")) }, nil, []string{"result 1 failed not-here", "end partly"}},
		{"it is done, and its secondary died at once", func(w *world) {
			w.report("host-a", ft.OrderStatus{ID: webOrder, Phase: ft.OrderDone})
			w.putInstance("host-a", ft.RolePrimary, 2, withPeer("host-c"), is(ft.ProtectionUnprotected, "none"))
			w.hosts["host-b"].drop(uuidOf("web"))
		}, nil, []string{"result 1 done ", "end done"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.with.Attempts = 1
			w.putInstance("host-a", ft.RolePrimary, 1, withPeer("host-b"))
			w.putInstance("host-b", ft.RoleSecondary, 1)
			w.apply(secondaryMove(1, "web", "host-b", "host-c", ft.KindMove))
			w.want("intent 1")
			w.want("order " + webOrder)
			w.after(5 * time.Second)
			tt.become(w)
			w.want(tt.want...)
			w.after(leader.LostTimeout)
			w.want(tt.later...)
		})
	}
}

// The order may still be on its way to the host, which would begin it after the ledger has closed it.
func TestAnOrderThatWasSentOutlastsTheLossOfTheMetadata(t *testing.T) {
	w := newWorld(t)
	w.putInstance("host-a", ft.RolePrimary, 1, withPeer("host-b"))
	w.putInstance("host-b", ft.RoleSecondary, 1)
	move := secondaryMove(1, "web", "host-b", "host-c", ft.KindMove)
	move.Auto = true
	w.apply(move)
	w.want("intent 1")
	w.want("order " + webOrder)
	w.after(time.Second)
	w.hosts["host-b"].drop(uuidOf("web"))
	w.putInstance("host-a", ft.RolePrimary, 1, func(g *ft.Guest) { g.Pair, g.Health = nil, nil })
	w.want()
	w.after(leader.LostTimeout)
	w.want("result 1 failed not-here", "end partly")
}

// A new leader takes over an open intent before it sends the order again. An abort also goes to the
// carrier.
func TestCOLOMoveUnderANewLeaderAndAborted(t *testing.T) {
	w := newWorld(t)
	w.putInstance("host-a", ft.RolePrimary, 1, withPeer("host-b"))
	w.putInstance("host-b", ft.RoleSecondary, 1)
	w.apply(secondaryMove(1, "web", "host-b", "host-c", ft.KindMove))
	w.want("intent 1")
	w.term, w.state = 4, leader.State{}
	w.want("intent 1")
	w.want("order " + webOrder)
	w.report("host-a", ft.OrderStatus{ID: webOrder, Phase: ft.OrderMigrating})
	w.commit(ledger.Entry{Kind: ledger.EntryCancel, RunName: w.ledger.Run.Name(), Abort: true})
	w.want("abort " + webOrder + " at host-a")
}

// max_unprotected_pairs limits the COLO moves that run at the same time. Strict pairs and new pairs do
// not count.
func TestFewPairsAreUnprotectedAtOnce(t *testing.T) {
	w := newWorld(t)
	names := []string{"c1", "c2", "c3"}
	var moves []ft.Move
	for i, n := range names {
		w.namedInstance(n, "host-a", ft.RolePrimary, 1, withPeer("host-b"), func(g *ft.Guest) { g.Pair.Replication.Strict = n == "c3" })
		w.namedInstance(n, "host-b", ft.RoleSecondary, 1)
		moves = append(moves, secondaryMove(i+1, n, "host-b", "host-c", ft.KindMove))
	}
	moves[2].From, moves[2].To = "host-b", "host-e"
	w.apply(moves...)
	w.want("intent 1", "intent 3")
	w.ledger.Run.Moves[0].Phase = ft.MoveDone
	w.want("order p-1#3.1/3.1", "intent 2")
}

// Giving a pair a secondary and ending a pair are both orders to the primary's host, without a source
// or without a destination.
func TestProtectAndUnprotect(t *testing.T) {
	w := newWorld(t)
	w.putInstance("host-a", ft.RolePrimary, 0, is(ft.ProtectionUnprotected, "none"))
	m := secondaryMove(1, "web", "", "host-c", ft.KindProtect)
	m.Restart = true
	w.apply(m)
	w.want("intent 1")
	w.want("order " + webOrder)
	if o := w.orders[0]; o.ExecutingHost() != "host-a" || o.Move.From != "" || !o.Restart {
		t.Errorf("order %+v: want one for host-a, without a source, with leave to restart", o)
	}
	w.report("host-a", ft.OrderStatus{ID: webOrder, Phase: ft.OrderDone})
	w.putInstance("host-a", ft.RolePrimary, 1, withPeer("host-c"))
	w.putInstance("host-c", ft.RoleSecondary, 1)
	w.want("result 1 done ", "end done")

	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{Pair: "web", UUID: uuidOf("web"), Host: "host-a", Generation: 1}})
	w.apply(secondaryMove(1, "web", "host-c", "", ft.KindUnprotect))
	w.want("alone", "intent 1")
	w.want("order p-1#3.2/1.1")
	w.report("host-a", ft.OrderStatus{ID: "p-1#3.2/1.1", Phase: ft.OrderDone})
	w.want()
	w.hosts["host-c"].drop(uuidOf("web"))
	w.hosts["host-a"].drop(uuidOf("web"))
	w.want("result 1 done ", "end done")
	if len(w.ledger.FailoverRecords) > 0 {
		t.Errorf("the ledger still has a record of a pair that is none: %+v", w.ledger.FailoverRecords)
	}
}

// A move is not started if its pair has changed since the plan was made.
func TestCOLOMovesThatMustNotStart(t *testing.T) {
	tests := []struct {
		name   string
		move   ft.Move
		become func(*world)
		want   string
	}{
		{"failed over since", secondaryMove(1, "web", "host-b", "host-c", ft.KindMove), func(w *world) {
			w.hosts["host-a"].drop(uuidOf("web"))
			w.putInstance("host-b", ft.RolePrimary, 1)
			w.putInstance("host-d", ft.RoleSecondary, 2)
		}, "result 1 skipped primary"},
		{"protected already", secondaryMove(1, "web", "", "host-c", ft.KindProtect), func(*world) {}, "result 1 skipped not-here"},
		{"to the primary's fault domain", secondaryMove(1, "web", "", "host-b", ft.KindProtect), func(w *world) {
			w.putInstance("host-a", ft.RolePrimary, 1, is(ft.ProtectionUnprotected, "none"))
			w.hosts["host-d"].drop(uuidOf("web"))
		}, "result 1 skipped fault-domain"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			w.putInstance("host-a", ft.RolePrimary, 1, withPeer("host-d"))
			w.putInstance("host-d", ft.RoleSecondary, 1)
			if tt.move.From != "" {
				tt.move.From = "host-d"
			}
			w.apply(tt.move)
			tt.become(w)
			w.want(tt.want, "end partly")
		})
	}
}

// A primary that is shut off is reported as such, not as missing.
func TestAPairWhoseGuestIsShutOff(t *testing.T) {
	w := newWorld(t)
	w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), func(g *ft.Guest) { g.State, g.Health = ft.GuestShutOff, nil })
	w.putInstance("host-b", ft.RoleSecondary, 3, withPeer("host-e"))
	v := w.view()
	if c := v.ProtectedPair("web"); c == nil || c.Protection.Reason != "its guest is shut off on host-e" {
		t.Errorf("%+v: want to hear where it is shut off", c)
	}
}

// The guest of a pair that the released version made needs a restart after it.
func TestAPairOfTheReleasedVersion(t *testing.T) {
	for gib, want := range map[int64]bool{0: false, 3: true} {
		w := newWorld(t)
		w.putInstance("host-e", ft.RolePrimary, 3, withPeer("host-b"), func(g *ft.Guest) { g.Pair.Replication.DiskGiB = gib })
		v := w.view()
		if c := v.ProtectedPair("web"); c == nil || c.Protection.RestartAfter != want {
			t.Errorf("%+v, want a restart: %v", c, want)
		}
	}
}

// The replica of a mirrored guest reserves the guest's memory only once, because there is no checkpoint
// to store.
func TestWhatAReplicaTakes(t *testing.T) {
	s := newScene()
	mirror := func(g *ft.Guest) { g.Pair.Mechanism = ft.MechanismMirror }
	s.colo("host-a", ft.RolePrimary, 3, withPeer("host-b"), mirror)
	s.colo("host-b", ft.RoleSecondary, 3, mirror)
	v := view.Build(s.in)
	if p := v.Snapshot.Pairs[0]; p.Demand.MemoryMiB != size.MemoryMiB || p.CacheMiB != 0 {
		t.Errorf("it takes %d MiB, of which %d beside the guest: want %d, and none", p.Demand.MemoryMiB, p.CacheMiB, size.MemoryMiB)
	}
}
