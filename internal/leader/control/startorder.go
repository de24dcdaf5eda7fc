package control

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader"
)

// A guest's start order says when it starts if many guests start at once, as after the loss of a host: by its priority, and
// after the guests that it depends on. It is stored in the guest's failover record in the ledger, the replicated cluster state.
// A pair is a protected guest together with its replicas.

// wantedStart applies an operator's --priority and --after to a pair's current start order, and returns the result. It returns
// an error if the new order is not valid.
func (l *Controller) wantedStart(v *ft.View, pair string, current ft.StartOrder, spec wire.StartSpec) (ft.StartOrder, error) {
	if spec == (wire.StartSpec{}) {
		return current, nil
	}
	if spec.After != nil {
		var pairs []string
		for _, guest := range *spec.After {
			name := pair // If the guest names itself, Check refuses that below.
			if protected := findProtected(v, guest); protected != nil {
				name = protected.Pair
			} else if ft.PairName(guest) != pair {
				return current, badInput("--after %q: there is no such protected guest", guest)
			}
			pairs = append(pairs, name)
		}
		spec.After = new(slices.Compact(slices.Sorted(slices.Values(pairs))))
	}
	order := spec.Applied(current)
	if err := leader.StartOrders(l.Voter.Ledger().FailoverRecords).Check(pair, order, v.Snapshot.Called); err != nil {
		return current, badInput("%v", err)
	}
	return order, nil
}

// setStart writes a pair's start order to the ledger. The pair must already have a failover record.
func (l *Controller) setStart(ctx context.Context, pair string, order ft.StartOrder) error {
	if err := l.Write(ctx, ledger.Entry{Kind: ledger.EntryObserved, Starts: []ft.StartChange{{Pair: pair, Start: order}}}); err != nil {
		return writeFault(err, "the start order of the guest was changed")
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
	record := l.failoverRecord(pair)
	// Count is the record's version, and 0 if there is no record.
	if record.Revision == 0 {
		return resp, &ft.Fault{Code: ft.FaultUnavailable, Text: "the cluster state has no record of " + v.Snapshot.Called(pair) + " yet", Hint: "try again when it is running", NotApplied: true}
	}
	if resp.Start, err = l.wantedStart(v, pair, record.Start, r.Start); err != nil || r.Check {
		return resp, err
	}
	if err := l.setStart(ctx, pair, resp.Start); err != nil {
		return resp, err
	}
	if order := resp.Start.Text(v.Snapshot.Called); order != record.Start.Text(v.Snapshot.Called) {
		l.recordCommand(ctx, r.By, ft.Event{Pair: pair, Text: fmt.Sprintf("%s starts with %s", v.Snapshot.Called(pair), order)})
	}
	return resp, nil
}
