package reported

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
)

// WhyClosed returns why a host accepts no guests, or no reason if it does. h is nil for a host that is gone.
func WhyClosed(h *ft.Host, name ft.HostID) ft.Reason {
	if h == nil {
		return reasons.HostGone.With(name)
	}
	if e, why := h.Closed(); e != ft.ExcludedNot {
		return reasons.HostClosed.With(name, why)
	}
	return ft.Reason{}
}

// StateOf returns the state of a host in the view's snapshot. An unknown host counts as dead.
func StateOf(v *ft.View, id ft.HostID) ft.HostState {
	if h := HostByName(v, id); h != nil {
		return h.State
	}
	return ft.StateDead
}

// HostByName returns a host of the view's snapshot, or nil.
func HostByName(v *ft.View, id ft.HostID) *ft.Host {
	for i := range v.Snapshot.Hosts {
		if v.Snapshot.Hosts[i].Name == id {
			return &v.Snapshot.Hosts[i]
		}
	}
	return nil
}

// DomainOf returns the fault domain of a host at a level, or an empty string if the host is unknown.
func DomainOf(v *ft.View, id ft.HostID, at ft.Level) ft.Domain {
	if h := HostByName(v, id); h != nil {
		return h.Domain(at)
	}
	return ""
}

// WholeOf returns the view from which to read what depends on all guests.
func WholeOf(v *ft.View) *ft.View {
	if v.Whole != nil {
		return &v.Whole.View
	}
	return v
}

// IsReporting reports whether a host is alive, has sent a recent report, and has a working libvirt, so that its list of guests
// is current. h may be nil.
func IsReporting(h *ft.HostView) bool { return HasReported(h) && h.Detail == "" }

// HasReported reports whether a host is alive and has sent a recent report with a list of its guests. Unlike with IsReporting,
// the list may be out of date because libvirt has stopped answering. h may be nil.
func HasReported(h *ft.HostView) bool {
	if h == nil || h.State != ft.StateAlive {
		return false
	}
	return h.Known && h.Fresh
}

// OrDead returns h, or a placeholder for a dead host of the given name if h is nil.
func OrDead(h *ft.HostView, name ft.HostID) *ft.HostView {
	if h == nil {
		return &ft.HostView{Host: name, State: ft.StateDead}
	}
	return h
}

// CheckUpgraded returns a refusal if an agent must be upgraded before the pair can get a replica on the host
// to, or be switched over to it. Otherwise it returns nil.
func CheckUpgraded(v *ft.View, p *ft.Pair, to ft.HostID) *ft.Refusal {
	if p.Waits != "" {
		return reasons.UpgradeBlocksMoves.With(p.Called(), p.Waits).Refusal(ft.RefusedVersion)
	}
	if h := v.Host(to); h != nil {
		return ft.Unable{Unsupported: h.Unsupported}.Refusal(to, p.Mechanism)
	}
	return nil
}

// SomeUnreported reports whether any host has never reported its guests to this leader. An instance that is not seen may then
// be on that host.
func SomeUnreported(hosts []ft.HostView) bool {
	return slices.ContainsFunc(hosts, func(h ft.HostView) bool { return !h.Known })
}
