package view

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/leader/reported"
)

// libvirt allows only one domain of each name on a host, and a replica has the name of its guest. A host therefore cannot take
// a replica if it has a namesake: another guest with the same name, or a copy of such a guest. A unique copy of the
// guest itself counts too (uniquecopies.go). The copy of a deleted guest does not count, because its host renames it.

// recordNamesakes adds each pair's namesakes to the view's snapshot, so that the planner avoids their hosts.
func recordNamesakes(v *ft.View) {
	if len(v.Protected) == 0 {
		return
	}
	findNamesakes(v, v.Snapshot.Pairs)
}

// Namesakes returns ft.Pair.Namesakes for a guest that is about to be protected.
func Namesakes(v *ft.View, guest ft.Pair) []ft.Namesake {
	pairs := []ft.Pair{guest}
	findNamesakes(v, pairs)
	return pairs[0].Namesakes
}

// findNamesakes sets Namesakes in each pair. It indexes the pairs, because there are fewer of them than domains.
func findNamesakes(v *ft.View, pairs []ft.Pair) {
	byName := make(map[string][]*ft.Pair, len(pairs))
	for i := range pairs {
		p := &pairs[i]
		p.Namesakes = nil
		if p.Mechanism.IsMirroredOrCOLO() && p.Primary != nil {
			name := p.Called()
			byName[name] = append(byName[name], p)
			spareUniqueCopies(p, v.UniqueCopies[p.Primary.UUID])
		}
	}
	for i := range v.Hosts {
		host := &v.Hosts[i]
		for j := range host.Guests {
			g := &host.Guests[j]
			for _, p := range byName[g.Name] {
				// The replica of a renamed guest keeps its place beside a namesake.
				if g.UUID != p.Primary.UUID && !p.HasSecondaryOn(host.Host) && !YieldsName(v, g) {
					p.Namesakes = append(p.Namesakes, ft.Namesake{Host: host.Host, Remedy: namesakeRemedy(v, reported.Instance{Host: host, Guest: g}).String()})
				}
			}
		}
	}
}

// YieldsName reports whether a domain is a copy of a deleted guest that its host can rename. Not every version of libvirt renames a
// domain that has snapshots or checkpoints.
func YieldsName(v *ft.View, g *ft.Guest) bool {
	if !g.IsReplica() || g.LibvirtSnapshots != nil {
		return false
	}
	return slices.ContainsFunc(v.Deleted, func(deleted ft.DeletedGuest) bool { return deleted.UUID == g.UUID })
}

// NotesOnDeletedNamesakes tells the operator which copies of deleted guests may be renamed for the replicas of a guest.
func NotesOnDeletedNamesakes(v *ft.View, guest ft.Guest) (notes []string) {
	for _, deleted := range v.Deleted {
		for _, s := range reported.ReplicasOf(v, deleted.UUID) {
			if s.Guest.Name == guest.Name && deleted.UUID != guest.UUID && YieldsName(v, s.Guest) {
				note := reasons.DeletedNamesakeRenamed.With(s.Host.Host, guest.Name, ft.NameWhenDeleted(guest.Name, deleted.UUID))
				notes = append(notes, note.String())
			}
		}
	}
	return notes
}

// namesakeRemedy advises how to resolve the name clash with the given domain.
func namesakeRemedy(v *ft.View, domain reported.Instance) ft.Reason {
	switch {
	case !domain.Guest.IsReplica():
	case domain.Guest.Pair.State() == ft.FormerPrimary:
		return reasons.NamesakeIsOldGuest.With(domain.Guest.UUID, domain.Host.Host)
	case MissingPair(v, domain.Guest.UUID) != "":
		return reasons.NamesakeIsDeleted.With(domain.Guest.UUID)
	}
	return reasons.NamesakeExists.With()
}

// NameInCommands returns the name of a guest for a command line, or its UUID if another guest has that name, too.
func NameInCommands(v *ft.View, name, uuid string) string {
	return nameInCommands(v.Hosts, &ft.Guest{Name: name, UUID: uuid})
}

// nameInCommands returns the name of a domain, or its UUID if another guest has that name, too.
func nameInCommands(hosts []ft.HostView, g *ft.Guest) string {
	for s := range reported.AllDomains(&ft.View{Hosts: hosts}) {
		if s.Guest.Name == g.Name && s.Guest.UUID != g.UUID {
			return g.UUID
		}
	}
	return g.Name
}
