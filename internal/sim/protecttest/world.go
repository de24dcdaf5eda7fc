package protecttest

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"ftagent/internal/base/statefile"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/colo"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/host/worker"
	"ftagent/internal/sim/qemusim"
)

// GuestUUID is the UUID of the test guest, and WebImage is the image of its first disk.
const (
	GuestUUID = "u-1"
	WebImage  = "/images/web.qcow2"
)

// Shapes are the guests that the tests make pairs of.
var Shapes = map[string]qemusim.Definition{
	"a disk and a network interface": qemusim.Ordinary(GuestUUID, "web", 1, 1),
	"several of both":                qemusim.Ordinary(GuestUUID, "web", 3, 2),
	"the disk is named in arguments": qemusim.Ordinary(GuestUUID, "web", 1, 1).InTheOldWay(),
}

// InEachShape runs a test on guests of each shape.
func InEachShape(t *testing.T, test func(*testing.T, qemusim.Definition)) {
	t.Helper()
	for name, d := range Shapes {
		t.Run(name, func(t *testing.T) { test(t, d) })
	}
}

// World is a set of hosts with libvirt and QEMU in memory. Their Secondaries are called directly. There is one guest,
// web, which starts on host p.
type World struct {
	*qemusim.World
	Hosts map[ft.HostID]*Host
	Mu    sync.Mutex // for Cut and Asked
	Cut   map[ft.HostID]bool
	Asked []string // requests to peers and to the leader, abbreviated
	Freed error    // the error with which the leader answers; nil grants each request
	// Told is called when a host is about to be told that its replica is in sync. If it returns an error, the message is lost.
	// It may be nil.
	Told func() error
	// Late is the number of successful BuildSecondary calls whose answers will time out.
	Late int
	// Slow reports whether the answer to a switchover request, which has just been handled, times out. It may be nil.
	Slow func(wire.SwitchoverRequest) bool
	Over int   // the leader has outdated all secondaries up to this generation
	Kept []int // the generations that are exempt from Over
	// Diskless says that the leader has recorded that the guest's own disk has failed.
	Diskless bool
	// Silent has the hosts that are unreachable. Severed lists the hosts whose connections were killed.
	Silent  map[ft.HostID]bool
	Severed []string
	Holder  ft.HostID // the host that p's QEMU waits for when it hangs
	// KeepsRecords gives the agents that are created from now on shutdown records, activity logs and rounds of recent writes.
	KeepsRecords bool
}

// Host is a libvirt that implements Hypervisor.
type Host struct {
	*qemusim.Host
	World       *World
	Secondaries *mirror.Replicas
	COLO        *colo.Driver
	// Claimed means that the agent has paused the guest. It stays set if the task ended without resuming the guest.
	Claimed bool

	newest *Agent
	disk   statefile.Memory
}

// Keep resumes a primary that a task has left paused, as the lease enforcer does.
func (w *World) Keep(t *testing.T, at ft.HostID) {
	t.Helper()
	if h := w.Hosts[at]; h.Claimed && h.Metadata().Role == ft.RolePrimary {
		h.Claimed = w.Engine(t, at).ResumePrimary(t.Context(), GuestUUID) != nil
	}
}

// OpenSession opens a session with a guest's QEMU.
func (h *Host) OpenSession(ctx context.Context, uuid string) (protect.Session, error) {
	s, err := h.Session(ctx, uuid)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// ReadSpec reads a simulated definition.
func (h *Host) ReadSpec(doc string) (protect.Definition, error) { return qemusim.Read(doc) }

// Dom returns the guest on this host, or nil.
func (h *Host) Dom() *qemusim.Domain { return h.Domain(GuestUUID) }

// QEMU returns the guest's QEMU on this host.
func (h *Host) QEMU() *qemusim.QEMU { return h.Dom().QEMU }

// Described returns the guest as libvirt reports it.
func (h *Host) Described(t *testing.T) ft.Guest {
	t.Helper()
	g, err := h.Guest(t.Context(), GuestUUID)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// Metadata returns the guest's metadata on this host.
func (h *Host) Metadata() *ft.PairMetadata { return h.Dom().Metadata() }

// Apply changes the guest's metadata without the agent's knowledge.
func (h *Host) Apply(t *testing.T, events ...ft.ReplicationEvent) {
	t.Helper()
	m, err := h.Metadata().Apply(events...)
	if err == nil {
		err = h.SetPair(t.Context(), GuestUUID, &m)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Lose notifies the newest agent's running order that the guest's secondary was found to be lost.
func (h *Host) Lose(why string) { worker.Remember(h.newest.Workers, GuestUUID, protect.Lost(why)) }

// Sound returns a qemusim.World that fails the test if a guest could lose data.
func Sound(t *testing.T) *qemusim.World {
	t.Helper()
	return &qemusim.World{Wrong: func(_ *qemusim.QEMU, text string) { t.Errorf("WRONG: %s", text) }}
}

// NewWorld returns the hosts p, x and y, with an unprotected guest on p.
func NewWorld(t *testing.T, d qemusim.Definition) *World {
	t.Helper()
	w := &World{World: Sound(t), Hosts: map[ft.HostID]*Host{}, Cut: map[ft.HostID]bool{}}
	w.Reaches = func(a, b ft.HostID) bool {
		w.Mu.Lock()
		defer w.Mu.Unlock()
		return !w.Cut[a] && !w.Cut[b]
	}
	for i, name := range []ft.HostID{"p", "x", "y"} {
		h := &Host{World: w, Host: w.Host(name, fmt.Sprintf("10.0.0.%d", i+1))}
		w.Hosts[name] = h
		h.RestartAgent(t)
	}
	w.Hosts["p"].Run(d)
	return w
}

// Outdated returns the generations that the leader has marked outdated.
func (w *World) Outdated() ft.OutdatedSet { return ft.OutdatedSet{UpTo: w.Over, Keep: w.Kept} }

// Outdate marks more generations as outdated.
func (w *World) Outdate(more ft.OutdatedSet) {
	all := w.Outdated().Union(more)
	w.Over, w.Kept = all.UpTo, all.Keep
}

// Primary is the QEMU of the guest on p.
func (w *World) Primary() *qemusim.QEMU { return w.Hosts["p"].QEMU() }

// kill lets p's QEMU continue if it was waiting for the killed connections.
func (w *World) kill(address string, ports ...int) error {
	w.Hosts["p"].KillConnections(address, ports...)
	w.Lock()
	defer w.Unlock()
	for name, h := range w.Hosts {
		if h.Address == address && len(ports) >= 4 {
			w.Severed = append(w.Severed, string(name))
			if q := w.Primary(); q != nil && q.Hangs && w.Holder == name {
				q.Hangs = false
			}
		}
	}
	return nil
}

// Execute executes an order with a new engine, and returns the last status and the error.
func (w *World) Execute(ctx context.Context, t *testing.T, o ft.Order, resumed bool) (ft.OrderStatus, error) {
	t.Helper()
	var last ft.OrderStatus
	err := w.Engine(t, o.Pair.Primary.Host).Execute(ctx, Lease(), o, resumed, func(s ft.OrderStatus) { last = s }, func() *ft.Refusal { return nil })
	return last, err
}
