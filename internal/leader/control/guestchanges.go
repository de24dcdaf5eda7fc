package control

import (
	"context"
	"errors"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/assess"
	"ftagent/internal/leader/control/backups"
	"ftagent/internal/leader/control/loop"
)

// startEventsMax is the number of changed start orders above which a request gets one event, instead of one for each guest. A
// large file would otherwise displace all other events.
const startEventsMax = 20

// ChangeGuests changes the start orders and the hosts of many protected guests. It builds one view for all of them, and stores all
// start orders in one ledger entry. A change that is refused does not affect the others.
func (b API) ChangeGuests(ctx context.Context, r wire.GuestChanges) (wire.GuestsChanged, error) {
	l, err := b.leading()
	if err != nil {
		return wire.GuestsChanged{}, err
	}
	v := l.View()
	orders := assess.StartOrders(l.Voter.Ledger().FailoverRecords)
	resp := wire.GuestsChanged{Results: make([]wire.GuestChanged, len(r.Guests))}
	var starts []ft.StartChange
	for i, change := range r.Guests {
		order, note, err := l.changeGuest(ctx, &v, orders, change, r.By)
		if fault, isFault := errors.AsType[*ft.Fault](err); isFault && fault.Code != ft.FaultUnavailable {
			resp.Results[i].Fault = fault
			continue
		}
		if err != nil {
			return resp, err
		}
		resp.Results[i].Note = note
		if change.Start != (ft.StartSpec{}) {
			orders[change.Pair] = order
			starts = append(starts, ft.StartChange{Pair: change.Pair, Start: order})
		}
	}
	if len(starts) == 0 || api.IsDryRun(ctx) {
		return resp, nil
	}
	entry := ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: ft.AuditInfo{By: r.By}, Starts: starts, Events: startEvents(&v, starts)}
	return resp, loop.WriteFault(l.Write(ctx, entry), "the start orders were changed")
}

// changeGuest changes the hosts of one guest, and returns its validated start order, which the caller must store.
func (l *Controller) changeGuest(ctx context.Context, v *ft.View, orders ft.StartOrders, change wire.GuestChange, by string) (order ft.StartOrder, note string, err error) {
	record := l.FailoverRecord(change.Pair)
	if record.Revision == 0 {
		return order, "", noRecordYet(v, change.Pair)
	}
	if record.UUID != change.UUID || record.Unprotected {
		return order, "", reasons.ProtectionHasEnded.With(v.Snapshot.Called(change.Pair)).Fault(ft.FaultRefused).Unapplied()
	}
	if order, err = checkedStart(v, orders, ft.StartChange{Pair: change.Pair, Start: record.Start}, change.Start); err != nil {
		return order, "", err
	}
	resp, err := l.changeHosts(ctx, v, change.Pair, wire.ProtectRequest{OptionsChange: ft.OptionsChange{Hosts: change.Hosts}, By: by})
	return order, resp.Note, err
}

func startEvents(v *ft.View, starts []ft.StartChange) (events []ft.Event) {
	if len(starts) > startEventsMax {
		return backups.OperatorEvent("the start orders of %d guests are changed", len(starts))
	}
	for _, change := range starts {
		events = append(events, startEvent(v, change))
	}
	return events
}
