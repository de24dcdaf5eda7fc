package leader

import (
	"fmt"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/uptime"
)

// A host that was lost together with the previous leader has never reported to this one. This file adds its guests to the status
// from the ledger's record of the guests. No decision depends on them.

// withRememberedGuests completes the statuses of the guests that hosts have reported.
func (b *publisher) withRememberedGuests(guests []ft.GuestStatus) []ft.GuestStatus {
	for _, old := range b.decision.state.Ledger.Uptime.Guests {
		if old.Current.State == uptime.Absent || old.Pair != "" || !b.isUnreported(old.Host) {
			continue
		}
		if len(b.byUUID[old.ID]) > 0 && slices.ContainsFunc(guests, func(g ft.GuestStatus) bool { return g.UUID == old.ID && g.State != ft.ServiceOff }) {
			continue // It has moved.
		}
		if old.Group != "" || len(b.byUUID[old.ID]) > 0 { // The status lists the member without a host, or another definition of the guest.
			guests = slices.DeleteFunc(guests, func(g ft.GuestStatus) bool {
				return g.UUID == old.ID || g.Host == "" && g.Group == old.Group && g.Name == old.Name
			})
		}
		guests = append(guests, b.rememberedStatus(old))
	}
	return guests
}

// isUnreported reports whether a host may have guests that it has not reported to this leader.
func (b *publisher) isUnreported(host ft.HostID) bool {
	view := b.decision.view.Host(host)
	return host != "" && (view == nil || !view.Known) && !b.decision.isForgotten(host)
}

func (b *publisher) rememberedStatus(old *uptime.Guest) ft.GuestStatus {
	guest := ft.GuestStatus{Name: old.Name, UUID: old.ID, Host: old.Host, Protection: ft.ProtectionLevelNone}
	if old.Group != "" {
		guest.Kind = kindGroup
		guest.Group, guest.Protection = old.Group, ft.ProtectionLevelDegraded
	} else {
		guest.Ignored = ft.GuestPatterns(b.decision.state.Settings.Ignore).Matches(old.Name)
	}
	switch {
	case old.Current.State == uptime.Stopped:
		guest.State = ft.ServiceOff
	case !b.markUnpairedIfHostUnreachable(&guest):
		guest.State, guest.Reason = ft.ServiceUnknown, fmt.Sprintf("its host, %s, has not reported to this leader", old.Host)
	}
	return guest
}

// unreportedHosts returns the hosts that have not reported to this leader, and whose guests the record does not have either. Only
// the number of their unprotected guests is known, from gossip.
func (b *publisher) unreportedHosts() (all []ft.UnheardHost) {
	for _, h := range b.decision.view.Hosts {
		if !h.Known && !isRecorded(b.decision.state.Ledger.Uptime, h.Host) {
			guest := ft.GuestStatus{Host: h.Host, State: ft.ServiceUnknown}
			b.markIfHostUnreachable(&guest)
			all = append(all, ft.UnheardHost{Host: h.Host, State: guest.State, Guests: h.Ordinary})
		}
	}
	return all
}
