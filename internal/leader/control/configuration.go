package control

import (
	"cmp"
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
)

// Configuration returns what operators have requested of the cluster. The status supplies the names of the guests. All requested
// values come from the ledger (the replicated cluster state), so they stay the same while a guest is down or its host is lost.
func (b API) Configuration(context.Context) (wire.Configuration, error) {
	l, err := b.leading()
	if err != nil {
		return wire.Configuration{}, err
	}
	committed := l.Voter.Ledger()
	view := l.View()
	status := l.userStatus(view, committed)
	all := wire.Configuration{Settings: committed.Settings, Rules: committed.Rules, Incomplete: summary.Incomplete(status.GuestCount)}
	uuidOfPair := map[string]string{}
	for i := range status.Guests {
		guest := configuredGuest(&committed, &view, &status.Guests[i])
		if guest.UUID == "" {
			continue
		}
		all.Guests = append(all.Guests, guest)
		if guest.IsProtected() {
			uuidOfPair[guest.Pair] = guest.UUID
		}
	}
	for i := range all.Guests {
		guest := &all.Guests[i]
		for _, pair := range committed.FailoverRecord(guest.Pair).Start.After {
			if uuid, isProtected := uuidOfPair[pair]; isProtected {
				guest.After = append(guest.After, uuid)
			}
		}
	}
	return all, nil
}

// configuredGuest returns what operators have requested for a guest, except for the guests that start before it.
func configuredGuest(committed *ledger.Ledger, v *ft.View, status *ft.GuestStatus) wire.ConfiguredGuest {
	record := committed.FailoverRecord(status.Pair)
	guest := wire.ConfiguredGuest{Name: status.Name, UUID: cmp.Or(status.UUID, record.UUID), Host: status.Host}
	var kind ft.Mechanism
	_ = kind.UnmarshalText([]byte(status.Kind)) // A guest without protection, or in a group, has no mechanism.
	if !kind.IsMirroredOrCOLO() || committed.HasEnded(status.Pair) {
		guest.Exempt = committed.RuleGuests[guest.UUID].Stage == ft.RuleExempt
		return guest
	}
	guest.Pair = status.Pair
	guest.Kind = kind
	guest.Replicas = max(record.Replicas, 1)
	guest.Priority = record.Start.Priority
	guest.Hosts = record.Hosts
	guest.Unrequested = status.Replica == "" && needsReplicaRequest(committed, v, record)
	return guest
}

// needsReplicaRequest reports whether the leader will not give a guest without a replica one automatically. That is the case if the
// last request has failed or was cancelled, or if the command that protected the guest was killed before it made a request.
func needsReplicaRequest(committed *ledger.Ledger, v *ft.View, record ft.FailoverRecord) bool {
	request := committed.Request(record.Pair)
	protected := v.ProtectedPair(record.Pair)
	if request.Open() || protected == nil {
		return false
	}
	neverHadReplica := protected.Protection.Generation <= max(record.LastKnown.BeganGeneration, record.LastKnown.EndedGeneration)
	return neverHadReplica || request.State == ft.RequestUnplaced || request.State == ft.RequestWithdrawn
}
