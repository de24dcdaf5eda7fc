package control

import (
	"cmp"
	"context"
	"slices"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/allowedhosts"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/leader/control/loop"
)

// This file stores a guest's allowed hosts and its preferred host in the ledger, the replicated cluster state. No host is
// involved, so both can be changed while the guest is shut off or down.

// changeHosts applies the hosts of a request to a protected guest, and describes the result, also in a dry run. The response has
// no Target if pair is empty or the request names no hosts.
func (l *Controller) changeHosts(ctx context.Context, v *ft.View, pair string, r wire.ProtectRequest) (wire.OperationResponse, error) {
	if pair == "" || r.Hosts == (ft.HostsSpec{}) {
		return wire.OperationResponse{}, nil
	}
	change, err := l.hostsChangeOf(v, pair, r)
	if err != nil {
		return wire.OperationResponse{}, err
	}
	hosts := l.FailoverRecord(pair).Hosts
	if change != nil {
		hosts = change.Spec().Applied(hosts)
	}
	described := r.Hosts
	described.Allowed, described.Preferred = &hosts.Allowed, &hosts.Preferred
	resp := wire.OperationResponse{Changed: change != nil, Target: pair, Text: r.Guest + " " + described.Text()}
	var note ft.Reason
	if p := ft.PairByName(v.Snapshot.Pairs, pair); p != nil {
		note = outsideAllowedNote(&v.Snapshot, *p, hosts.Allowed)
	}
	isExcluded := func(h ft.Host) bool { return h.Name == hosts.Preferred && !hosts.Allowed.Permits(&h) }
	if slices.ContainsFunc(v.Snapshot.Hosts, isExcluded) {
		note = ft.JoinReasons("; ", note, reasons.PreferredHostExcluded.With(hosts.Preferred))
	}
	resp.Note = note.String()
	if api.IsDryRun(ctx) {
		return resp, nil
	}
	return resp, l.storeHosts(ctx, v, change, r.By)
}

// pairOfUnreportedGuest returns the pair of a protected guest that only the ledger knows, because it is lost or was deleted. An
// operator must be able to change its allowed hosts, or it could not be restored while they are all lost. The result is empty if
// there is no such guest, or if a host reports another guest with that name.
func (l *Controller) pairOfUnreportedGuest(v *ft.View, name string) string {
	for _, host := range v.Hosts {
		if slices.ContainsFunc(host.Guests, func(g ft.Guest) bool { return g.Name == name && !lookup.IsCopy(&g) }) {
			return ""
		}
	}
	for _, record := range l.Voter.Ledger().FailoverRecords {
		if record.LastKnown.Protected() && cmp.Or(record.LastKnown.Name, record.Pair) == name {
			return record.Pair
		}
	}
	return ""
}

// wantedHosts validates a request for allowed and preferred hosts, and returns the values that would result. Of guest,
// it uses only the separation.
func (l *Controller) wantedHosts(v *ft.View, guest ft.Pair, current ft.GuestHosts, guestHost ft.HostID, spec ft.HostsSpec) (ft.GuestHosts, error) {
	if spec == (ft.HostsSpec{}) {
		return current, nil
	}
	return allowedhosts.WantedHosts(allowedhosts.HostsFor(v, l.Voter.Ledger().Controls, guest), current, guestHost, spec)
}

// hostsChangeOf validates a request for a protected guest, and returns the change to store. It returns nil if the guest already
// has the requested values.
func (l *Controller) hostsChangeOf(v *ft.View, pair string, r wire.ProtectRequest) (*ledger.HostsChange, error) {
	record := l.FailoverRecord(pair)
	guest := ft.Pair{Separation: r.Separation, SeparateBy: r.SeparateBy}
	if !r.SetsSeparation() {
		guest = *cmp.Or(ft.PairByName(v.Snapshot.Pairs, pair), &guest)
	}
	wanted, err := l.wantedHosts(v, guest, record.Hosts, record.Host, r.Hosts)
	if err != nil {
		return nil, err
	}
	change := ledger.NewHostsChange(pair, record.UUID, record.Hosts.ChangeTo(wanted))
	if change == nil {
		return nil, nil
	}
	if record.Revision == 0 {
		return nil, noRecordYet(v, pair)
	}
	return change, nil
}

// noRecordYet returns the refusal to change a guest that has no failover record.
func noRecordYet(v *ft.View, pair string) error {
	return reasons.GuestNotRecordedYet.With(v.Snapshot.Called(pair)).Fault(ft.FaultUnavailable).Unapplied()
}

// storeHosts commits a change, which may be nil, together with an event that describes it.
func (l *Controller) storeHosts(ctx context.Context, v *ft.View, change *ledger.HostsChange, by string) error {
	if change == nil {
		return nil
	}
	event := ft.Event{Kind: ft.EventOperator, Pair: change.Pair, Text: v.Snapshot.Called(change.Pair) + " " + change.Spec().Text()}
	entry := ledger.Entry{Kind: ledger.EntryObserved, AuditInfo: ft.AuditInfo{By: by}, Hosts: change, Events: []ft.Event{event}}
	return loop.WriteFault(l.Write(ctx, entry), "the allowed and preferred hosts were changed")
}

// outsideAllowedNote names the copies of a guest that a restriction excludes. It returns no reason if there are none.
func outsideAllowedNote(s *ft.Snapshot, pair ft.Pair, allowed ft.AllowedHosts) ft.Reason {
	pair.AllowedHosts = allowed
	hosts := pair.DisallowedHosts(s.Hosts)
	if len(hosts) == 0 {
		return ft.Reason{}
	}
	return reasons.CopiesToMoveToAllowedHosts.With(allowedhosts.DescribeOutside("it", &pair, hosts))
}

// firstHostsChange returns the change that accompanies the beginning of a guest's protection. It returns nil if the guest has the
// ledger's defaults: it is not restricted, prefers its own host, and may have clients.
func firstHostsChange(pair string, guest ft.Instance, validated ft.HostsSpec) *ledger.HostsChange {
	defaults := ft.GuestHosts{Preferred: guest.Host}
	return ledger.NewHostsChange(pair, guest.UUID, defaults.ChangeTo(validated.Applied(defaults)))
}

// changeProtected answers a request to protect a guest that is already protected. It applies the start order and the hosts of the
// request, so that repeating a request gives the same result as the first one.
func (l *Controller) changeProtected(ctx context.Context, v *ft.View, pair string, r wire.ProtectRequest) (resp wire.Protecting, err error) {
	change, err := l.hostsChangeOf(v, pair, r)
	if err != nil {
		return resp, err
	}
	if r.Start != (ft.StartSpec{}) {
		resp, err = l.changeStartOrder(ctx, v, pair, r)
	} else {
		resp, err = l.protectAgain(ctx, v, pair, r)
	}
	if err != nil || r.Check {
		return resp, err
	}
	return resp, l.storeHosts(ctx, v, change, r.By)
}
