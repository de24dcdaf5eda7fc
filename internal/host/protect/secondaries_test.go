package protect_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// one is a guest with a disk and a network interface.
var one = protecttest.Shapes["a disk and a network interface"]

func TestBuildIsTheSameAgain(t *testing.T) {
	protecttest.InEachShape(t, func(t *testing.T, d qemusim.Definition) {
		w := protecttest.NewWorld(t, d)
		x := w.Hosts["x"]
		first, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(d, 1))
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
		q, calls := x.QEMU(), len(x.Calls)
		again, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(d, 1))
		if diff := cmp.Diff(again, want, cmpopts.EquateEmpty()); err != nil || diff != "" || x.QEMU() != q || len(x.Calls) != calls {
			t.Errorf("asked again: %+v, %v, calls %v", again, err, x.Calls[calls:])
		}
		// One that was only defined is made again.
		x.End(protecttest.GuestUUID)
		if _, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(d, 1)); err != nil || x.QEMU() == nil || len(x.Images) != 3*len(d.Disks) {
			t.Errorf("defined only: %v, images %v", err, x.Images)
		}
	})
}

// If an agent is stopped before any command to a secondary's QEMU, the next agent completes the secondary or makes a
// new one.
func TestBuildGoesOn(t *testing.T) {
	protecttest.InEachShape(t, func(t *testing.T, d qemusim.Definition) {
		for n := 0; ; n++ {
			w := protecttest.NewWorld(t, d)
			x := w.Hosts["x"]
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
			_, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(d, 1))
			if i <= n {
				if err != nil || n < 4 {
					t.Errorf("stopped before none of %d commands: %v", i, err)
				}
				return
			}
			w.Started, x.Fail = nil, map[string]error{}
			x.QEMU().Hangs, x.QEMU().Before = false, nil
			if _, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(d, 1)); err != nil {
				t.Errorf("stopped before command %d, asked again: %v", n, err)
			}
			if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("", "x"), false); err != nil {
				t.Errorf("stopped before command %d, then protected: %v", n, err)
			}
			w.WantProtectedOn(t, "x")
		}
	})
}

func TestBuildLeavesNothingWhenItFails(t *testing.T) {
	for _, call := range []string{"define", "start", "create " + protecttest.WebImage, "create " + protecttest.WebImage + ".hidden"} {
		w := protecttest.NewWorld(t, one)
		x := w.Hosts["x"]
		x.Fail = map[string]error{call: errors.New("no")}
		if _, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(one, 1)); err == nil {
			t.Errorf("%s fails: no error", call)
		}
		if x.Dom() != nil && call != "define" || len(x.Images) > 0 {
			t.Errorf("%s fails: left %+v, %v", call, x.Dom(), x.Images)
		}
	}
}

// An order needs free capacity where it creates a secondary. It needs none for a secondary that already runs, or for the return
// to the old host.
func TestBuildNeedsCapacity(t *testing.T) {
	w := protecttest.NewWorld(t, one)
	x := w.Hosts["x"]
	no := protect.Refuse(ft.RefusedCapacity, "no room")
	var space error = no
	x.Secondaries.Space = func(_ context.Context, o ft.Order) error {
		if o.ID != protecttest.COLOOrder("", "x").ID {
			t.Errorf("asked about %+v", o)
		}
		return space
	}
	if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("", "x"), false); !errors.Is(err, no) || x.Dom() != nil || len(x.Images) > 0 {
		t.Errorf("without room: %v, %+v, images %v: want nothing made", err, x.Dom(), x.Images)
	}
	space = nil
	b := protecttest.BuildRequest(one, 2)
	b.Order = protecttest.COLOOrder("", "x")
	if _, err := x.Secondaries.Build(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	space = no
	if _, err := x.Secondaries.Build(t.Context(), b); err != nil {
		t.Errorf("asked again: %v", err)
	}
	x.End(protecttest.GuestUUID)
	if _, err := x.Secondaries.Build(t.Context(), b); !errors.Is(err, no) {
		t.Errorf("it has ended, and others have its room: %v", err)
	}
	b.Order = protecttest.COLOOrder("x", "y")
	if _, err := x.Secondaries.Build(t.Context(), b); err != nil {
		t.Errorf("on the way back: %v", err)
	}
}

// The isolated bridge exists before a secondary is defined, and until the last one has ended or was promoted.
func TestBridgeIsThereWhileItIsNeeded(t *testing.T) {
	w := protecttest.NewWorld(t, one)
	x := w.Hosts["x"]
	there := false
	x.COLO.Isolate = func(needed bool) error {
		if !needed && x.Dom() != nil && x.Metadata().Role == ft.RoleSecondary {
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
	if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("", "x"), false); err != nil || !there {
		t.Fatalf("protected: %v, the bridge exists: %v", err, there)
	}
	if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("x", ""), false); err != nil || there {
		t.Fatalf("ended: %v, the bridge exists: %v", err, there)
	}
	if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("", "x"), false); err != nil || !there {
		t.Fatalf("protected again: %v, the bridge exists: %v", err, there)
	}
	w.Hosts["p"].End(protecttest.GuestUUID)
	if err := x.Secondaries.Promote(t.Context(), protecttest.Request(x.Metadata().Replication.Generation), protecttest.Lease()); err != nil || there {
		t.Errorf("promoted: %v, the bridge exists: %v", err, there)
	}

	y := w.Hosts["y"]
	y.COLO.Isolate = func(bool) error { return errors.New("not permitted") }
	if _, err := y.Secondaries.Build(t.Context(), protecttest.BuildRequest(one, 1)); err == nil || y.Dom() != nil || len(y.Images) > 0 {
		t.Errorf("without a bridge: %v, %+v, %v: want nothing made", err, y.Dom(), y.Images)
	}
}

// lateImages answers late whether an image exists.
type lateImages struct{ protect.Hypervisor }

func (l lateImages) HasImage(ctx context.Context, image string) (bool, error) {
	there, err := l.Hypervisor.HasImage(ctx, image)
	time.Sleep(time.Second)
	return there, err
}

// Guests of two hosts may have disks of one name. If both get their replicas on one host at the same time, each gets its own image.
func TestTwoImagesOfOneName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, one)
		x := w.Hosts["x"]
		x.Secondaries.Hypervisor = lateImages{x.Secondaries.Hypervisor}
		other := one
		other.UUID, other.Name = "other", "other"
		results := make(chan error, 2)
		for _, d := range []qemusim.Definition{one, other} {
			go func() {
				_, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(d, 1))
				results <- err
			}()
		}
		first, second := <-results, <-results
		variants := 0
		for image := range x.Images {
			if strings.HasSuffix(image, ".qcow2") && image != protecttest.WebImage {
				variants++
			}
		}
		if first != nil || second != nil || !x.Images[protecttest.WebImage] || variants != 1 {
			t.Errorf("got %v and %v, images %v: want an image for each", first, second, x.Images)
		}
	})
}

// Only a secondary that is certainly outdated is removed.
func TestWhatIsNotTouched(t *testing.T) {
	meta := func(role ft.Role, pair string, m *ft.Replication) *ft.PairMetadata {
		p := &ft.PairMetadata{Name: pair, Role: role, Mechanism: ft.MechanismCOLO, Replication: m}
		if m == nil {
			p.Mechanism = ft.MechanismReplicated
		}
		return p
	}
	for _, tt := range []struct {
		name    string
		mark    *ft.PairMetadata
		mode    string
		code    string // of Build for generation 3
		drop    string // of Drop up to generation 3
		promote string // of Promote of generation 3
	}{
		{"a guest in no pair", nil, "none", ft.RefusedClash, ft.RefusedClash, ft.RefusedClash},
		{"a replicated secondary", meta(ft.RoleSecondary, "web", nil), "none", ft.RefusedClash, ft.RefusedClash, ft.RefusedClash},
		{"a primary", meta(ft.RolePrimary, "web", &ft.Replication{Generation: 2}), "none", ft.RefusedNotSecondary, ft.RefusedNotSecondary, ft.RefusedNotSecondary},
		{"one that was promoted, and paused since", meta(ft.RolePrimary, "web", &ft.Replication{Generation: 3}), "none", ft.RefusedNotSecondary, ft.RefusedNotSecondary, ""},
		{"a secondary of another pair", meta(ft.RoleSecondary, "db", &ft.Replication{Generation: 2}), "secondary", ft.RefusedClash, ft.RefusedClash, ft.RefusedClash},
		{"a newer secondary", meta(ft.RoleSecondary, "web", &ft.Replication{Generation: 4}), "secondary", ft.RefusedClash, ft.RefusedClash, ft.RefusedOutdated},
		{"one that may protect", meta(ft.RoleSecondary, "web", &ft.Replication{Generation: 2}), "secondary", ft.RefusedClash, "", ft.RefusedOutdated},
		{"the same generation of another primary", meta(ft.RoleSecondary, "web", &ft.Replication{Generation: 3, Peer: ft.Peer{Host: "z"}}), "secondary", ft.RefusedClash, "", ""},
		{"one that is outdated", meta(ft.RoleSecondary, "web", &ft.Replication{Generation: 3, Outdated: true}), "secondary", ft.RefusedOutdated, "", ft.RefusedOutdated},
		{"an older one that is outdated", meta(ft.RoleSecondary, "web", &ft.Replication{Generation: 2, Outdated: true}), "secondary", "", "", ft.RefusedOutdated},
		{"an older one that waits", meta(ft.RoleSecondary, "web", &ft.Replication{Generation: 2}), "none", "", "", ft.RefusedOutdated},
		{"one that waits for another primary", meta(ft.RoleSecondary, "web", &ft.Replication{Generation: 4, Peer: ft.Peer{Host: "z"}}), "none", "", ft.RefusedClash, ft.RefusedOutdated},
		{"one that was never in COLO", meta(ft.RoleSecondary, "web", &ft.Replication{Generation: 3}), "none", "", "", ft.RefusedNotSecondary},
	} {
		place := func() (*protecttest.Host, *qemusim.QEMU) {
			x := protecttest.NewWorld(t, one).Hosts["x"]
			d := one
			d.Pair, d.Waits, d.Back = tt.mark, tt.mode == "none", &wire.OriginalDomain{Definition: one.Doc()}
			q := x.Run(d).QEMU
			q.Mode = tt.mode
			return x, q
		}
		check := func(what, code string, x *protecttest.Host, q *qemusim.QEMU, err error) {
			t.Helper()
			if code == "" {
				if err != nil {
					t.Errorf("%s: %s: %v", tt.name, what, err)
				}
				return
			}
			protecttest.WantCode(t, err, code)
			if x.Dom() == nil || x.QEMU() != q || !x.Images[protecttest.WebImage] || len(q.Said) > 0 || x.Metadata() != tt.mark {
				t.Errorf("%s: %s touched it: %+v, said %v", tt.name, what, x.Dom(), q.Said)
			}
		}
		x, q := place()
		_, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(one, 3))
		check("build", tt.code, x, q, err)
		x, q = place()
		check("drop", tt.drop, x, q, x.Secondaries.Drop(t.Context(), protecttest.Request(3)))
		x, q = place()
		check("outdate", tt.drop, x, q, x.Secondaries.Outdate(t.Context(), protecttest.Request(3)))
		x, q = place()
		check("promote", tt.promote, x, q, x.Secondaries.Promote(t.Context(), protecttest.Request(3), protecttest.Lease()))
	}
}

// A host was away while its guest got another secondary, and continued from that one on a third host. Nobody has outdated the
// secondary here. The ledger has ruled it out, so the next one can replace it.
func TestASecondaryThatTheLedgerHasRuledOutIsReplaced(t *testing.T) {
	for _, tt := range []struct {
		ruledOut int
		err      error
		made     bool
	}{{2, nil, true}, {1, nil, false}, {2, errors.New("no leader"), false}} {
		x := protecttest.NewWorld(t, one).Hosts["x"]
		d := one
		d.Pair = &ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 2, Peer: ft.Peer{Host: "y"}}}
		d.Back = &wire.OriginalDomain{Definition: one.Doc()}
		x.Run(d).QEMU.Mode = "secondary"
		x.Secondaries.Record = func(_ context.Context, s ft.LeaseHolder) (ft.FailoverRecord, error) {
			if want := (ft.LeaseHolder{Pair: "web", UUID: protecttest.GuestUUID, Host: "x", Generation: 2}); !reflect.DeepEqual(s, want) {
				t.Errorf("asked about %+v, want %+v", s, want)
			}
			return ft.FailoverRecord{Pair: "web", UUID: protecttest.GuestUUID, Host: "p", OutdatedUpTo: tt.ruledOut}, tt.err
		}
		_, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(one, 3))
		if !tt.made {
			protecttest.WantCode(t, err, ft.RefusedClash)
		}
		if got := x.Metadata().Replication.Generation; (got == 3) != tt.made {
			t.Errorf("ruled out up to %d (%v): generation %d is there, %v", tt.ruledOut, tt.err, got, err)
		}
	}
}

func TestAnImageOfSomebodyElseStays(t *testing.T) {
	w := protecttest.NewWorld(t, one)
	x := w.Hosts["x"]
	x.Images[protecttest.WebImage] = true
	if _, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(one, 1)); err != nil {
		t.Fatal(err)
	}
	if !x.Images[protecttest.WebImage] || x.Dom().Config.Disks[0].Image != "/images/web-u-1.qcow2" {
		t.Errorf("images %v, domain %+v", x.Images, x.Dom())
	}
}

// A promotion can be stopped before any step, and requested again. The guest then has its user's definition, and is the
// primary of the next pair.
func TestPromoteGoesOn(t *testing.T) {
	protecttest.InEachShape(t, func(t *testing.T, d qemusim.Definition) {
		for n := range 8 {
			synctest.Test(t, func(t *testing.T) { promoteGoesOn(t, d, n) })
		}
	})
}

func promoteGoesOn(t *testing.T, d qemusim.Definition, n int) {
	w := protecttest.NewWorld(t, d)
	w.Hosts["p"].Dom().Autostart = true
	if _, err := w.Execute(t.Context(), t, protecttest.COLOOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	x := w.Hosts["x"]
	w.Hosts["p"].End(protecttest.GuestUUID) // its host lost power
	q, i := x.QEMU(), 0
	q.Before = func(command string) {
		if qemusim.Changes(command) {
			if i == n {
				q.Fail[command] = "stopped here"
			}
			i++
		}
	}
	_ = x.Secondaries.Promote(t.Context(), protecttest.Request(1), protecttest.Lease()) // either answer is fine
	q.Before, q.Fail = nil, map[string]string{}
	for range 2 {
		if err := x.Secondaries.Promote(t.Context(), protecttest.Request(1), protecttest.Lease()); err != nil {
			t.Fatalf("%d: %v", n, err)
		}
	}
	m, dom := x.Metadata(), x.Dom()
	if q.Run != "running" || q.Mode != "none" || x.QEMU() != q {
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

	o := protecttest.COLOOrder("", "y")
	o.Pair.Primary.Host = "x"
	if _, err := w.Execute(t.Context(), t, o, false); err != nil {
		t.Fatalf("%d: protected again: %v", n, err)
	}
	if s := w.Hosts["y"].QEMU(); q.With != s || !q.Replicated(s) {
		t.Errorf("%d: it is with %v, replicated %v", n, q.With, q.Replicated(s))
	}
	o = protecttest.COLOOrder("y", "")
	o.Pair.Primary.Host = "x"
	if _, err := w.Execute(t.Context(), t, o, false); err != nil {
		t.Fatalf("%d: unprotected: %v", n, err)
	}
	if d.Arguments {
		return
	}
	for i, node := range q.Drives() {
		if !strings.HasPrefix(node, "libvirt-") {
			t.Errorf("%d: disk %d is on %s in the end", n, i, node)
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
	w := protecttest.Protected(t)
	w.Hosts["x"].End(protecttest.GuestUUID)
	protecttest.WantCode(t, w.Hosts["x"].Secondaries.Promote(t.Context(), protecttest.Request(1), protecttest.Lease()), ft.RefusedNotHere)
}

// The guest has no network until it is the one that serves. When it serves, it is on its bridge.
func TestPromotionComesToItsBridgeFirst(t *testing.T) {
	w := protecttest.Protected(t)
	x := w.Hosts["x"]
	x.QEMU().Before = func(command string) {
		if on := x.Dom().Live.NICs[0].Bridge; command == "x-colo-lost-heartbeat" && on != "br0" {
			t.Errorf("it serves on %s", on)
		}
	}
	if err := x.Secondaries.Promote(t.Context(), protecttest.Request(1), protecttest.Lease()); err != nil {
		t.Fatal(err)
	}
}

// Secondaries of several guests can be made at once.
func TestNoTwoSecondariesHaveOnePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := protecttest.NewWorld(t, one)
		x := w.Hosts["x"]
		x.Answers = func(context.Context) error { time.Sleep(time.Millisecond); return nil }
		var wg sync.WaitGroup
		places := make([]wire.Endpoint, 3)
		for i := range places {
			name := fmt.Sprintf("g%d", i)
			b := protecttest.BuildRequest(qemusim.Ordinary("u-"+name, name, 1, 1), 1)
			b.Metadata.Name = name
			wg.Go(func() {
				var err error
				if places[i], err = x.Secondaries.Build(t.Context(), b); err != nil {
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

// Stale copies from an earlier pair of the guest do not block a new pair, because their generations mean nothing to the new
// pair.
func TestWhatAnEndedPairLeftIsRemoved(t *testing.T) {
	x := protecttest.NewWorld(t, one).Hosts["x"]
	d := one
	d.Pair = &ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO, Replication: &ft.Replication{Generation: 9, Outdated: true}}
	d.Back = &wire.OriginalDomain{Definition: one.Doc()}
	x.Run(d)
	x.End(protecttest.GuestUUID)
	if _, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(one, 1)); err != nil || x.QEMU() == nil {
		t.Errorf("%v, %+v", err, x.Dom())
	}
	x.End(protecttest.GuestUUID)
	x.Metadata().Replication.Generation = 9
	_, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(one, 1))
	protecttest.WantCode(t, err, ft.RefusedClash) // nobody has outdated that one
}

// A host was cut off while a secondary was being made on it. The primary gave up, and counts generations from the last
// one that protected. The next secondary can be made all the same.
func TestWhatWasNeverFinishedIsInNobodysWay(t *testing.T) {
	x := protecttest.NewWorld(t, one).Hosts["x"]
	if _, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(one, 3)); err != nil {
		t.Fatal(err)
	}
	if _, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(one, 2)); err != nil {
		t.Fatal(err)
	}
	if g := x.Metadata().Replication.Generation; g != 2 {
		t.Errorf("the secondary is of generation %d, want 2", g)
	}
	x.QEMU().Mode = "secondary"
	_, err := x.Secondaries.Build(t.Context(), protecttest.BuildRequest(one, 1))
	protecttest.WantCode(t, err, ft.RefusedClash) // it may be all that its guest has
}
