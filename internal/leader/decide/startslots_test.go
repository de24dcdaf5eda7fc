package decide

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader"
)

// protects adds a guest that has a required replica and the given start order.
func (w *world) protects(name string, on, replica ft.HostID, order ft.StartOrder) {
	autostart := func(g *ft.Guest) { g.Pair.Replication.Autostart = true }
	w.namedInstance(name, on, ft.RolePrimary, 3, withPeer(replica), viaRelay, autostart)
	w.namedInstance(name, replica, ft.RoleSecondary, 3, withPeer(on), viaRelay)
	w.commit(ledger.Entry{Kind: ledger.EntryServe, Instance: &ft.LeaseHolder{Pair: name, UUID: uuidOf(name), Host: on, Generation: 3}})
	w.commit(ledger.Entry{Kind: ledger.EntryObserved, Starts: []ft.StartChange{{Pair: name, Start: order}}})
	w.step()
}

func orderedWorld(t *testing.T, orders ft.StartOrders) *world {
	w := newWorld(t)
	w.with.Failover.Mode, w.with.Start = leader.FailoverAuto, leader.StartSettings{Delay: 30 * time.Second, Timeout: 3 * time.Minute}
	w.commit(ledger.Entry{Kind: ledger.EntryLedger, Version: ft.LedgerNewest, Ledger: &w.ledger})
	for name, o := range orders {
		w.protects(name, "host-e", "host-b", o)
	}
	w.after(time.Hour)
	return w
}

// boots lets host-e boot with guests, and returns after how many seconds each may start. It runs a second later, unless it hangs.
func (w *world) boots(orders ft.StartOrders, hangs string, runs ...func(*ft.Guest)) map[string]int {
	at := map[string]int{}
	for name := range orders {
		w.namedInstance(name, "host-e", ft.RolePrimary, 3, withPeer("host-b"), viaRelay, noReason, func(g *ft.Guest) { g.StartDue = true })
	}
	for s := 0; len(at) < len(orders) && s < 300; s++ {
		w.step()
		w.after(time.Second)
		for name := range orders {
			if _, started := at[name]; started || !w.state.NotYet(name).IsZero() {
				continue
			}
			if at[name] = s; name != hangs {
				w.namedInstance(name, "host-e", ft.RolePrimary, 3, append([]func(*ft.Guest){withPeer("host-b"), viaRelay}, runs...)...)
			}
		}
	}
	return at
}

func TestTurnsAfterABoot(t *testing.T) {
	after := func(priority int, names ...string) ft.StartOrder {
		return ft.StartOrder{Priority: priority, After: names}
	}
	for _, tt := range []struct {
		name   string
		orders ft.StartOrders
		hangs  string
		agent  bool
		want   map[string]int
	}{
		{name: "no order", orders: ft.StartOrders{"a": {}, "b": {}, "c": {}, "d": {}, "e": {}}, want: map[string]int{"a": 0, "b": 0, "c": 0, "d": 0, "e": 0}},
		{name: "priorities", orders: ft.StartOrders{"a": after(-1), "b": {}, "c": after(5), "d": after(5)}, want: map[string]int{"c": 0, "d": 0, "b": 1, "a": 2}},
		{name: "a guest agent", agent: true, orders: ft.StartOrders{"web": after(9, "db"), "db": {}, "x": {}}, want: map[string]int{"db": 0, "x": 0, "web": 1}},
		{name: "a delay", orders: ft.StartOrders{"web": after(9, "db"), "db": {}}, want: map[string]int{"db": 0, "web": 31}},
		{name: "one that is gone", orders: ft.StartOrders{"web": after(0, "db")}, want: map[string]int{"web": 0}},
		{
			name: "one that does not start", hangs: "db", orders: ft.StartOrders{"db": after(9), "app": after(5), "web": after(0, "db"), "x": {}},
			want: map[string]int{"db": 0, "x": 5, "app": 10, "web": 180},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := orderedWorld(t, tt.orders).boots(tt.orders, tt.hangs, func(g *ft.Guest) { g.AgentConnected = tt.agent })
			if !maps.Equal(got, tt.want) {
				t.Errorf("got %v, want %v", got, tt.want)
			}
		})
	}
}

func TestAGuestWaitsForOneOnAnotherHost(t *testing.T) {
	orders := ft.StartOrders{"web": {After: []string{"db"}}}
	for name, tt := range map[string]struct {
		become func(*world)
		want   int
	}{
		"it runs": {func(*world) {}, 0},
		"its owner has stopped it": {func(w *world) {
			w.namedInstance("db", "host-c", ft.RolePrimary, 3, viaRelay, stoppedAs(ft.StopShutOff))
		}, 0},
		"its host stays away": {func(w *world) { w.hosts["host-c"].state = ft.StateDead }, 180},
	} {
		w := orderedWorld(t, orders)
		w.protects("db", "host-c", "host-a", ft.StartOrder{})
		w.after(time.Hour)
		if tt.become(w); w.boots(orders, "")["web"] != tt.want {
			t.Errorf("%s: want web to start after %d s: %+v", name, tt.want, w.state.StartSlots)
		}
	}
}

func (w *world) losesHostE(orders ft.StartOrders) {
	for name := range orders {
		w.namedInstance(name, "host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, noHeartbeats, func(g *ft.Guest) { g.Health.PeerSilent = true })
	}
	e := w.hosts["host-e"]
	w.step()
	e.silent, e.dark, e.state = true, true, ft.StateDead
}

// Guests without an order are failed over four at a time, too. The next one starts when one runs, has failed to, or hangs for too long.
func TestAFewFailoversAtATime(t *testing.T) {
	orders := ft.StartOrders{"a": {}, "b": {}, "c": {}, "d": {}, "e": {}, "f": {}, "g": {}}
	w := orderedWorld(t, orders)
	w.losesHostE(orders)
	asked := map[string]bool{}
	want := func(after time.Duration, want string) {
		t.Helper()
		for range after / time.Second {
			w.after(time.Second)
			for _, said := range w.step() {
				if rest, ok := strings.CutPrefix(said, "promote "); ok {
					asked[strings.Fields(rest)[0]] = true
				}
			}
		}
		if got := strings.Join(slices.Sorted(maps.Keys(asked)), ""); got != want {
			t.Fatalf("asked to promote %q, want %q", got, want)
		}
	}
	want(unorderedWaitMax+time.Second, "abcd")
	wantText(t, "Waits", w.state.Attempts["e"].WaitReason.String(), "e starts after 4 other guests on host-b")
	if why := w.state.NotYet("unseen"); !why.IsZero() {
		t.Errorf("a guest that starts with its host waits: %s", why)
	}
	w.namedInstance("a", "host-b", ft.RolePrimary, 3, viaRelay)
	want(2*time.Second, "abcde")
	w.state.Replies = w.state.Replies.Failed(w.requestOf("b"), errors.New("no network"))
	want(time.Second, "abcdef")
	want(turnTimeout, "abcdefg")
}

func TestTurnsInAFailover(t *testing.T) {
	orders := ft.StartOrders{"web": {After: []string{"db"}}, "db": {Priority: 1}, "x": {}}
	w := orderedWorld(t, orders)
	w.losesHostE(orders)
	var promoted []string
	for range 45 {
		w.after(time.Second)
		var now []string
		for _, said := range w.step() {
			if rest, ok := strings.CutPrefix(said, "promote "); ok {
				now = append(now, strings.Fields(rest)[0])
				w.namedInstance(now[len(now)-1], "host-b", ft.RolePrimary, 3, viaRelay)
			}
		}
		if len(now) > 0 {
			promoted = append(promoted, strings.Join(now, "+"))
		}
		if len(promoted) == 2 {
			wantText(t, "Waits", w.state.Attempts["web"].WaitReason.String(), "web starts after db, which is not up yet")
		}
	}
	if want := []string{"db", "x", "web"}; !slices.Equal(promoted, want) {
		t.Errorf("promoted %q, want %q", promoted, want)
	}
}

// A new replica would take the processors from the guests that are still down. One that hangs delays the replicas only for its turn.
func TestGuestsStartBeforeOthersGetReplicas(t *testing.T) {
	orders := ft.StartOrders{"a": {}, "b": {}}
	w := orderedWorld(t, orders)
	w.losesHostE(orders)
	waitsAfter := func(d time.Duration) bool {
		for range d / time.Second {
			w.after(time.Second)
			w.step()
		}
		return strings.Contains(w.state.Repairs["a"].WaitReason.String(), "guests that are down are started first")
	}
	waitsAfter(unorderedWaitMax + time.Second)
	w.namedInstance("a", "host-b", ft.RolePrimary, 3, viaRelay)
	if !waitsAfter(3 * time.Second) {
		t.Errorf("while b starts: got %+v", w.state.Repairs["a"])
	}
	if waitsAfter(turnTimeout) {
		t.Error("a still waits for b, which hangs")
	}
}
