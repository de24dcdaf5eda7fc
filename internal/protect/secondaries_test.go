package protect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

// one is a guest with a disk and a network interface.
var one = shapes["a disk and a network interface"]

func buildRequest(d qemusim.Definition, generation int) wire.CreateSecondary {
	m := d.Mark()
	m.Generation, m.State, m.Peer = generation, ft.ProtectionSeeding, ft.Peer{Host: "p"}
	b := wire.CreateSecondary{
		Mark:       ft.PairMark{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO, Replication: &m},
		Definition: d.Doc(),
	}
	if d.Arguments {
		b.ImageBytes = 1 << 20
		return b
	}
	for range d.Disks {
		b.Sizes = append(b.Sizes, 1<<20)
	}
	b.Home = &wire.OriginalDomain{Definition: d.Doc(), Autostart: true}
	return b
}

func request(generation int) wire.SecondaryRef {
	return wire.SecondaryRef{Term: 3, By: "p", Pair: "web", UUID: guestUUID, Generation: generation}
}

func TestBuildIsTheSameAgain(t *testing.T) {
	inEachShape(t, func(t *testing.T, d qemusim.Definition) {
		w := newWorld(t, d)
		x := w.hosts["x"]
		first, err := x.halves.Build(t.Context(), buildRequest(d, 1))
		if err != nil {
			t.Fatal(err)
		}
		want := wire.Endpoint{Address: "10.0.0.2", Ports: ft.Ports{Migrate: 49300, Mirror: 49301, Compare: 49302, NBD: 49303}}
		if len(d.NICs) > 1 {
			want.Ports.More = []int{49304, 49305}
		}
		if diff := cmp.Diff(first, want, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("-got +want:\n%s", diff)
		}
		q, calls := x.qemu(), len(x.Calls)
		again, err := x.halves.Build(t.Context(), buildRequest(d, 1))
		if diff := cmp.Diff(again, want, cmpopts.EquateEmpty()); err != nil || diff != "" || x.qemu() != q || len(x.Calls) != calls {
			t.Errorf("asked again: %+v, %v, calls %v", again, err, x.Calls[calls:])
		}
		// One that was only defined is made again.
		x.End(guestUUID)
		if _, err := x.halves.Build(t.Context(), buildRequest(d, 1)); err != nil || x.qemu() == nil || len(x.Images) != 3*len(d.Disks) {
			t.Errorf("defined only: %v, images %v", err, x.Images)
		}
	})
}

// If an agent is stopped before any command to a secondary's QEMU, the next agent completes the secondary or makes a
// new one.
func TestBuildGoesOn(t *testing.T) {
	inEachShape(t, func(t *testing.T, d qemusim.Definition) {
		for n := 0; ; n++ {
			w := newWorld(t, d)
			x := w.hosts["x"]
			i := 0
			w.Started = func(q *qemusim.QEMU) {
				q.Before = func(command string) {
					if qemusim.Changes(command) {
						if i == n { // from now on nothing works any more
							q.Hangs = true
							x.Fail["destroy"] = errors.New("stopped here")
						}
						i++
					}
				}
			}
			_, err := x.halves.Build(t.Context(), buildRequest(d, 1))
			if i <= n {
				if err != nil || n < 4 {
					t.Errorf("stopped before none of %d commands: %v", i, err)
				}
				return
			}
			w.Started, x.Fail = nil, map[string]error{}
			x.qemu().Hangs, x.qemu().Before = false, nil
			if _, err := x.halves.Build(t.Context(), buildRequest(d, 1)); err != nil {
				t.Errorf("stopped before command %d, asked again: %v", n, err)
			}
			if _, err := w.carry(t.Context(), t, coloOrder("", "x"), false); err != nil {
				t.Errorf("stopped before command %d, then protected: %v", n, err)
			}
			w.wantProtectedOn(t, "x")
		}
	})
}

func TestBuildLeavesNothingWhenItFails(t *testing.T) {
	for _, call := range []string{"define", "start", "create " + webImage, "create " + webImage + ".hidden"} {
		w := newWorld(t, one)
		x := w.hosts["x"]
		x.Fail = map[string]error{call: errors.New("no")}
		if _, err := x.halves.Build(t.Context(), buildRequest(one, 1)); err == nil {
			t.Errorf("%s fails: no error", call)
		}
		if x.dom() != nil && call != "define" || len(x.Images) > 0 {
			t.Errorf("%s fails: left %+v, %v", call, x.dom(), x.Images)
		}
	}
}

// Room is needed where an order makes a secondary, not for one that runs, nor on the way back to the old host.
func TestBuildNeedsRoom(t *testing.T) {
	w := newWorld(t, one)
	x := w.hosts["x"]
	no := refuse(ft.RefusedRoom, "no room")
	var room error = no
	x.halves.o.Room = func(_ context.Context, o ft.Order) error {
		if o.ID != coloOrder("", "x").ID {
			t.Errorf("asked about %+v", o)
		}
		return room
	}
	if _, err := w.carry(t.Context(), t, coloOrder("", "x"), false); !errors.Is(err, no) || x.dom() != nil || len(x.Images) > 0 {
		t.Errorf("without room: %v, %+v, images %v: want nothing made", err, x.dom(), x.Images)
	}
	room = nil
	b := buildRequest(one, 2)
	b.Order = coloOrder("", "x")
	if _, err := x.halves.Build(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	room = no
	if _, err := x.halves.Build(t.Context(), b); err != nil {
		t.Errorf("asked again: %v", err)
	}
	x.End(guestUUID)
	if _, err := x.halves.Build(t.Context(), b); !errors.Is(err, no) {
		t.Errorf("it has ended, and others have its room: %v", err)
	}
	b.Order = coloOrder("x", "y")
	if _, err := x.halves.Build(t.Context(), b); err != nil {
		t.Errorf("on the way back: %v", err)
	}
}

// The isolated bridge exists before a secondary is defined, and until the last one has ended or was promoted.
func TestBridgeIsThereWhileItIsNeeded(t *testing.T) {
	w := newWorld(t, one)
	x := w.hosts["x"]
	there := false
	x.halves.o.Isolate = func(needed bool) error {
		if !needed && x.dom() != nil && x.mark().Role == ft.RoleSecondary {
			t.Error("the bridge is removed under a secondary")
		}
		there = needed
		return nil
	}
	w.Started = func(*qemusim.QEMU) {
		if !there {
			t.Error("a secondary starts without its bridge")
		}
	}
	if _, err := w.carry(t.Context(), t, coloOrder("", "x"), false); err != nil || !there {
		t.Fatalf("protected: %v, the bridge exists: %v", err, there)
	}
	if _, err := w.carry(t.Context(), t, coloOrder("x", ""), false); err != nil || there {
		t.Fatalf("ended: %v, the bridge exists: %v", err, there)
	}
	if _, err := w.carry(t.Context(), t, coloOrder("", "x"), false); err != nil || !there {
		t.Fatalf("protected again: %v, the bridge exists: %v", err, there)
	}
	w.hosts["p"].End(guestUUID)
	if err := x.halves.Promote(t.Context(), request(x.mark().Replication.Generation)); err != nil || there {
		t.Errorf("promoted: %v, the bridge exists: %v", err, there)
	}

	y := w.hosts["y"]
	y.halves.o.Isolate = func(bool) error { return errors.New("not permitted") }
	if _, err := y.halves.Build(t.Context(), buildRequest(one, 1)); err == nil || y.dom() != nil || len(y.Images) > 0 {
		t.Errorf("without a bridge: %v, %+v, %v: want nothing made", err, y.dom(), y.Images)
	}
}

// lateImages answers late whether an image exists.
type lateImages struct{ Hypervisor }

func (l lateImages) HasImage(ctx context.Context, image string) (bool, error) {
	there, err := l.Hypervisor.HasImage(ctx, image)
	time.Sleep(time.Second)
	return there, err
}

// Guests of two hosts may have disks of one name. If both get their copies on one host at the same time, one is refused,
// and the other's image stays.
func TestTwoImagesOfOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, one)
		x := w.hosts["x"]
		x.halves.o.Hypervisor = lateImages{x.halves.o.Hypervisor}
		other := one
		other.UUID = "other"
		results := make(chan error, 2)
		for _, d := range []qemusim.Definition{one, other} {
			go func() {
				_, err := x.halves.Build(t.Context(), buildRequest(d, 1))
				results <- err
			}()
		}
		first, second := <-results, <-results
		if first != nil || second == nil || !strings.Contains(second.Error(), "it is not touched") || !x.Images[webImage] {
			t.Errorf("got %v and %v, images %v: want one refused, and the other's images", first, second, x.Images)
		}
	})
}

// Only a secondary that is certainly obsolete is removed.
func TestWhatIsNotTouched(t *testing.T) {
	mark := func(role ft.Role, pair string, m *ft.Replication) *ft.PairMark {
		p := &ft.PairMark{Name: pair, Role: role, Mechanism: ft.MechanismCOLO, Replication: m}
		if m == nil {
			p.Mechanism = ft.MechanismReplicated
		}
		return p
	}
	for _, tt := range []struct {
		name    string
		mark    *ft.PairMark
		mode    string
		code    string // of Build for generation 3
		drop    string // of Drop up to generation 3
		promote string // of Promote of generation 3
	}{
		{"a guest in no pair", nil, "none", ft.RefusedClash, ft.RefusedClash, ft.RefusedClash},
		{"a replicated secondary", mark(ft.RoleSecondary, "web", nil), "none", ft.RefusedClash, ft.RefusedClash, ft.RefusedClash},
		{"a primary", mark(ft.RolePrimary, "web", &ft.Replication{Generation: 2}), "none", ft.RefusedNotSecondary, ft.RefusedNotSecondary, ft.RefusedNotSecondary},
		{"one that was promoted, and halted since", mark(ft.RolePrimary, "web", &ft.Replication{Generation: 3}), "none", ft.RefusedNotSecondary, ft.RefusedNotSecondary, ""},
		{"a secondary of another pair", mark(ft.RoleSecondary, "db", &ft.Replication{Generation: 2}), "secondary", ft.RefusedClash, ft.RefusedClash, ft.RefusedClash},
		{"a newer secondary", mark(ft.RoleSecondary, "web", &ft.Replication{Generation: 4}), "secondary", ft.RefusedClash, ft.RefusedClash, ft.RefusedFenced},
		{"one that may protect", mark(ft.RoleSecondary, "web", &ft.Replication{Generation: 2}), "secondary", ft.RefusedClash, "", ft.RefusedFenced},
		{"one that is fenced", mark(ft.RoleSecondary, "web", &ft.Replication{Generation: 3, Outdated: true}), "secondary", ft.RefusedFenced, "", ft.RefusedFenced},
		{"an older one that is fenced", mark(ft.RoleSecondary, "web", &ft.Replication{Generation: 2, Outdated: true}), "secondary", "", "", ft.RefusedFenced},
		{"an older one that waits", mark(ft.RoleSecondary, "web", &ft.Replication{Generation: 2}), "none", "", "", ft.RefusedFenced},
		{"one that waits for another primary", mark(ft.RoleSecondary, "web", &ft.Replication{Generation: 4, Peer: ft.Peer{Host: "z"}}), "none", "", ft.RefusedClash, ft.RefusedFenced},
		{"one that was never in COLO", mark(ft.RoleSecondary, "web", &ft.Replication{Generation: 3}), "none", "", "", ft.RefusedNotSecondary},
	} {
		place := func() (*host, *qemusim.QEMU) {
			x := newWorld(t, one).hosts["x"]
			d := one
			d.Pair, d.Waits, d.Back = tt.mark, tt.mode == "none", &wire.OriginalDomain{Definition: one.Doc()}
			q := x.Run(d).QEMU
			q.Mode = tt.mode
			return x, q
		}
		check := func(what, code string, x *host, q *qemusim.QEMU, err error) {
			t.Helper()
			if code == "" {
				if err != nil {
					t.Errorf("%s: %s: %v", tt.name, what, err)
				}
				return
			}
			wantCode(t, err, code)
			if x.dom() == nil || x.qemu() != q || !x.Images[webImage] || len(q.Said) > 0 || x.mark() != tt.mark {
				t.Errorf("%s: %s touched it: %+v, said %v", tt.name, what, x.dom(), q.Said)
			}
		}
		x, q := place()
		_, err := x.halves.Build(t.Context(), buildRequest(one, 3))
		check("build", tt.code, x, q, err)
		x, q = place()
		check("drop", tt.drop, x, q, x.halves.Drop(t.Context(), request(3)))
		x, q = place()
		check("fence", tt.drop, x, q, x.halves.Fence(t.Context(), request(3)))
		x, q = place()
		check("promote", tt.promote, x, q, x.halves.Promote(t.Context(), request(3)))
	}
}

// A host was away while its guest got another secondary, and continued from that one on a third host. Nobody has fenced the
// secondary here. The ledger has ruled it out, so the next one can replace it.
func TestASecondaryThatTheLedgerHasRuledOutIsReplaced(t *testing.T) {
	for _, tt := range []struct {
		ruledOut int
		err      error
		made     bool
	}{{2, nil, true}, {1, nil, false}, {2, errors.New("no leader"), false}} {
		x := newWorld(t, one).hosts["x"]
		d := one
		d.Pair = &ft.PairMark{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 2, Peer: ft.Peer{Host: "y"}}}
		d.Back = &wire.OriginalDomain{Definition: one.Doc()}
		x.Run(d).QEMU.Mode = "secondary"
		x.halves.o.Record = func(_ context.Context, s ft.LeaseHolder) (ft.ServeRecord, error) {
			if want := (ft.LeaseHolder{Pair: "web", UUID: guestUUID, Host: "x", Generation: 2}); s != want {
				t.Errorf("asked about %+v, want %+v", s, want)
			}
			return ft.ServeRecord{Pair: "web", UUID: guestUUID, Host: "p", Generation: tt.ruledOut}, tt.err
		}
		_, err := x.halves.Build(t.Context(), buildRequest(one, 3))
		if !tt.made {
			wantCode(t, err, ft.RefusedClash)
		}
		if got := x.mark().Replication.Generation; (got == 3) != tt.made {
			t.Errorf("ruled out up to %d (%v): generation %d is there, %v", tt.ruledOut, tt.err, got, err)
		}
	}
}

func TestAnImageOfSomebodyElseStays(t *testing.T) {
	w := newWorld(t, one)
	x := w.hosts["x"]
	x.Images[webImage] = true
	_, err := x.halves.Build(t.Context(), buildRequest(one, 1))
	wantCode(t, err, ft.RefusedClash)
	if !x.Images[webImage] || x.dom() != nil {
		t.Errorf("images %v, domain %+v", x.Images, x.dom())
	}
}

// A promotion can be stopped before any step, and requested again. The guest then has its user's definition, and is the
// primary of the next pair.
func TestPromoteGoesOn(t *testing.T) {
	inEachShape(t, func(t *testing.T, d qemusim.Definition) {
		for n := range 8 {
			synctest.Test(t, func(t *testing.T) { promoteGoesOn(t, d, n) })
		}
	})
}

func promoteGoesOn(t *testing.T, d qemusim.Definition, n int) {
	w := newWorld(t, d)
	w.hosts["p"].dom().Autostart = true
	if _, err := w.carry(t.Context(), t, coloOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	x := w.hosts["x"]
	w.hosts["p"].End(guestUUID) // its host lost power
	q, i := x.qemu(), 0
	q.Before = func(command string) {
		if qemusim.Changes(command) {
			if i == n {
				q.Fail[command] = "stopped here"
			}
			i++
		}
	}
	_ = x.halves.Promote(t.Context(), request(1)) // either answer is fine
	q.Before, q.Fail = nil, map[string]string{}
	for range 2 {
		if err := x.halves.Promote(t.Context(), request(1)); err != nil {
			t.Fatalf("%d: %v", n, err)
		}
	}
	m, dom := x.mark(), x.dom()
	if q.Run != "running" || q.Mode != "none" || x.qemu() != q {
		t.Errorf("%d: %s, %s: want a guest that serves", n, q.Run, q.Mode)
	}
	for i, nic := range d.NICs {
		if dom.Live.NICs[i].Bridge != nic.Bridge || dom.Config.NICs[i].Bridge != nic.Bridge {
			t.Errorf("%d: network interface %d is on %s, and at its next start on %s: want %s", n, i, dom.Live.NICs[i].Bridge, dom.Config.NICs[i].Bridge, nic.Bridge)
		}
	}
	if dom.Config.Waits || dom.Config.Back != nil || dom.Autostart || !d.Arguments && !m.Replication.Autostart {
		t.Errorf("%d: at its next start it is %+v, autostart %v, %v: want what the user has defined, started by the agent", n, dom.Config, dom.Autostart, m.Replication.Autostart)
	}
	if m.Role != ft.RolePrimary || m.Replication.State != ft.ProtectionUnprotected || m.Replication.Peer.Host != "" {
		t.Errorf("%d: metadata %+v", n, m)
	}

	o := coloOrder("", "y")
	o.Pair.Primary.Host = "x"
	if _, err := w.carry(t.Context(), t, o, false); err != nil {
		t.Fatalf("%d: protected again: %v", n, err)
	}
	if s := w.hosts["y"].qemu(); q.With != s || !q.Replicated(s) {
		t.Errorf("%d: it is with %v, replicated %v", n, q.With, q.Replicated(s))
	}
	o = coloOrder("y", "")
	o.Pair.Primary.Host = "x"
	if _, err := w.carry(t.Context(), t, o, false); err != nil {
		t.Fatalf("%d: unprotected: %v", n, err)
	}
	if d.Arguments {
		return
	}
	for i, node := range q.Drives() {
		if !strings.HasPrefix(node, "libvirt-") {
			t.Errorf("%d: disk %d stands on %s in the end", n, i, node)
		}
	}
	for _, node := range q.Nodes() {
		if !strings.HasPrefix(node, "libvirt-") {
			t.Errorf("%d: node %s is left", n, node)
		}
	}
}

// If the secondary's QEMU has died there is nothing to continue with. The answer must be a definite no. Otherwise the
// failover would never end, and nobody could serve.
func TestPromoteOfOneThatIsDown(t *testing.T) {
	w := protected(t)
	w.hosts["x"].End(guestUUID)
	wantCode(t, w.hosts["x"].halves.Promote(t.Context(), request(1)), ft.RefusedNotHere)
}

// The guest has no network until it is the one that serves. When it serves, it is on its bridge.
func TestPromotionComesToItsBridgeFirst(t *testing.T) {
	w := protected(t)
	x := w.hosts["x"]
	x.qemu().Before = func(command string) {
		if on := x.dom().Live.NICs[0].Bridge; command == "x-colo-lost-heartbeat" && on != "br0" {
			t.Errorf("it serves on %s", on)
		}
	}
	if err := x.halves.Promote(t.Context(), request(1)); err != nil {
		t.Fatal(err)
	}
}

// Secondaries of several guests can be made at once.
func TestNoTwoSecondariesHaveOnePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, one)
		x := w.hosts["x"]
		x.Answers = func(context.Context) error { time.Sleep(time.Millisecond); return nil }
		var wg sync.WaitGroup
		places := make([]wire.Endpoint, 3)
		for i := range places {
			name := fmt.Sprintf("g%d", i)
			b := buildRequest(qemusim.Ordinary("u-"+name, name, 1, 1), 1)
			b.Mark.Name = name
			wg.Go(func() {
				var err error
				if places[i], err = x.halves.Build(t.Context(), b); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		seen := map[int]bool{}
		for _, p := range places {
			for _, port := range p.Ports.All() {
				if seen[port] {
					t.Errorf("%+v: port %d is given twice", places, port)
				}
				seen[port] = true
			}
		}
	})
}

func TestPorts(t *testing.T) {
	used := ft.Guest{Pair: &ft.PairMark{Role: ft.RoleSecondary, Replication: &ft.Replication{Ports: ft.Ports{Migrate: 49300, Mirror: 49301, Compare: 49302, NBD: 49304}}}}
	var ended usedPorts
	got, err := freePorts(ended.last(49300, 49309), 1, []ft.Guest{used, {}}, func(n int) bool { return n != 49305 })
	want := ft.Ports{Migrate: 49303, Mirror: 49306, Compare: 49307, NBD: 49308}
	if diff := cmp.Diff(got, want, cmpopts.EquateEmpty()); err != nil || diff != "" {
		t.Errorf("%v (-got +want):\n%s", err, diff)
	}
	_, err = freePorts(ended.last(49300, 49307), 1, []ft.Guest{used}, func(n int) bool { return n != 49305 })
	wantCode(t, err, ft.RefusedRoom)
}

// The primary of an ended copy may look for it again, and must not find another guest's.
func TestPortsOfEndedCopiesAreUsedLast(t *testing.T) {
	var ended usedPorts
	ended.end(ft.Ports{Migrate: 49302, Mirror: 49303, Compare: 49304, NBD: 49305})
	ended.end(ft.Ports{Migrate: 49300, Mirror: 49301, Compare: 49302, NBD: 49399})
	if got, want := ended.last(49300, 49307), []int{49306, 49307, 49303, 49304, 49305, 49300, 49301, 49302}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// Leftovers of an earlier pair of the guest do not block a new pair: their generations mean nothing for it.
func TestWhatAnEndedPairLeftIsRemoved(t *testing.T) {
	x := newWorld(t, one).hosts["x"]
	d := one
	d.Pair = &ft.PairMark{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 9, Outdated: true}}
	d.Back = &wire.OriginalDomain{Definition: one.Doc()}
	x.Run(d)
	x.End(guestUUID)
	if _, err := x.halves.Build(t.Context(), buildRequest(one, 1)); err != nil || x.qemu() == nil {
		t.Errorf("%v, %+v", err, x.dom())
	}
	x.End(guestUUID)
	x.mark().Replication.Generation = 9
	_, err := x.halves.Build(t.Context(), buildRequest(one, 1))
	wantCode(t, err, ft.RefusedClash) // nobody has fenced that one
}

// A host was cut off while a secondary was being made on it. The primary gave up, and counts generations from the last
// one that protected. The next secondary can be made all the same.
func TestWhatWasNeverFinishedIsInNobodysWay(t *testing.T) {
	x := newWorld(t, one).hosts["x"]
	if _, err := x.halves.Build(t.Context(), buildRequest(one, 3)); err != nil {
		t.Fatal(err)
	}
	if _, err := x.halves.Build(t.Context(), buildRequest(one, 2)); err != nil {
		t.Fatal(err)
	}
	if g := x.mark().Replication.Generation; g != 2 {
		t.Errorf("the secondary is of generation %d, want 2", g)
	}
	x.qemu().Mode = "secondary"
	_, err := x.halves.Build(t.Context(), buildRequest(one, 1))
	wantCode(t, err, ft.RefusedClash) // it may be all that its guest has
}
