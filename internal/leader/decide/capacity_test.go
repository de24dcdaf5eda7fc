package decide

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"ftagent/internal/fdmatrix"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reserve"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/events"
	"ftagent/internal/leader/movecapacity"
	"ftagent/internal/leader/status"
	"ftagent/internal/monitor/summary"
)

var reserveModes = []ft.ReserveMode{ft.ReserveEachReplica, ft.ReserveOneFailure}

// fillUpTo starts an ordinary guest on a host, which leaves exactly mib MiB beside the running guests and the waiting replicas.
func (w *world) fillUpTo(host ft.HostID, mib int64) {
	h := w.hosts[host]
	h.drop(uuidOf("big-" + string(host)))
	taken := 16384 - mib
	for _, g := range h.guests {
		if g.IsReplica() {
			taken -= reserve.OverheadMiB
		} else {
			taken -= g.Demand.MemoryMiB
		}
	}
	name := "big-" + string(host)
	h.guests = append(h.guests, ft.Guest{UUID: uuidOf(name), Name: name, State: ft.GuestRunning, Demand: ft.Resources{CPU: 1, MemoryMiB: taken}})
	h.free.MemoryMiB = 0
}

// oneStart is what a guest of these tests needs in addition to its waiting replica.
const oneStart = 1024 - reserve.OverheadMiB

func (w *world) guestLines() map[string]overview.GuestStatus {
	w.state.Ledger = w.ledger
	v := w.view()
	s := fdmatrix.Status(v.Snapshot)
	summary.AddCapacity(&s, v.Snapshot)
	s.Failover = &overview.FailoverTerms{Mode: "auto", Voters: []ft.HostID{"host-a", "host-c", "host-d"}}
	status.Publish(&s, w.now, w.state, &v)
	all := map[string]overview.GuestStatus{}
	for _, g := range s.Guests {
		all[g.Name] = g
	}
	return all
}

// failsOver steps for a few seconds, and returns the guests whose failovers have begun.
func (w *world) failsOver() string {
	begun := map[string]bool{}
	for range 6 {
		w.after(time.Second)
		for _, said := range w.step() {
			if rest, ok := strings.CutPrefix(said, "failover "); ok {
				begun[strings.Fields(rest)[0]] = true
			}
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(begun)), " ")
}

var threePriorities = ft.StartOrders{"a": {Priority: -1}, "b": {}, "c": {Priority: 5}}

func TestAShortageDegradesTheLowestPriorityFirst(t *testing.T) {
	remedies := map[ft.ReserveMode]string{ft.ReserveEachReplica: "ftctl protect a --to host-a --move", ft.ReserveOneFailure: "ftctl rebalance"}
	for _, mode := range reserveModes {
		for mib, want := range map[int64]string{3 * oneStart: "", 3*oneStart - 1: "a", oneStart: "ab", 0: "abc"} {
			w := orderedWorld(t, threePriorities)
			w.policy.Reserve = mode
			w.fillUpTo("host-b", mib)
			lines, degraded := w.guestLines(), ""
			for _, name := range []string{"a", "b", "c"} {
				if lines[name].Protection != overview.ProtectionLevelProtected {
					degraded += name
				}
			}
			if degraded != want {
				t.Errorf("%v, with %d MiB left: %q are degraded, want %q", mode, mib, degraded, want)
			}
			if a := lines["a"]; want == "a" {
				wantText(t, "the reason", a.Reason, "host-b would be 1 MiB of memory short to start it after the loss of rack fd3")
				wantText(t, "the remedy", a.Help.Line, remedies[mode])
				wantText(t, "the impact", string(a.IfLost.Impact), "no-memory")
			}
		}
	}
}

func TestLockedMemoryCountsInFull(t *testing.T) {
	w := orderedWorld(t, ft.StartOrders{"a": {}})
	w.policy.Reserve = ft.ReserveOneFailure
	w.protects("locked", "host-c", "host-b", ft.StartOrder{})
	w.fillUpTo("host-b", oneStart)
	if got := w.guestLines()["a"]; got.Protection != overview.ProtectionLevelProtected {
		t.Errorf("beside the replica of a guest from another rack: %+v, want it protected", got)
	}
	w.namedInstance("locked", "host-b", ft.RoleSecondary, 3, withPeer("host-c"), viaRelay, func(g *ft.Guest) { g.Resident = true })
	if got := w.guestLines()["a"]; got.Protection != overview.ProtectionLevelDegraded {
		t.Errorf("beside a replica with locked memory: %+v, want it degraded", got)
	}
}

func TestFailoversStayWithinTheMemoryLimit(t *testing.T) {
	for _, mode := range reserveModes {
		w := orderedWorld(t, threePriorities)
		w.policy.Reserve = mode
		w.fillUpTo("host-b", 2*oneStart)
		w.losesHostE(threePriorities)
		if got := w.failsOver(); got != "b c" {
			t.Fatalf("%v: %q fail over, want b and c", mode, got)
		}
		a := w.guestLines()["a"]
		wantText(t, "the recovery", string(a.Recovery)+" "+a.Detail, "blocked host-b is 960 MiB of memory short to start it")
		w.hosts["host-b"].drop(uuidOf("big-host-b"))
		if got := w.failsOver(); got != "a" {
			t.Errorf("%v: %q fail over once the memory is free, want a", mode, got)
		}
	}
}

// The guests of one rack are not all found to be lost at the same moment.
func TestMemoryIsKeptForAHigherPriorityThatIsAboutToFailOver(t *testing.T) {
	low := ft.StartOrders{"low": {}}
	w := orderedWorld(t, low)
	w.protects("high", "host-f", "host-b", ft.StartOrder{Priority: 5})
	w.fillUpTo("host-b", oneStart)
	w.losesHostE(low)
	w.hosts["host-f"].silent, w.hosts["host-f"].dark = true, true
	w.namedInstance("high", "host-b", ft.RoleSecondary, 3, withPeer("host-f"), viaRelay, func(g *ft.Guest) { g.Health.DisconnectedFor = 2 * time.Second })
	if got := w.failsOver(); got != "" {
		t.Fatalf("%q fails over, want the memory kept for high", got)
	}
	w.namedInstance("high", "host-b", ft.RoleSecondary, 3, withPeer("host-f"), viaRelay, noHeartbeats, func(g *ft.Guest) { g.Health.PeerSilent = true })
	if got := w.failsOver(); got != "high" {
		t.Errorf("%q fails over, want high", got)
	}
}

func TestAGuestWhoseReplicaHasItsMemoryStartsOnAFullHost(t *testing.T) {
	orders := ft.StartOrders{"locked": {}, "plain": {}}
	w := orderedWorld(t, orders)
	w.fillUpTo("host-b", 0)
	w.losesHostE(orders)
	w.namedInstance("locked", "host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, noHeartbeats, func(g *ft.Guest) {
		g.Health.PeerSilent = true
		g.Resident = true
	})
	if got := w.failsOver(); got != "locked" {
		t.Errorf("%q fails over, want locked", got)
	}
}

func TestTheTargetIsAReplicaWithEnoughMemory(t *testing.T) {
	for full, want := range map[ft.HostID]ft.HostID{"host-d": "host-f", "host-f": "host-d"} {
		w := twoReplicas(t)
		w.fillUpTo(full, oneStart-1)
		if got := w.verdict().Failover.To; got != want {
			t.Errorf("%s is full: the target is %s, want %s", full, got, want)
		}
		v := w.view()
		for _, to := range []ft.HostID{full, want} {
			err := assess.CheckSwitchoverMemory(w.ledger.FailoverRecords, &v, ft.Failover{UUID: uuidOf("web"), To: to})
			if (err != nil) != (to == full) {
				t.Errorf("%s is full: a switchover to %s gives %v", full, to, err)
			}
		}
	}
}

func TestOnlyANewlyRequestedReplicaMustFitIntoTheReserve(t *testing.T) {
	w := orderedWorld(t, ft.StartOrders{"a": {}})
	w.policy.Reserve = ft.ReserveOneFailure
	w.fillUpTo("host-b", oneStart+reserve.OverheadMiB)
	v := w.view()
	for _, tt := range []struct {
		name  string
		from  ft.HostID
		first bool
		want  string
	}{
		{name: "a first replica from another rack", from: "host-c", first: true},
		{name: "a first replica from the same rack", from: "host-f", first: true, want: "memory 960 MiB short"},
		{name: "a replacement", from: "host-f"},
	} {
		p := &ft.Pair{Name: "new", Mechanism: ft.MechanismMirror, Demand: size, Primary: &ft.Instance{Host: tt.from}, FirstCopy: tt.first}
		if got := movecapacity.NewAccount(&v).Missing(p, "host-b"); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestAFailoverNeedsTheSizeWithWhichTheGuestBoots(t *testing.T) {
	orders := ft.StartOrders{"a": {}}
	grown := func(g *ft.Guest) { g.BootSize = ft.Compute{CPU: 1, MemoryMiB: 3072} }
	for _, mode := range reserveModes {
		w := orderedWorld(t, orders)
		w.policy.Reserve = mode
		w.namedInstance("a", "host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, grown)
		w.fillUpTo("host-b", oneStart)
		wantText(t, "the reason", w.guestLines()["a"].Reason, "host-b would be 2 GiB of memory short to start it after the loss of rack fd3")
		v := w.view()
		if err := assess.CheckSwitchoverMemory(w.ledger.FailoverRecords, &v, ft.Failover{UUID: uuidOf("a"), To: "host-b", Switch: true}); err != nil {
			t.Errorf("%v: a switchover, which keeps the guest's size, gives %v", mode, err)
		}
		w.losesHostE(orders)
		w.namedInstance("a", "host-b", ft.RoleSecondary, 3, withPeer("host-e"), viaRelay, noHeartbeats, grown, func(g *ft.Guest) { g.Health.PeerSilent = true })
		w.fillUpTo("host-b", oneStart+2047)
		if got := w.failsOver(); got != "" {
			t.Errorf("%v: %q fails over although 1 MiB is missing", mode, got)
		}
		w.fillUpTo("host-b", oneStart+2048)
		if got := w.failsOver(); got != "a" {
			t.Errorf("%v: %q fails over once the memory is free, want a", mode, got)
		}
	}
}

func TestGuestsThatWaitForMemoryKeepTheirReserveUnderANewLeader(t *testing.T) {
	for _, hasNeverReported := range []bool{false, true} {
		w := orderedWorld(t, threePriorities)
		w.policy.Reserve = ft.ReserveOneFailure
		w.fillUpTo("host-b", 0)
		w.losesHostE(threePriorities)
		w.hosts["host-e"].mute = hasNeverReported
		if got := reserve.Of(w.view().Snapshot).Host("host-b").Usage().Free.MemoryMiB; got != -3*oneStart {
			t.Errorf("host-e has never reported: %v; got %d MiB free, want %d", hasNeverReported, got, -3*oneStart)
		}
	}
}

func TestAShortageHasOneEventPerChange(t *testing.T) {
	w := orderedWorld(t, threePriorities)
	var log events.ShortageLog
	wantEvents := func(want ...string) {
		t.Helper()
		var got []string
		for check := range 3 {
			for _, e := range log.Events(new(w.view())) {
				got = append(got, e.Text)
			}
			if check == 0 && len(got) > 0 {
				t.Errorf("got %q after a single view", got)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	wantEvents()
	w.fillUpTo("host-b", oneStart)
	wantEvents("host-b would have too little capacity for a, b after a failure")
	w.losesHostE(threePriorities)
	wantEvents("host-b has too little free memory to fail over a, b")
	w.hosts["host-b"].drop(uuidOf("big-host-b"))
	w.fillUpTo("host-b", 3*oneStart)
	wantEvents("host-b has enough capacity for the guests of its replicas again")
}

func TestAShortageOfCPUsSaysThatTheGuestWouldStart(t *testing.T) {
	w := orderedWorld(t, ft.StartOrders{"a": {}})
	b := w.hosts["host-b"]
	w.fillUpTo("host-b", oneStart)
	b.guests[len(b.guests)-1].Demand.CPU += 16 - w.view().Snapshot.Hosts[1].Used.CPU
	wantText(t, "the reason", w.guestLines()["a"].Reason, "it would start, but host-b would be 1 vCPU short after the loss of rack fd3")
}
