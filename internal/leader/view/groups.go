package view

import (
	"cmp"
	"maps"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/ledger"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader"
)

// groupsOf builds the groups from the metadata that the hosts report. A group is a set of guests that should be spread over
// fault domains, and each member stores the whole group's definition in its libvirt metadata. If these definitions differ, the
// newest version wins. A member has old metadata if its host was offline when the group was changed. removed lists the groups
// that an operator has removed, whose remaining metadata are ignored.
func groupsOf(hosts []ft.HostView, removed ledger.UnsetGroups) ([]ft.Group, []ft.Alarm) {
	newest := map[string]*ft.GroupMetadata{}
	var alarms []ft.Alarm
	for i := range hosts {
		for j := range hosts[i].Guests {
			g := &hosts[i].Guests[j]
			if g.GroupError != "" {
				alarms = append(alarms, ft.Alarm{Code: ft.AlarmMetadata, Host: hosts[i].Host, Text: reasons.MetadataFaulty.With(g.Name, hosts[i].Host, g.GroupError).String()})
			}
			m := g.Group
			if m == nil || removed.Voids(m) {
				continue
			}
			if newest[m.Name] == nil || m.Version > newest[m.Name].Version {
				newest[m.Name] = m
			}
		}
	}
	seen := seenMembers(hosts, newest)
	var out []ft.Group
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		g := ft.Group{Name: name, Keep: newest[name].Keep, SeparateBy: newest[name].SeparateBy}
		for _, guest := range newest[name].Members {
			m := ft.GroupMember{Instance: ft.Instance{Domain: guest.Name, UUID: guest.UUID}}
			if reported := seen[guest.UUID]; reported.rank > 0 {
				m = reported.GroupMember
			}
			m.Pinned = guest.Pinned
			g.Members = append(g.Members, m)
		}
		slices.SortFunc(g.Members, func(a, b ft.GroupMember) int {
			return cmp.Or(cmp.Compare(a.Domain, b.Domain), cmp.Compare(a.UUID, b.UUID))
		})
		out = append(out, g)
	}
	return out, alarms
}

// seenMember is a group member as one host reports it. If several hosts report the member, the report with the highest rank is
// used.
type seenMember struct {
	ft.GroupMember
	rank int // zero if no host reports the member
}

// seenMembers returns, by UUID, the members with the hosts where they are running or, if they are not
// running, were last seen. It goes through the guests of the cluster once, and not at all without groups.
func seenMembers(hosts []ft.HostView, newest map[string]*ft.GroupMetadata) map[string]seenMember {
	seen := map[string]seenMember{}
	for _, group := range newest {
		for _, m := range group.Members {
			seen[m.UUID] = seenMember{}
		}
	}
	if len(seen) == 0 {
		return nil
	}
	for i := range hosts {
		for j := range hosts[i].Guests {
			g := &hosts[i].Guests[j]
			best, member := seen[g.UUID]
			if !member || g.State == ft.GuestIncoming || isSecondary(g) {
				continue
			}
			// A running guest outranks a stopped one. Among running ones, a live host outranks a suspect one, and that outranks
			// a dead one, whose last report may be out of date.
			rank := 1
			if g.State.Active() {
				rank = 2 + 2*leader.OneIf(hosts[i].State != ft.StateDead) + leader.OneIf(hosts[i].State == ft.StateAlive)
			}
			if rank <= best.rank {
				continue
			}
			m := ft.GroupMember{Instance: ft.Instance{Domain: g.Name, Host: hosts[i].Host, UUID: g.UUID}, Demand: g.ResourcesUsed()}
			if !g.State.Active() {
				m.Down = g.State.String()
			}
			if g.Pair != nil {
				m.Pair = g.Pair.Name
			}
			seen[g.UUID] = seenMember{m, rank}
		}
	}
	return seen
}

// isSecondary reports whether a guest is the secondary of a mirrored or COLO pair.
func isSecondary(g *ft.Guest) bool {
	return g.Pair != nil && g.Pair.Mechanism.IsMirroredOrCOLO() && g.Pair.Role == ft.RoleSecondary
}
