package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror/datapath"
	"ftagent/internal/relay"
	"ftagent/internal/sim/protecttest"
	"ftagent/internal/sim/qemusim"
)

// written returns the generations of the replicas that receive each write to this many disks of the guest, or to all that are left.
func written(q *qemusim.QEMU, disks int) (all []int) {
	for g, held := range q.Holding() {
		if len(held) >= min(disks, len(q.Drives())) {
			all = append(all, g)
		}
	}
	for _, node := range q.Nodes() { // in the graph of a released version
		g := protect.GenerationOf(node, "nbd")
		every := g > 0 && !slices.Contains(all, g)
		for n := range disks {
			every = every && slices.Contains(protecttest.WritesTo(q, n), protect.Link{Generation: g}.Node(n))
		}
		if every {
			all = append(all, g)
		}
	}
	slices.Sort(all)
	return all
}

// staleReplica returns the name of a replica that could be started although the running guest writes without it, or an empty
// string. The world must be locked.
func staleReplica(w *protecttest.World, disks int) string {
	q := w.Primary()
	if q == nil || q.Run != "running" || q.Held() {
		return ""
	}
	for _, at := range []ft.HostID{"x", "y"} {
		d := w.Hosts[at].Dom()
		if d == nil || d.QEMU == nil || d.Metadata() == nil || d.Metadata().Role != ft.RoleSecondary {
			continue
		}
		m := d.Metadata().Replication
		if m.State == ft.ProtectionProtected && !m.Outdated && !w.Outdated().Has(m.Generation) && !slices.Contains(written(q, disks), m.Generation) {
			return fmt.Sprintf("that of generation %d on %s", m.Generation, at)
		}
	}
	return ""
}

// wantMirror checks that the guest runs, and that each write goes to the replica on this host and to no other.
func wantMirror(t *testing.T, w *protecttest.World, at ft.HostID, disks int, what string) {
	t.Helper()
	w.Lock()
	defer w.Unlock()
	q, d := w.Primary(), w.Hosts[at].Dom()
	if d == nil || d.QEMU == nil {
		t.Fatalf("%s: %s has no replica", what, at)
	}
	m, o := w.Hosts["p"].Metadata().Replication, d.Metadata().Replication
	if q.Run != "running" || d.QEMU.Run != "inmigrate" || m.State != ft.ProtectionProtected || o.State != ft.ProtectionProtected || o.Outdated || m.Peer.Host != at || m.Generation != o.Generation {
		t.Errorf("%s: guest %s, %+v; replica %s, %+v: want a pair", what, q.Run, m, d.QEMU.Run, o)
	}
	if all := written(q, disks); !slices.Equal(all, []int{m.Generation}) || m.Generation <= w.Over {
		t.Errorf("%s: writes go to generations %v, and those up to %d are outdated: want %d alone", what, all, w.Over, m.Generation)
	}
	if m.ReplicaRequired != q.UsesRelay() && disks > 0 || o.ReplicaRequired != m.ReplicaRequired {
		t.Errorf("%s: latched by the guest's metadata: %v, by the replica's: %v; the relay is used: %v", what, m.ReplicaRequired, o.ReplicaRequired, q.UsesRelay())
	}
	if !m.ReplicaRequired {
		return
	}
	has, wants := d.Contents(), w.Hosts["p"].Dom().Contents()
	for _, disk := range append(q.Holding()[m.Generation], datapath.VariablesDisk) {
		if has[disk] != wants[disk] {
			t.Errorf("%s: the replica lacks data of %s", what, disk)
		}
	}
	for id := range q.Jobs {
		t.Errorf("%s: the job %s is left", what, id)
	}
}

// wantOrdinary checks that nothing is left of the guest's pair on its host.
func wantOrdinary(t *testing.T, w *protecttest.World, what string) {
	t.Helper()
	p, q := w.Hosts["p"], w.Primary()
	records, err := p.Relay().Guests(t.Context())
	ours := slices.DeleteFunc(q.Nodes(), func(node string) bool {
		released := protect.IsReplicaNode(node) || strings.HasPrefix(node, "colo-") || strings.HasPrefix(node, protect.Placeholders)
		return protect.IsLibvirts(node) || released && strings.Contains(what, "blockdev-del") && !slices.Contains(q.Drives(), node) // QEMU has kept it
	})
	if err != nil || q.Run != "running" || p.Metadata() != nil || len(records)+len(ours) > 0 {
		t.Errorf("%s: the guest is %s with %+v and the nodes %v, the relay has %+v, %v: want an ordinary guest", what, q.Run, p.Metadata(), ours, records, err)
	}
}

// mustOrder carries out an order that moves the replica.
func mustOrder(t *testing.T, w *protecttest.World, from, to ft.HostID) {
	t.Helper()
	if _, err := w.Execute(t.Context(), t, protecttest.MirrorOrder(from, to), false); err != nil {
		t.Fatalf("%q to %q: %v", from, to, err)
	}
}

// dropLost drops a replica after the ledger has outdated it, as package syncrep does with one that is lost.
func dropLost(t *testing.T, w *protecttest.World, generation int) {
	t.Helper()
	w.Mu.Lock()
	w.Over = max(w.Over, generation)
	w.Mu.Unlock()
	if err := w.Hosts["p"].Relay().Drop(t.Context(), protecttest.GuestUUID, generation); err != nil {
		t.Error(err)
	}
}

// loseCopy ends the replica on x, and makes the guest run standalone, as its agent would.
func loseCopy(t *testing.T, w *protecttest.World) {
	t.Helper()
	p := w.Hosts["p"]
	w.Hosts["x"].End(protecttest.GuestUUID)
	m := *p.Metadata().Replication
	dropLost(t, w, m.Generation)
	p.Apply(t, ft.GoStandalone{})
	w.Over = max(w.Over, m.Generation)
	w.Primary().Said = nil
}

// keepConnected reconnects the replicas of the guest on p whenever they are disconnected, as package syncrep does, until the test ends.
func keepConnected(t *testing.T, w *protecttest.World) {
	t.Helper()
	ctx, e := t.Context(), w.Engine(t, "p")
	go func() {
		for clock.Sleep(ctx, relay.HeartbeatInterval-time.Millisecond) == nil {
			all, _ := e.Relay.Guests(ctx) // it may be down
			for _, g := range all {
				for _, r := range g.Replicas {
					if r.Required && r.Disconnected && e.Reopen(ctx, g.UUID, r.Generation) == nil {
						_ = e.Relay.Reconnect(ctx, g.UUID, r.Generation) // tried again
					}
				}
			}
		}
	}()
}

// sentInFull reports whether a disk was copied as a whole.
func sentInFull(w *protecttest.World) bool {
	return slices.ContainsFunc(w.Primary().Said, func(s string) bool { return strings.HasPrefix(s, "full resync") })
}

// withVariables returns a guest that boots with UEFI.
func withVariables(disks int) qemusim.Definition {
	d := qemusim.Ordinary(protecttest.GuestUUID, "web", disks, 1)
	d.UEFI = true
	return d
}

// A fault happens at the nth step that changes something in the guest's QEMU or in its relay.
type fault struct {
	kind     string
	n, steps int
	at       string // the name of that step
	w        *protecttest.World
	wrong    func() string
	mayPause bool // the guest need not run all the time
}

// The kinds of faults.
const (
	isRefused    = "it is refused"
	agentStops   = "the agent is stopped after it"
	relayCrashes = "the relay crashes before it"
)

// withEachFault runs a test with each kind of fault at each step.
func withEachFault(t *testing.T, test func(*testing.T, *fault)) {
	t.Helper()
	for _, kind := range []string{isRefused, agentStops, relayCrashes} {
		for n, more := 0, true; more && !t.Failed(); n++ {
			f := &fault{kind: kind, n: n}
			synctest.Test(t, func(t *testing.T) { test(t, f) })
			more = f.steps > n
		}
	}
}

func (f *fault) String() string { return fmt.Sprintf("step %d (%s): %s", f.n, f.at, f.kind) }

// arm begins to count the steps, and returns the agent's context. The test fails whenever wrong, which is called with the world locked,
// returns a text.
func (f *fault) arm(t *testing.T, w *protecttest.World, wrong func() string) context.Context {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	t.Cleanup(stop)
	q, r := w.Primary(), w.Hosts["p"].Relay()
	step := func(name string) {
		if s := wrong(); s != "" || !f.mayPause && q.Run != "running" && q.UsesRelay() {
			t.Errorf("%v: before %s the guest is %s; %s", f, name, q.Run, s)
		}
		if f.w == nil || !qemusim.Changes(name) || name == "Reconnect" {
			return
		}
		delete(q.Fail, f.at)
		delete(r.Fail, f.at)
		if f.steps++; f.steps != f.n+1 {
			return
		}
		switch f.at = name; f.kind {
		case isRefused:
			q.Fail[name], r.Fail[name] = "no, for once", errors.New("no, for once")
		case agentStops:
			stop()
		case relayCrashes:
			r.Stop(false)
			r.Start()
		}
	}
	w.Lock()
	defer w.Unlock()
	f.w, f.wrong, q.Before, r.Before = w, wrong, step, step
	return ctx
}

// disarm ends the counting, and lets the relay reconnect. The checks of arm go on.
func (f *fault) disarm() {
	w := f.w
	w.Lock()
	f.w = nil
	clear(w.Primary().Fail)
	clear(w.Hosts["p"].Relay().Fail)
	w.Unlock()
	time.Sleep(2 * relay.HeartbeatInterval)
}
