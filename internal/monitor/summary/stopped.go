package summary

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// This file describes guests that are shut off. Such a guest provides no service, so its protection is judged by how many hosts
// have its data.

// LacksCopy reports whether a mirrored guest is shut off, and fewer hosts have its current data than was requested.
func LacksCopy(g *overview.GuestStatus) bool {
	return g.Copies != nil && len(g.Copies) < CopiesWanted(g)
}

// CopiesWanted returns how many hosts should have the data of a mirrored guest, including its own host.
func CopiesWanted(g *overview.GuestStatus) int { return 1 + max(1, g.Wanted) }

// lackOfCopies returns the warning for a guest for which LacksCopy is true.
func lackOfCopies(g *overview.GuestStatus) ft.Condition {
	text := joined(g.Name+" is missing a copy; "+g.Reason, "; ", g.Detail)
	switch {
	case g.Help.Line == "":
	case g.Recovery == overview.RecoveryRestore:
		text += ". To restore it, run " + g.Help.Line
	case g.Recovery == overview.RecoveryRepair:
		text += ": " + FormatCommand(g.Help)
	default:
		text += ". Run " + FormatCommand(g.Help)
	}
	return ft.Condition{Key: key(ft.ConditionPair, g.Pair, "copies"), Kind: ft.ConditionPair, Pair: g.Pair, Text: text}
}

// Stopped lists the shut-off guests that have data on a set of hosts.
type Stopped struct {
	Protected   []*overview.GuestStatus // mirrored or COLO guests whose own disks are on these hosts
	Unprotected []*overview.GuestStatus // other guests that are defined on these hosts
	Replicas    []*overview.GuestStatus // guests that have a replica on these hosts
}

// StoppedOn returns the shut-off guests that have data on the given hosts.
func StoppedOn(s *overview.Status, hosts []ft.HostID) (all Stopped) {
	there := func(h ft.HostID) bool { return slices.Contains(hosts, h) }
	for _, g := range Where(s, func(g *overview.GuestStatus) bool { return g.State == overview.ServiceOff }) {
		hasReplicas := g.Pair != "" && g.Kind != ft.MechanismReplicated.String()
		if there(g.Host) && hasReplicas {
			all.Protected = append(all.Protected, g)
		} else if there(g.Host) {
			all.Unprotected = append(all.Unprotected, g)
		}
		replicas := slices.DeleteFunc(slices.Concat(SetOfGuest(g).Hosts(), g.Copies), func(h ft.HostID) bool { return h == g.Host })
		if hasReplicas && slices.ContainsFunc(replicas, there) {
			all.Replicas = append(all.Replicas, g)
		}
	}
	return all
}

// Guests returns the guests that are defined on the hosts, protected or not.
func (s Stopped) Guests() []*overview.GuestStatus { return slices.Concat(s.Protected, s.Unprotected) }

// Starting returns the guests that start when their host boots.
func (s Stopped) Starting() []*overview.GuestStatus {
	return slices.DeleteFunc(s.Guests(), func(g *overview.GuestStatus) bool { return g.Autostart == nil || !*g.Autostart })
}
