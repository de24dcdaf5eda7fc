package status

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/uptime"
	"ftagent/internal/leader"
)

// A host that was lost together with the previous leader has never reported to this one. This file adds its guests to the status
// from the ledger's record of the guests. The only decision that depends on them is the restore of such a guest.

// withRememberedGuests completes the statuses of the guests that hosts have reported.
func (b *publisher) withRememberedGuests(guests []overview.GuestStatus) []overview.GuestStatus {
	for _, old := range b.cluster.State.Ledger.Uptime.Guests {
		if old.Current.State == uptime.Absent || old.Pair != "" || !b.isUnreported(old.Host) {
			continue
		}
		if len(b.byUUID[old.ID]) > 0 && slices.ContainsFunc(guests, func(g overview.GuestStatus) bool { return g.UUID == old.ID && g.State != overview.ServiceOff }) {
			continue // It has moved.
		}
		if old.Group != "" || len(b.byUUID[old.ID]) > 0 { // The status lists the member without a host, or another definition of the guest.
			guests = slices.DeleteFunc(guests, func(g overview.GuestStatus) bool { return g.UUID == old.ID })
		}
		guests = append(guests, b.rememberedStatus(old))
	}
	b.blameRememberedSecondaries(guests)
	return guests
}

// blameRememberedSecondaries names the dead host on which the missing secondary of a replicated pair was last seen.
func (b *publisher) blameRememberedSecondaries(guests []overview.GuestStatus) {
	for i := range guests {
		g := &guests[i]
		lacksSecondary := g.State == overview.ServiceRunning && g.Replica == "" && g.Cause == ""
		if old := b.cluster.State.Ledger.Uptime.Guest(uptime.IDOf(g)); lacksSecondary && old != nil {
			if b.isUnreported(old.Secondary) && b.stateOf(old.Secondary) == ft.StateDead {
				g.Cause = old.Secondary
			}
		}
	}
}

// isUnreported reports whether a host may have guests that it has not reported to this leader.
func (b *publisher) isUnreported(host ft.HostID) bool {
	view := b.cluster.View.Host(host)
	hasReported := view != nil && view.Known
	return host != "" && !hasReported && !b.cluster.IsForgotten(host)
}

// countAsDeadIfUnlisted makes stateOf report a guest's host as dead if the status does not list it. Such a host was forgotten, died
// before the leader's agent started, or has been dead for longer than gossip remembers.
func (b *publisher) countAsDeadIfUnlisted(host ft.HostID) {
	if host != "" && b.hosts[host] == nil {
		b.hosts[host] = &overview.HostStatus{Host: ft.Host{Name: host, State: ft.StateDead}}
	}
}

func (b *publisher) rememberedStatus(old *uptime.Guest) overview.GuestStatus {
	if b.cluster.View.Unsettled.IsZero() { // Until then, a leader that has just started may still discover the host.
		b.countAsDeadIfUnlisted(old.Host)
	}
	guest := overview.GuestStatus{Name: old.Name, UUID: old.ID, Host: old.Host, Protection: overview.ProtectionLevelNone}
	if old.Group != "" {
		guest.Kind = kindGroup
		guest.Group, guest.Protection = old.Group, overview.ProtectionLevelDegraded
	} else {
		guest.Ignored = ft.GuestPatterns(b.cluster.State.Settings.Ignore).Matches(old.Name)
	}
	switch {
	case old.Current.State == uptime.Stopped:
		guest.State = overview.ServiceOff
		if b.stateOf(old.Host) == ft.StateDead {
			b.recordLoss(&guest)
		}
	case !b.markUnpairedIfHostUnreachable(&guest):
		guest.State = overview.ServiceUnknown
		guest.SetReason(reasons.HostUnreported.With(old.Host))
	case guest.State == overview.ServiceDown:
		b.recordLoss(&guest)
	}
	return guest
}

// unreportedHosts returns the hosts that have never reported their guests to this leader. Gossip has the number of their
// unprotected guests, which may include some that the record does not have.
func (b *publisher) unreportedHosts() (all []overview.UnheardHost) {
	record := b.cluster.State.Ledger.Uptime
	for _, h := range b.cluster.View.Hosts {
		if h.Known {
			continue
		}
		guest := overview.GuestStatus{Host: h.Host, State: overview.ServiceUnknown}
		b.markUnpairedIfHostUnreachable(&guest)
		unnamed := h.Ordinary
		for _, old := range record.RunningOn(h.Host) {
			unnamed -= leader.OneIf(old.Pair == "" && old.Group == "")
		}
		all = append(all, overview.UnheardHost{Host: h.Host, State: guest.State, Guests: max(0, unnamed), Remembered: record.Hosts[h.Host].Boot != "" && unnamed <= 0})
	}
	return all
}
