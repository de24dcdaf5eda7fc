package control

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/control/lookup"
	"ftagent/internal/monitor/summary"
)

// Configuration returns what operators have requested of the cluster. The status supplies the names of the guests. The ledger (the
// replicated cluster state) has all values for rules and protected guests, so they stay the same while a host is lost. Groups and
// replicated pairs are only in the metadata that the hosts report.
func (b API) Configuration(context.Context) (wire.Configuration, error) {
	l, err := b.leading()
	if err != nil {
		return wire.Configuration{}, err
	}
	committed := l.Voter.Ledger()
	view := l.View()
	status := l.userStatus(view, committed)
	all := wire.Configuration{Settings: committed.Settings, Rules: committed.Rules, ExemptPatterns: committed.ExemptPatterns, Incomplete: summary.Incomplete(status.GuestCount)}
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
	all.Groups = configuredGroups(&view)
	all.Pairs = configuredPairs(&view)
	all.Guests = withUnlistedGuests(all.Guests, &committed, &view)
	for i := range all.Guests {
		guest := &all.Guests[i]
		guest.Exempt = !guest.IsProtected() && committed.RuleGuests[guest.UUID].Stage == ft.RuleExempt
		guest.Unreachable = !isOnline(view.Host(guest.Host))
		for _, pair := range committed.FailoverRecord(guest.Pair).Start.After {
			if uuid, isProtected := uuidOfPair[pair]; isProtected {
				guest.After = append(guest.After, uuid)
			}
		}
	}
	return all, nil
}

// configuredGuest returns what operators have requested for a guest, except for the guests that start before it.
func configuredGuest(committed *ledger.Ledger, v *ft.View, status *overview.GuestStatus) wire.ConfiguredGuest {
	record := committed.FailoverRecord(status.Pair)
	guest := wire.ConfiguredGuest{Name: status.Name, UUID: cmp.Or(status.UUID, record.UUID), Host: status.Host}
	var kind ft.Mechanism
	_ = kind.UnmarshalText([]byte(status.Kind)) // A guest without protection, or in a group, has no mechanism.
	if !kind.IsMirroredOrCOLO() || committed.HasEnded(status.Pair) {
		return guest
	}
	guest.Pair = status.Pair
	guest.Kind = kind
	guest.Replicas = max(record.Replicas, 1)
	if round := committed.Controls.Maintenance; guest.Replicas == 2 && !round.Over() && slices.Contains(round.Temporary, status.Pair) {
		guest.Replicas = 1 // No operator has requested the temporary replica.
	}
	guest.Priority = record.Start.Priority
	guest.Hosts = record.Hosts
	guest.Settings = settingsOf(lookup.GuestOn(v, guest.Host, guest.UUID), record.LastKnown)
	guest.Unrequested = status.Replica == "" && needsReplicaRequest(committed, v, record)
	return guest
}

// settingsOf returns the settings of a protected guest, or nil if they are unknown. It prefers the report, which may be nil,
// because the ledger follows it with a delay.
func settingsOf(reported *ft.Guest, lastKnown ft.LastKnownGuest) *ft.PairSettings {
	switch {
	case reported != nil && reported.Pair != nil:
		settings := reported.Pair.Settings()
		settings.Autostart = reported.StartsWithHost()
		return &settings
	case lastKnown.Settings.Mechanism.IsMirroredOrCOLO():
		return &lastKnown.Settings
	}
	return nil
}

// isOnline reports whether a host, which may be nil, is alive and has reported its guests.
func isOnline(h *ft.HostView) bool { return h != nil && h.State == ft.StateAlive && h.Known }

// withUnlistedGuests adds the guests that the status does not list: the standbys of replicated pairs, and the exempt guests of
// hosts that have not reported to this leader.
func withUnlistedGuests(guests []wire.ConfiguredGuest, committed *ledger.Ledger, v *ft.View) []wire.ConfiguredGuest {
	isListed := map[string]bool{}
	for i := range guests {
		isListed[guests[i].UUID] = true
	}
	add := func(guest wire.ConfiguredGuest) {
		if !isListed[guest.UUID] {
			isListed[guest.UUID] = true
			guests = append(guests, guest)
		}
	}
	for _, instance := range instancesOf(v, isInReplicatedPair) {
		add(wire.ConfiguredGuest{Name: instance.Domain, UUID: instance.Uuid, Host: instance.Host})
	}
	for _, uuid := range slices.Sorted(maps.Keys(committed.RuleGuests)) {
		remembered := committed.RuleGuests[uuid]
		host := v.Host(remembered.Host)
		isUnreported := host == nil || !host.Known
		if remembered.Name != "" && isUnreported && !committed.Controls.Forgot(remembered.Host) {
			add(wire.ConfiguredGuest{Name: remembered.Name, UUID: uuid, Host: remembered.Host})
		}
	}
	return guests
}

func isInReplicatedPair(g *ft.Guest) bool { return g.Pair != nil && !lookup.IsCopy(g) }

func configuredGroups(v *ft.View) (groups []ft.GroupMetadata) {
	for _, g := range v.Snapshot.Groups {
		group := ft.GroupMetadata{Name: g.Name, Keep: g.Keep, SeparateBy: g.SeparateBy}
		for _, m := range g.Members {
			group.Members = append(group.Members, ft.GroupGuest{UUID: m.UUID, Name: m.Domain, Pinned: m.Pinned})
		}
		groups = append(groups, group)
	}
	return groups
}

// configuredPairs returns the replicated pairs. It reads the guests' metadata, because the snapshot omits a guest that is shut off.
func configuredPairs(v *ft.View) (pairs []wire.ConfiguredPair) {
	guestsOf := map[string][]*ft.Guest{}
	for h := range v.Hosts {
		for i := range v.Hosts[h].Guests {
			if g := &v.Hosts[h].Guests[i]; isInReplicatedPair(g) {
				guestsOf[g.Pair.Name] = append(guestsOf[g.Pair.Name], g)
			}
		}
	}
	for i := range v.Snapshot.Pairs {
		p := &v.Snapshot.Pairs[i]
		if p.Mechanism.IsMirroredOrCOLO() {
			continue
		}
		guests := guestsOf[p.Name]
		pair := wire.ConfiguredPair{Name: p.Name, Primary: onlyGuestAs(ft.RolePrimary, guests), Secondary: onlyGuestAs(ft.RoleSecondary, guests)}
		if len(guests) > 0 {
			pair.Settings = guests[0].Pair.Settings()
		}
		pairs = append(pairs, pair)
	}
	return pairs
}

// onlyGuestAs returns the UUID of the guest that has a role, or an empty string if there is none or there are several.
func onlyGuestAs(role ft.Role, guests []*ft.Guest) (uuid string) {
	for _, g := range guests {
		if g.Pair.Role != role {
			continue
		}
		if uuid != "" && uuid != g.UUID {
			return ""
		}
		uuid = g.UUID
	}
	return uuid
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
