package control

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
)

// A guest's start order says when it starts if many guests start at once, as after the loss of a host: by its priority, and
// after the guests that it depends on. It is stored in the guest's failover record in the ledger, the replicated cluster state.
// A pair is a protected guest together with its replicas.

// wantedStart applies an operator's --priority and --after to a pair's current start order, and returns the result. It returns
// an error if the new order is not valid.
func (l *Controller) wantedStart(v *ft.View, pair string, current ft.StartOrder, spec ft.StartSpec) (ft.StartOrder, error) {
	if spec == (ft.StartSpec{}) {
		return current, nil
	}
	return checkedStart(v, assess.StartOrders(l.Voter.Ledger().FailoverRecords), ft.StartChange{Pair: pair, Start: current}, spec)
}

// checkedStart is wantedStart for a cluster in which the other guests have the given start orders.
func checkedStart(v *ft.View, others ft.StartOrders, current ft.StartChange, spec ft.StartSpec) (ft.StartOrder, error) {
	if spec.After != nil {
		pairs, err := awaitedPairs(v, current.Pair, *spec.After)
		if err != nil {
			return current.Start, err
		}
		spec.After = &pairs
	}
	order := spec.Applied(current.Start)
	if err := others.Check(current.Pair, order, v.Snapshot.Called); err != nil {
		return current.Start, lookup.BadInput("%v", err)
	}
	return order, nil
}

// awaitedPairs returns the sorted pairs of the guests after which the guest of a pair is to start. A pattern among guests stands
// for the other protected guests that it matches now.
func awaitedPairs(v *ft.View, pair string, guests []string) (pairs []string, _ error) {
	for _, guest := range guests {
		if protected := lookup.FindProtected(v, guest); protected != nil {
			pairs = append(pairs, protected.Pair)
			continue
		}
		if ft.PairName(guest) == pair && !ft.IsPattern(guest) { // ft.StartOrders.Check refuses a guest that names itself.
			pairs = append(pairs, pair)
			continue
		}
		before := len(pairs)
		for i := range v.Snapshot.Pairs {
			p := &v.Snapshot.Pairs[i]
			if p.Name != pair && p.Mechanism.IsMirroredOrCOLO() && ft.MatchesPattern(guest, p.Called()) {
				pairs = append(pairs, p.Name)
			}
		}
		if len(pairs) == before {
			return nil, reasons.UnknownAwaitedGuest.With(strconv.Quote(guest)).Fault(ft.FaultInput)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(pairs))), nil
}

// setStart writes a pair's start order to the ledger. The pair must already have a failover record.
func (l *Controller) setStart(ctx context.Context, pair string, order ft.StartOrder) error {
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, Starts: []ft.StartChange{{Pair: pair, Start: order}}}); err != nil {
		return loop.WriteFault(err, "the start order of the guest was changed")
	}
	return nil
}

// changeStartOrder answers a request to protect a guest that is already protected, and changes its start order. For a guest that is
// down, it only changes the order, and the response has no Host.
func (l *Controller) changeStartOrder(ctx context.Context, v *ft.View, pair string, r wire.ProtectRequest) (resp wire.Protecting, err error) {
	resp.Pair = pair
	if p := ft.PairByName(v.Snapshot.Pairs, pair); p == nil || p.Runs() {
		if resp, err = l.protectAgain(ctx, v, pair, r); err != nil {
			return resp, err
		}
	}
	record := l.FailoverRecord(pair)
	// Count is the record's version, and 0 if there is no record.
	if record.Revision == 0 {
		return resp, noRecordYet(v, pair)
	}
	if resp.Start, err = l.wantedStart(v, pair, record.Start, r.Start); err != nil || r.Check {
		return resp, err
	}
	if err := l.setStart(ctx, pair, resp.Start); err != nil {
		return resp, err
	}
	if resp.Start.Text(v.Snapshot.Called) != record.Start.Text(v.Snapshot.Called) {
		l.recordCommand(ctx, r.By, startEvent(v, ft.StartChange{Pair: pair, Start: resp.Start}))
	}
	return resp, nil
}

// startEvent returns the event for an operator's change of a start order.
func startEvent(v *ft.View, change ft.StartChange) ft.Event {
	message := fmt.Sprintf("%s starts with %s", v.Snapshot.Called(change.Pair), change.Start.Text(v.Snapshot.Called))
	return ft.Event{Kind: ft.EventOperator, Pair: change.Pair, Text: message}
}
