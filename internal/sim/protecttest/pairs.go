package protecttest

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/protect"
	"ftagent/internal/sim/qemusim"
)

// COLOOrder returns an order that moves the secondary of a COLO pair. An empty from creates a secondary, and an empty to
// removes it.
func COLOOrder(from, to ft.HostID) ft.Order {
	o := ft.Order{
		ID: "p-1/1.1", Term: 3, Leader: "lead", Level: ft.LevelRack,
		Move: ft.Move{Kind: ft.KindMove, ID: 1, Pair: "web", Domain: "web", From: from, To: to},
		Pair: ft.Pair{Name: "web", Mechanism: ft.MechanismCOLO, Primary: &ft.Instance{Domain: "web", Host: "p", UUID: GuestUUID}},
	}
	if from != "" {
		o.Pair.Secondaries = []ft.Instance{{Domain: "web", Host: from, UUID: GuestUUID}}
	}
	return o
}

// MirrorOrder is COLOOrder for a mirrored guest.
func MirrorOrder(from, to ft.HostID) ft.Order {
	o := COLOOrder(from, to)
	o.Pair.Mechanism = ft.MechanismMirror
	return o
}

// MirrorShapes are guests that can be mirrored. Their packets may use vhost.
var MirrorShapes = map[string]qemusim.Definition{
	"one disk": qemusim.Ordinary(GuestUUID, "web", 1, 1),
	"by an I/O thread": func() qemusim.Definition {
		d := qemusim.Ordinary(GuestUUID, "web", 1, 1)
		d.Threads = true
		return d
	}(),
	"by the I/O thread of a SCSI controller": func() qemusim.Definition {
		d := qemusim.Ordinary(GuestUUID, "web", 2, 1)
		d.Pinned = true
		return d
	}(),
	"by an I/O thread of QEMU 10": func() qemusim.Definition {
		d := qemusim.Ordinary(GuestUUID, "web", 1, 1)
		d.Threads, d.Batches = true, true
		return d
	}(),
	"by the I/O thread of a SCSI controller of QEMU 10": func() qemusim.Definition {
		d := qemusim.Ordinary(GuestUUID, "web", 2, 1)
		d.Pinned, d.Batches = true, true
		return d
	}(),
	"by vhost, several disks": func() qemusim.Definition {
		d := qemusim.Ordinary(GuestUUID, "web", 3, 1)
		d.NICs[0].VHost, d.UEFI = true, true
		return d
	}(),
}

// BuildRequest returns host p's request to create a secondary.
func BuildRequest(d qemusim.Definition, generation int) wire.CreateSecondary {
	m := d.ReplicationMetadata()
	m.Generation = generation
	m.State = ft.ProtectionSeeding
	m.Peer = ft.Peer{Host: "p"}
	b := wire.CreateSecondary{
		Metadata:   ft.PairMetadata{Name: "web", Role: ft.RoleSecondary, Mechanism: ft.MechanismCOLO, Replication: &m},
		Definition: d.Doc(),
	}
	if d.Arguments {
		b.ImageBytes = 1 << 20
		return b
	}
	for range d.Disks {
		b.Sizes = append(b.Sizes, 1<<20)
	}
	b.Original = &wire.OriginalDomain{Definition: d.Doc(), Autostart: true}
	return b
}

// Request identifies a secondary of the guest.
func Request(generation int) wire.SecondaryRef {
	return wire.SecondaryRef{Term: 3, By: "p", Pair: "web", UUID: GuestUUID, Generation: generation}
}

// WantCode checks that an error is a refusal with this code.
func WantCode(t *testing.T, err error, code string) {
	t.Helper()
	var no *ft.Refusal
	if !errors.As(err, &no) || no.Code != code {
		t.Errorf("error %v, want a refusal %s", err, code)
	}
}

// Protected returns a world with a pair whose secondary is on x.
func Protected(t *testing.T) *World {
	t.Helper()
	return ProtectedAs(t, qemusim.Ordinary(GuestUUID, "web", 1, 1))
}

// ProtectedAs is Protected for a guest of any shape.
func ProtectedAs(t *testing.T, d qemusim.Definition) *World {
	t.Helper()
	w := NewWorld(t, d)
	if _, err := w.Execute(t.Context(), t, COLOOrder("", "x"), false); err != nil {
		t.Fatal(err)
	}
	w.WantProtectedOn(t, "x")
	w.Asked = nil
	return w
}

// WantProtectedOn checks that a COLO pair has its secondary on this host, and that no objects of earlier secondaries remain.
func (w *World) WantProtectedOn(t *testing.T, at ft.HostID) {
	t.Helper()
	w.WantPair(t, at)
	w.WantTidy(t)
}

// WantPair checks that the primary serves in COLO with a secondary on this host, and that the metadata of both has the same
// generation.
func (w *World) WantPair(t *testing.T, at ft.HostID) {
	t.Helper()
	s := w.Hosts[at].Dom()
	if s == nil || s.QEMU == nil || s.Metadata() == nil {
		t.Fatalf("%s has no secondary", at)
	}
	q, m, o := w.Primary(), w.Hosts["p"].Metadata().Replication, s.Metadata().Replication
	if q.Run != "running" || q.Mode != "primary" || s.QEMU.Mode != "secondary" || q.With != s.QEMU || m.Generation != o.Generation || o.Outdated {
		t.Errorf("primary %s %s generation %d, secondary on %s %s generation %d outdated %v: want a pair", q.Run, q.Mode, m.Generation, at, s.QEMU.Mode, o.Generation, o.Outdated)
	}
	if m.State != ft.ProtectionProtected || m.Peer.Host != at {
		t.Errorf("metadata: %v with %s, want protected with %s", m.State, m.Peer.Host, at)
	}
	if !q.Compared() || !q.Replicated(s.QEMU) {
		t.Errorf("packets compared: %v, disks copied: %v", q.Compared(), q.Replicated(s.QEMU))
	}
}

// WantTidy checks that the primary's QEMU has no objects of other generations.
func (w *World) WantTidy(t *testing.T) {
	t.Helper()
	d := w.Hosts["p"].Dom().Definition().Guest()
	WantGenerations(t, w.Primary(), len(d.Disks), len(d.NICs), w.Hosts["p"].Metadata().Replication.Generation)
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
		if strings.HasPrefix(id, "nbd") || strings.HasPrefix(id, protect.Placeholders) {
			all.Nodes = append(all.Nodes, id)
		}
	}
	return all
}

// WantGenerations checks that QEMU has all objects of these generations, and no others.
func WantGenerations(t *testing.T, q *qemusim.QEMU, disks, nics int, generations ...int) {
	t.Helper()
	var want things
	for _, g := range generations {
		l := protect.Link{Generation: g, Disks: disks, NICs: make([]ft.NICSpec, nics)}
		want.Objects = append(want.Objects, l.ID(protect.OwnThreads))
		for n := range nics {
			for _, o := range []string{"ri", "m", "ro", "comp"} {
				want.Objects = append(want.Objects, protect.Nth(l.ID(o), n))
			}
			for _, c := range []string{"mirror", "secin", "pri_c", "pri_s", "out_c", "out_s"} {
				want.Chardevs = append(want.Chardevs, protect.Nth(l.ID(c), n))
			}
		}
		for n := range disks {
			want.Nodes = append(want.Nodes, l.Node(n))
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
		if all := WritesTo(q, n); len(all) != children {
			t.Errorf("%s has %v: want %d children", protect.QuorumOf(n), all, children)
		}
	}
}

// WritesTo returns the nodes that receive each write to a disk: the guest's own and its replicas.
func WritesTo(q *qemusim.QEMU, disk int) (all []string) {
	for _, node := range q.Children(protect.QuorumOf(disk)) {
		if node == protect.ReplicasOf(disk) {
			all = append(all, q.Children(node)[1:]...) // the first one stores nothing
		} else {
			all = append(all, node)
		}
	}
	return all
}

// Lease returns a lease that outlasts a test.
func Lease() protect.Lease { return protect.LeaseUntil(time.Now().Add(24 * time.Hour)) }

// Expires is a protect.LeaseEnforcer whose leases are held until it returns true.
type Expires func() bool

// State implements protect.LeaseEnforcer.
func (e Expires) State(string) lease.State {
	if e() {
		return lease.Expired
	}
	return lease.Held
}

// MirroredByReleased returns a world in which a version without the relay has mirrored a guest to x.
func MirroredByReleased(t *testing.T, d qemusim.Definition) *World {
	t.Helper()
	w := NewWorld(t, d)
	w.Hosts["p"].MirrorAsReleased(GuestUUID, w.Hosts["x"].Host, 49300, 15*time.Second)
	return w
}
