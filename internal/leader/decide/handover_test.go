package decide

import (
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
)

func TestStatusWhileTheRolesAreSwapped(t *testing.T) {
	arrives := func(w *world) {
		w.putInstance("host-d", ft.RolePrimary, 5, viaRelay, withPeer("host-b"))
		w.webOn("host-d").Pair.Replication.Set = ft.Replicas{currentOn("host-b", 3)}
		w.step()
	}
	twice := func(w *world) {
		w.putInstance("host-b", ft.RolePrimary, 3, viaRelay, withPeer("host-d"))
		w.putInstance("host-d", ft.RolePrimary, 5, viaRelay, withPeer("host-b"))
	}
	waits := func(w *world, d time.Duration) {
		w.putInstance("host-b", ft.RolePrimary, 3, viaRelay, withPeer("host-d"))
		h := w.webOn("host-b").Health
		h.Protection, h.DisconnectedFor = ft.ProtectionDegraded, d
	}
	for _, tt := range []struct {
		name   string
		change func(*world)
		by     ft.HostID // empty: it is not protected
	}{
		{"the target restarts", func(w *world) { waits(w, 3*time.Second) }, "host-d"},
		{"that takes long", func(w *world) { waits(w, 6*time.Second) }, ""},
		{"it has died instead", func(w *world) { waits(w, 3*time.Second); w.hosts["host-d"].state = ft.StateDead }, ""},
		{"both are replicas", func(*world) {}, "host-d"},
		{"the old host has not heard it yet", arrives, "host-b"},
		{"the old host's report is from before", twice, "host-b"},
		{"a third host runs it, too", func(w *world) { twice(w); w.putInstance("host-a", ft.RolePrimary, 9, viaRelay) }, ""},
		{"nor much later", func(w *world) { arrives(w); w.after(time.Minute); w.webOn("host-d").Health.For = time.Minute }, ""},
		{"it is about to be resumed", func(w *world) { arrives(w); w.webOn("host-d").Health.Paused = true }, "host-b"},
		{"it stays paused", func(w *world) { arrives(w); w.after(time.Minute); w.webOn("host-d").Health.Paused = true }, ""},
		{"its writes wait", func(w *world) { arrives(w); w.webOn("host-d").Health.Protection = ft.ProtectionDegraded }, ""},
		{"it does not continue", func(w *world) { w.webOn("host-d").Health.DisconnectedFor = time.Minute }, ""},
		{"the target is dead", func(w *world) { w.hosts["host-d"].state = ft.StateDead }, ""},
		{"the target could not start it", func(w *world) { w.webOn("host-d").Unready = "no bridge" }, ""},
		{"both share a rack", func(w *world) { w.hosts["host-d"].rack = "fd1" }, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := twoReplicas(t)
			w.commit(ledger.Entry{Kind: ledger.EntryFailover, Term: w.term, Failover: &ft.Failover{
				Pair: "web", Domain: "web", UUID: uuidOf("web"), From: "host-b", To: "host-d", Generation: 5, ReplicaGeneration: 3, Planned: true, Switch: true,
				RecordRevision: w.ledger.FailoverRecord("web").Revision,
			}})
			w.putInstance("host-b", ft.RoleSecondary, 3, viaRelay, withPeer("host-d"), pausedCopy)
			w.webOn("host-b").Health.Mode = ""
			tt.change(w)
			if g := w.webLine(); (g.Protection == overview.ProtectionLevelProtected) != (tt.by != "") || tt.by != "" && g.Replica != tt.by {
				t.Errorf("got %+v, want it protected by %q", g, tt.by)
			}
		})
	}
}
