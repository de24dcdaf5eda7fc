package mirror

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/worker"
	"ftagent/internal/machine/qmp"
	"ftagent/internal/relay"
)

// A disk may fail right after a switchover, before the probe has asked the relay. Only a guest that is known to have no replica is left as it is.
func TestAFailedWriteWaitsForTheRelaysAnswer(t *testing.T) {
	e := &protect.Engine{Workers: worker.NewPool(nil), Leases: lease.NewKeeper(lease.Options{})}
	w := &probe{Half: protect.Half{Engine: e}, d: New(e, Options{})}
	w.v.SetMetadata(ft.PairMark{Role: ft.RolePrimary, Replication: &ft.Replication{Generation: 1}})
	w.Event(t.Context(), nil, qmp.Event{Event: qmp.EventQuorumBad, Data: []byte(`{"type": "write", "error": "File too large", "node-name": "foot-vda"}`)})
	if w.Reconcile(t.Context(), nil); w.failed == "" {
		t.Error("the failed write is forgotten before the relay has answered")
	}
	w.v.relayed = new(relay.Guest)
	if w.Reconcile(t.Context(), nil); w.failed != "" {
		t.Errorf("without a replica, %q is kept", w.failed)
	}
}
