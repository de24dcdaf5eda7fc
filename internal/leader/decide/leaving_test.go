package decide

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/leader/assess"
)

// leaves makes a run that takes the primary of vm-2 from host-b to another host. Its secondary is on host-d, in fd2.
func (w *world) leaves(to ft.HostID) {
	w.t.Helper()
	w.commit(ledger.Entry{Kind: ledger.EntryLedger, Version: ft.LedgerNewest, Ledger: &w.ledger})
	m := ft.Move{ID: 1, Pair: "host-b/vm-2p", Domain: "vm-2p", From: "host-b", To: to, Kind: ft.KindDrain, Unpaired: true, Primary: "vm-2"}
	guest := ft.Pair{Name: m.Pair, Demand: size, Secondaries: []ft.Instance{{Domain: "vm-2p", Host: "host-b", UUID: uuidOf("vm-2p")}}}
	w.commit(ledger.Entry{Kind: ledger.EntryRun, Run: &ft.Run{Plan: ft.Plan{ID: "p-1", Moves: []ft.Move{m}}, By: "test", Pairs: []ft.Pair{guest}}})
}

// The primary of a replicated pair makes way for maintenance, but not into the fault domain of its secondary, and its
// pair stays as it is meanwhile.
func TestAPrimaryMakesWay(t *testing.T) {
	w := newWorld(t)
	w.leaves("host-e")
	w.want("intent 1")
	w.want("order p-1#3.1/1.1")
	g := *w.guest("vm-2p")
	w.hosts["host-e"].guests = append(w.hosts["host-e"].guests, g) // host-b has not reported since
	w.report("host-b", ft.OrderStatus{ID: "p-1#3.1/1.1", Phase: ft.OrderMigrating})
	v := w.view()
	if p := ft.PairByName(v.Snapshot.Pairs, "vm-2"); p.Conflict != "" || p.Primary == nil || p.Primary.Host != "host-b" {
		t.Errorf("%+v: want one primary, and no conflict", p)
	}

	w = newWorld(t)
	w.leaves("host-c")
	w.want("result 1 skipped "+ft.RefusedFaultDomain, "end partly")
}

// While it is not known where a primary has arrived, its secondary is not promoted.
func TestNoPromotionWhileAPrimaryMoves(t *testing.T) {
	w := newWorld(t)
	w.leaves("host-e")
	w.want("intent 1")
	w.want("order p-1#3.1/1.1")
	w.guest("vm-2s").Promotion = "/etc/ftagent/promote.d/default"
	w.fenced("host-b")
	w.state.Ledger, w.state.Settings = w.ledger.Clone(), w.with
	v := w.view()
	if is := assess.Judge(w.now, w.state, &v, "vm-2"); !strings.Contains(is.WhyUnsafe().String(), "its primary is being moved") {
		t.Errorf("%+v: want it refused", is)
	}
}
