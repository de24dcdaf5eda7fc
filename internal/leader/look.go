package leader

import (
	"slices"
	"sort"
	"strings"

	"ftagent/internal/ft"
)

// This file has small look-ups in the view, which is the leader's picture of the cluster, and in the running plan. A pair is a
// protected guest together with its secondaries.

// pairOfRun returns a pair as it was when the running plan was made, or nil if the plan does not move it.
func (d *decision) pairOfRun(name string) *ft.Pair {
	return ft.PairByName(d.run.Pairs, name)
}

// pairNow returns a pair as it is in the current view, or nil if the view does not have it.
func (d *decision) pairNow(name string) *ft.Pair {
	pairs := d.view.Snapshot.Pairs
	i, found := sort.Find(len(pairs), func(i int) int { return strings.Compare(name, pairs[i].Name) })
	if !found {
		return nil
	}
	return &pairs[i]
}

func hostByName(v *ft.View, id ft.HostID) *ft.Host {
	for i := range v.Snapshot.Hosts {
		if v.Snapshot.Hosts[i].Name == id {
			return &v.Snapshot.Hosts[i]
		}
	}
	return nil
}

func domainOf(v *ft.View, id ft.HostID, at ft.Level) ft.Domain {
	if h := hostByName(v, id); h != nil {
		return h.Domain(at)
	}
	return ""
}

// runsOn reports whether the host reports the guest as its own. The paused copy that a destination
// holds during a migration does not count.
func runsOn(h *ft.HostView, uuid string) bool {
	g := h.Guest(uuid)
	if !h.Known || g == nil {
		return false
	}
	return g.State.Active() && g.State != ft.GuestIncoming
}

// uuidOfPair returns the UUID of the guest that a pair's moves are about.
func uuidOfPair(p *ft.Pair) string {
	return ft.Order{Pair: *p}.GuestUUID()
}

// usesMemoryOn reports whether the guest uses memory on the host, whether it is still arriving or has
// arrived.
func usesMemoryOn(h *ft.HostView, uuid string) bool {
	g := h.Guest(uuid)
	return g != nil && g.State.Active()
}

// sameInstance reports whether both instances exist, and are the same guest on the same host.
func sameInstance(a, b *ft.Instance) bool {
	if a == nil || b == nil {
		return false
	}
	return a.Host == b.Host && a.UUID == b.UUID
}

// hostsWhere returns the hosts of a snapshot that meet a condition.
func hostsWhere(snapshot ft.Snapshot, matches func(*ft.Host) bool) map[ft.HostID]bool {
	hosts := map[ft.HostID]bool{}
	for i := range snapshot.Hosts {
		if matches(&snapshot.Hosts[i]) {
			hosts[snapshot.Hosts[i].Name] = true
		}
	}
	return hosts
}

func isDraining(h *ft.Host) bool { return h.Draining }

// hasSecondaryAmong reports whether a pair has a secondary on any of the given hosts.
func hasSecondaryAmong(p *ft.Pair, hosts map[ft.HostID]bool) bool {
	return slices.ContainsFunc(p.Secondaries, func(h ft.Instance) bool { return hosts[h.Host] })
}
