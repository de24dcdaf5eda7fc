package desired

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// guestIndex finds the guests of a cluster by the names that a file uses for them. A file normally uses a guest's name in libvirt,
// so that it also fits a cluster in which the guest has another UUID.
type guestIndex struct {
	byUUID map[string]*wire.ConfiguredGuest
	byName map[string][]*wire.ConfiguredGuest
	// renamed maps the name under which a guest was protected, which its pair keeps, to the different name that it has now.
	renamed map[string]string
}

func indexGuests(guests []wire.ConfiguredGuest) guestIndex {
	index := guestIndex{map[string]*wire.ConfiguredGuest{}, map[string][]*wire.ConfiguredGuest{}, map[string]string{}}
	for i := range guests {
		g := &guests[i]
		index.byUUID[g.UUID] = g
		index.byName[g.Name] = append(index.byName[g.Name], g)
		if g.IsProtected() && g.Pair != g.Name {
			index.renamed[g.Pair] = g.Name
		}
	}
	return index
}

// find returns the guests that a name or a UUID can refer to. As in other commands, protected guests take precedence.
func (x guestIndex) find(name string) []*wire.ConfiguredGuest {
	if g := x.byUUID[name]; g != nil {
		return []*wire.ConfiguredGuest{g}
	}
	all := x.byName[name]
	protected := slices.DeleteFunc(slices.Clone(all), func(g *wire.ConfiguredGuest) bool { return !g.IsProtected() })
	if len(protected) > 0 {
		return protected
	}
	return all
}

// isFoundByName reports whether a guest's name refers to this guest and no other.
func (x guestIndex) isFoundByName(g *wire.ConfiguredGuest) bool {
	found := x.find(g.Name)
	return len(found) == 1 && found[0] == g
}

// nameOf returns the name that a file uses for the guest with a UUID. That is the UUID itself if the guest's name is ambiguous.
func (x guestIndex) nameOf(uuid string) string {
	if g := x.byUUID[uuid]; g != nil && x.isFoundByName(g) {
		return g.Name
	}
	return uuid
}

// namesOf returns the sorted results of nameOf. The list is never nil.
func (x guestIndex) namesOf(uuids []string) []string {
	names := []string{}
	for _, uuid := range uuids {
		names = append(names, x.nameOf(uuid))
	}
	slices.Sort(names)
	return names
}

// instanceOf returns the name and the host of the guest with a UUID, or the zero value if there is no such guest.
func (x guestIndex) instanceOf(uuid string) ft.Instance {
	g := cmp.Or(x.byUUID[uuid], &wire.ConfiguredGuest{})
	return ft.Instance{Host: g.Host, Domain: g.Name}
}

// placesOf returns guests as HOST/GUEST, which identifies them in the request for a group.
func (x guestIndex) placesOf(uuids []string) (places []string) {
	for _, uuid := range uuids {
		instance := x.instanceOf(uuid)
		places = append(places, string(instance.Host)+"/"+instance.Domain)
	}
	return places
}
