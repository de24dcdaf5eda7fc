package protect

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rs/zerolog"

	"ftagent/internal/ft"
	"ftagent/internal/sim/qemusim"
	"ftagent/internal/wire"
)

const (
	guestUUID = "u-1"
	webImage  = "/images/web.qcow2"
)

// shapes are the guests that the tests make pairs of.
var shapes = map[string]qemusim.Definition{
	"a disk and a network interface": qemusim.Ordinary(guestUUID, "web", 1, 1),
	"several of both":                qemusim.Ordinary(guestUUID, "web", 3, 2),
	"the disk is named in arguments": qemusim.Ordinary(guestUUID, "web", 1, 1).InTheOldWay(),
}

// inEachShape runs a test on guests of each shape.
func inEachShape(t *testing.T, test func(*testing.T, qemusim.Definition)) {
	t.Helper()
	for name, d := range shapes {
		t.Run(name, func(t *testing.T) { test(t, d) })
	}
}

// world is a set of hosts with libvirt and QEMU in memory. Their Secondaries are called directly. There is one guest,
// web, which starts on host p.
type world struct {
	*qemusim.World
	hosts map[ft.HostID]*host
	mu    sync.Mutex // for cut, asked and lost
	cut   map[ft.HostID]bool
	first ft.HostID // this host's agent is of the released version
	asked []string  // requests to peers and to the leader, abbreviated
	freed error     // the leader's answer
	// told is called when a host is told that its copy is complete; on an error, the host does not hear it. It may be nil.
	told func() error
	// late is how many answers about secondaries that were made come too late.
	late int
	// slow reports whether the answer to a guest's arrival, which was just handled, comes too late. It may be nil.
	slow func(wire.SwitchoverRequest) bool
	over int    // the leader said that no copy up to this generation may be started
	lost string // what the watch reports about the primary's secondary
	// silent hosts answer nobody; severed lists hosts whose connections were severed.
	silent  map[ft.HostID]bool
	severed []string
	holder  ft.HostID // the host that p's QEMU waits for when it hangs
}

// host is a libvirt that implements Hypervisor.
type host struct {
	*qemusim.Host
	world  *world
	halves *Secondaries
	older  bool // its agent knows only exports with the same names for all guests: see names_test.go
}

func (h *host) OpenSession(ctx context.Context, uuid string) (Session, error) {
	s, err := h.Session(ctx, uuid)
	if err != nil {
		return nil, err
	}
	if h.older {
		return olderSession{s}, nil
	}
	return s, nil
}

func (h *host) ReadSpec(doc string) (Definition, error) { return qemusim.Read(doc) }

// dom is the guest on this host, or nil; qemu is its QEMU.
func (h *host) dom() *qemusim.Domain { return h.Domain(guestUUID) }
func (h *host) qemu() *qemusim.QEMU  { return h.dom().QEMU }

// guest returns the guest as libvirt reports it.
func (h *host) guest(t *testing.T) ft.Guest {
	t.Helper()
	g, err := h.Guest(t.Context(), guestUUID)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func (h *host) mark() *ft.PairMark { return h.dom().Mark() }

// sound returns a world that fails the test if a guest could lose data.
func sound(t *testing.T) *qemusim.World {
	t.Helper()
	return &qemusim.World{Wrong: func(_ *qemusim.QEMU, text string) { t.Errorf("WRONG: %s", text) }}
}

func newWorld(t *testing.T, d qemusim.Definition) *world {
	t.Helper()
	w := &world{World: sound(t), hosts: map[ft.HostID]*host{}, cut: map[ft.HostID]bool{}}
	w.Reaches = func(a, b ft.HostID) bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return !w.cut[a] && !w.cut[b]
	}
	for i, name := range []ft.HostID{"p", "x", "y"} {
		h := &host{world: w, Host: w.Host(name, fmt.Sprintf("10.0.0.%d", i+1))}
		halves, err := NewSecondaries(SecondariesOptions{
			Host: name, Hypervisor: h, Address: h.Address, Bridge: "br-colo", PortFirst: 49300, PortLast: 49399,
			Free: func(int) bool { return true }, Identity: func() (string, error) { return "CN=" + string(name), nil }, Log: zerolog.Nop(),
		})
		if err != nil {
			t.Fatal(err)
		}
		h.halves = halves
		w.hosts[name] = h
	}
	w.hosts["p"].Run(d)
	return w
}

// primary is the QEMU of the guest on p.
func (w *world) primary() *qemusim.QEMU { return w.hosts["p"].qemu() }

// The world implements Peers for an engine.

func (w *world) reach(at ft.HostID, what string, generation int) (*Secondaries, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asked = append(w.asked, fmt.Sprintf("%s %s %d", what, at, generation))
	if w.cut[at] {
		return nil, &ft.Fault{Code: ft.FaultUnavailable, Text: "no route to " + string(at), Undone: true}
	}
	return w.hosts[at].halves, nil
}

func (w *world) BuildSecondary(ctx context.Context, at ft.HostID, b wire.CreateSecondary) (wire.Endpoint, error) {
	h, err := w.reach(at, "build", b.Mark.Replication.Generation)
	if err != nil {
		return wire.Endpoint{}, err
	}
	if b, err = sent(b); err != nil {
		return wire.Endpoint{}, err
	}
	if w.told != nil && b.Mark.Replication.State == ft.ProtectionProtected {
		if err := w.told(); err != nil {
			return wire.Endpoint{}, err
		}
	}
	if w.first == at && b.Sizes != nil {
		return wire.Endpoint{}, &ft.Fault{Code: ft.FaultInput, Text: `request: unknown field "sizes"`, Field: "sizes"}
	}
	b.Named = b.Named && !w.hosts[at].older && !w.hosts[b.Mark.Replication.Peer.Host].older
	place, err := h.Build(ctx, b)
	if w.late > 0 && err == nil {
		w.late--
		time.Sleep(10 * time.Second)
		return wire.Endpoint{}, &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer in time"}
	}
	return place, err
}

// sent returns a request as another agent would decode it.
func sent[T any](request T) (as T, err error) {
	b, err := json.Marshal(request)
	if err == nil {
		err = json.Unmarshal(b, &as)
	}
	return as, err
}

func (w *world) DropSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	h, err := w.reach(at, "drop", r.Generation)
	if err != nil {
		return err
	}
	return h.Drop(ctx, r)
}

func (w *world) FenceSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	h, err := w.reach(at, "fence", r.Generation)
	if err != nil {
		return err
	}
	return h.Fence(ctx, r)
}

// engine returns the engine of a host.
func (w *world) engine(t *testing.T, at ft.HostID) *Engine {
	t.Helper()
	e, err := NewEngine(EngineOptions{
		Host: at, Hypervisor: w.hosts[at], Peers: w, Hold: func(string) func() { return func() {} },
		Free: func(_ context.Context, _ string, m ft.PairMark, alone bool) error {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.asked = append(w.asked, "free"); alone {
				w.asked[len(w.asked)-1] = "free alone"
			}
			if alone && w.freed == nil {
				w.over = max(w.over, m.Replication.Generation)
			}
			return w.freed
		},
		Identity:    func() (string, error) { return "CN=" + string(at), nil },
		Secondaries: w.hosts[at].halves,
		Receive: func(ctx context.Context, at ft.HostID, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
			h, err := w.reach(at, "receive", a.Generation)
			if err != nil {
				return wire.SwitchoverTarget{}, err
			}
			if a, err = sent(a); err != nil {
				return wire.SwitchoverTarget{}, err
			}
			a.Named = a.Named && !w.hosts[at].older && !w.hosts[a.By].older
			there, err := h.Receive(ctx, a)
			if w.slow != nil && w.slow(a) {
				time.Sleep(10 * time.Second)
				return wire.SwitchoverTarget{}, &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer in time"}
			}
			there.Named = there.Named && !w.hosts[at].older
			return there, err
		},
		StoreTPM: func(ctx context.Context, at ft.HostID, s wire.TPMState) error {
			h, err := w.reach(at, "tpm", s.Generation)
			if err != nil {
				return err
			}
			if s, err = sent(s); err != nil {
				return err
			}
			return h.StoreTPM(ctx, s)
		},
		Lost: func(string) string {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.lost
		},
		Silent:   func(_ context.Context, at ft.HostID) bool { return w.silent[at] },
		Sever:    w.sever,
		Term:     func() ft.Term { return 3 },
		Settings: Settings{CheckpointDelay: 5 * time.Second, CompareTimeout: time.Second, HangAfter: 3 * time.Second}, Log: zerolog.Nop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// sever lets p's QEMU continue if it was waiting for the severed connections.
func (w *world) sever(address string, ports ...int) error {
	w.hosts["p"].Sever(address, ports...)
	w.Lock()
	defer w.Unlock()
	for name, h := range w.hosts {
		if h.Address == address && len(ports) >= 4 {
			w.severed = append(w.severed, string(name))
			if q := w.primary(); q.Hangs && w.holder == name {
				q.Hangs = false
			}
		}
	}
	return nil
}

func coloOrder(from, to ft.HostID) ft.Order {
	o := ft.Order{
		ID: "p-1/1.1", Term: 3, Leader: "lead", Level: ft.LevelRack,
		Move: ft.Move{Kind: ft.KindMove, ID: 1, Pair: "web", Domain: "web", From: from, To: to},
		Pair: ft.Pair{Name: "web", Mechanism: ft.MechanismCOLO, Primary: &ft.Half{Domain: "web", Host: "p", UUID: guestUUID}},
	}
	if from != "" {
		o.Pair.Secondary = &ft.Half{Domain: "web", Host: from, UUID: guestUUID}
	}
	return o
}

// carry carries out an order with a new engine, and returns the last status and the error.
func (w *world) carry(ctx context.Context, t *testing.T, o ft.Order, resumed bool) (ft.OrderStatus, error) {
	t.Helper()
	var last ft.OrderStatus
	err := w.engine(t, o.Pair.Primary.Host).Carry(ctx, o, resumed, func(s ft.OrderStatus) { last = s }, func() *ft.Refusal { return nil })
	return last, err
}

// protected returns a world with a pair whose secondary is on x.
func protected(t *testing.T) *world {
	t.Helper()
	return protectedAs(t, qemusim.Ordinary(guestUUID, "web", 1, 1))
}

func protectedAs(t *testing.T, d qemusim.Definition) *world {
	t.Helper()
	w := newWorld(t, d)
	if _, err := w.carry(t.Context(), t, coloOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	w.wantProtectedOn(t, "x")
	w.asked = nil
	return w
}

func (w *world) wantProtectedOn(t *testing.T, at ft.HostID) {
	t.Helper()
	w.wantPair(t, at)
	w.wantTidy(t)
}

// wantPair checks that the primary serves in COLO with a secondary on this host, and that both metadata have the same
// generation.
func (w *world) wantPair(t *testing.T, at ft.HostID) {
	t.Helper()
	s := w.hosts[at].dom()
	if s == nil || s.QEMU == nil || s.Mark() == nil {
		t.Fatalf("%s has no secondary", at)
	}
	q, m, o := w.primary(), w.hosts["p"].mark().Replication, s.Mark().Replication
	if q.Run != "running" || q.Mode != "primary" || s.QEMU.Mode != "secondary" || q.With != s.QEMU || m.Generation != o.Generation || o.Outdated {
		t.Errorf("primary %s %s generation %d, secondary on %s %s generation %d fenced %v: want a pair", q.Run, q.Mode, m.Generation, at, s.QEMU.Mode, o.Generation, o.Outdated)
	}
	if m.State != ft.ProtectionProtected || m.Peer.Host != at {
		t.Errorf("metadata: %v with %s, want protected with %s", m.State, m.Peer.Host, at)
	}
	if !q.Compared() || !q.Replicated(s.QEMU) {
		t.Errorf("packets compared: %v, disks copied: %v", q.Compared(), q.Replicated(s.QEMU))
	}
}

// wantTidy checks that the primary's QEMU has no objects of other generations.
func (w *world) wantTidy(t *testing.T) {
	t.Helper()
	d := w.hosts["p"].dom().Definition().Guest()
	wantGenerations(t, w.primary(), len(d.Disks), len(d.NICs), w.hosts["p"].mark().Replication.Generation)
}

// things are the objects in a QEMU that belong to pairs.
type things struct{ Objects, Chardevs, Nodes, Jobs []string }

func ours(q *qemusim.QEMU) (all things) {
	for id := range q.Objects() {
		all.Objects = append(all.Objects, id)
	}
	for id := range q.Jobs {
		all.Jobs = append(all.Jobs, id)
	}
	all.Chardevs = q.Chardevs()
	for _, id := range q.Nodes() {
		if strings.HasPrefix(id, "nbd") || strings.HasPrefix(id, placeholders) {
			all.Nodes = append(all.Nodes, id)
		}
	}
	return all
}

// wantGenerations checks that QEMU has all objects of these generations, and no others.
func wantGenerations(t *testing.T, q *qemusim.QEMU, disks, nics int, generations ...int) {
	t.Helper()
	var want things
	for _, g := range generations {
		l := Link{Generation: g, Disks: disks, NICs: make([]ft.NICSpec, nics)}
		want.Objects = append(append(want.Objects, l.filters()...), l.id("iot"))
		for n := range nics {
			want.Objects = append(want.Objects, nth(l.id("comp"), n))
			for _, c := range []string{"mirror", "secin", "pri_c", "pri_s", "out_c", "out_s"} {
				want.Chardevs = append(want.Chardevs, nth(l.id(c), n))
			}
		}
		for n := range disks {
			want.Nodes = append(want.Nodes, l.node(n))
		}
	}
	sorted := cmp.Transformer("sorted", func(in []string) map[string]int {
		all := map[string]int{}
		for _, s := range in {
			all[s]++
		}
		return all
	})
	if diff := cmp.Diff(ours(q), want, sorted); diff != "" {
		t.Errorf("QEMU has of the pair (-got +want of %v):\n%s", generations, diff)
	}
	children := 1 + len(generations)
	for n := range disks {
		if all := writesTo(q, n); len(all) != children {
			t.Errorf("%s has %v: want %d children", quorumOf(n), all, children)
		}
	}
}

// writesTo returns the nodes that receive each write to a disk: the guest's own and its copies.
func writesTo(q *qemusim.QEMU, disk int) (all []string) {
	for _, node := range q.Children(quorumOf(disk)) {
		if node == copiesOf(disk) {
			all = append(all, q.Children(node)[1:]...) // the first one stores nothing
		} else {
			all = append(all, node)
		}
	}
	return all
}

// breaking returns a function to call before each state-changing command. The nth of them fails, or is the last before
// the agent is stopped. i counts the commands, and name is set to the command that fails.
func breaking(q *qemusim.QEMU, n int, stopped bool, kill func(), i *int, name *string) func(command string) {
	return func(command string) {
		delete(q.Fail, *name)
		if *i == n {
			if *name = command; stopped {
				kill()
			} else {
				q.Fail[command] = "no, for once"
			}
		}
		*i++
	}
}
