package assess

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ownership"
	"ftagent/internal/leader/reported"
)

// RivalHostOf returns a host on which the guest would keep running beside the instance that a failover starts, or an empty
// string. The failover's source is no rival in a drill or a switchover, which pauses the guest itself. Nor is it a rival if its
// writes go through the relay to the replica. The guest then runs only under a short lease from the replica's host, and the
// target waits until that lease has expired.
func RivalHostOf(v *ft.View, record ownership.Guest, f ft.Failover) ft.HostID {
	return reported.ActiveOn(v, f.UUID, func(s reported.Instance) bool {
		host := s.Host.Host
		if host == f.To {
			return true
		}
		if host == f.From && (f.Kind().Planned() || s.BehindRelay(f)) {
			return true
		}
		return reported.IsPausedPrimary(s.Guest) && (host == f.From || s.StaleIn(record))
	})
}

// ServedElsewhere returns a host other than holder.Host that reports the guest as active and not as a secondary, or an empty
// string. It uses the reports because the ledger may not know that instance: the pair may have been failed over, unprotected
// and protected again. It ignores an old primary that is known not to serve.
func ServedElsewhere(v *ft.View, record ownership.Guest, holder ft.LeaseHolder) ft.HostID {
	for i := range v.Hosts {
		hv := &v.Hosts[i]
		if hv.Host == holder.Host {
			continue
		}
		g := hv.Guest(holder.UUID)
		if g == nil || !g.State.Active() || g.IsReplica() {
			continue
		}
		if !hasStoppedServing((reported.Instance{Host: hv, Guest: g}), record) {
			return hv.Host
		}
	}
	return ""
}

// hasStoppedServing reports whether an active domain is an old primary that the guest has left, and that is paused or on a dead
// host. A paused one is terminated only once its successor serves (see Claim.mayRetire), so the successor must not wait for it.
func hasStoppedServing(s reported.Instance, record ownership.Guest) bool {
	if reported.IsPausedPrimary(s.Guest) && s.StaleIn(record) && record.Lists(s.Host.Host) {
		return true
	}
	return s.Host.State == ft.StateDead && leftBehindIn(s, record)
}

// leftBehindIn reports whether a copy is an old primary that the record of its guest lists as stale.
func leftBehindIn(s reported.Instance, record ownership.Guest) bool {
	return reported.IsPrimary(s.Guest) && s.StaleIn(record) && slices.Contains(record.HostsWith(ownership.Stale), s.Host.Host)
}
