package control

import (
	"cmp"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// pairNames finds the names of new pairs. A guest may have any name, a pair only one that released agents accept, and it keeps it when its
// guest is renamed.
type pairNames struct {
	pairs  map[string]bool
	guests map[string]string // by the name that ft.PairName gives: the guest's name, or several
}

// several stands for guests with different names. libvirt allows no slash in a name.
const several = "/"

func newPairNames(v *ft.View) pairNames {
	n := pairNames{map[string]bool{}, map[string]string{}}
	for i := range v.Snapshot.Pairs {
		n.pairs[v.Snapshot.Pairs[i].Name] = true
	}
	for _, g := range v.Deleted {
		n.pairs[g.Pair] = len(g.Replicas) > 0 || !leader.Vanished(v, g.Pair)
	}
	for h := range v.Hosts {
		for i := range v.Hosts[h].Guests {
			g := &v.Hosts[h].Guests[i]
			plain := ft.PairName(g.Name)
			if other, is := n.guests[plain]; is && other != g.Name {
				n.guests[plain] = several
			} else {
				n.guests[plain] = g.Name
			}
		}
	}
	return n
}

// of returns the name for the pair of a guest: what is left of its own or, if that is nothing or may be another's, with the start of its UUID.
func (n pairNames) of(g ft.Guest) string {
	plain := ft.PairName(g.Name)
	if plain != "" && !n.pairs[plain] && (plain == g.Name || n.guests[plain] != several) {
		return plain
	}
	plain = cmp.Or(plain[:min(len(plain), 90)], "guest")
	start, _, _ := strings.Cut(g.UUID, "-")
	if short := plain + "-" + start; !n.pairs[short] && !strings.HasPrefix(start, "000") { // UUIDs that people make up begin alike
		return short
	}
	return plain + "-" + g.UUID
}

// protectedAs returns the mirrored or COLO pair that a name means; nil: none. A guest's name in libvirt comes first, also if the guest is
// in no pair.
func protectedAs(v *ft.View, name string) *ft.PairView {
	if i := slices.IndexFunc(v.Snapshot.Pairs, func(p ft.Pair) bool {
		return p.Mechanism.OneGuest() && p.Primary != nil && p.Primary.Domain == name
	}); i >= 0 {
		return v.ProtectedPair(v.Snapshot.Pairs[i].Name)
	}
	var uuids []string
	for h := range v.Hosts {
		for _, g := range v.Hosts[h].Guests {
			if g.Name == name && !g.IsReplica() {
				uuids = append(uuids, g.UUID)
			}
		}
	}
	for i := range v.Protected {
		if slices.Contains(uuids, v.Protected[i].UUID) { // it is shut off, or has lost its metadata
			return &v.Protected[i]
		}
	}
	if c := v.ProtectedPair(name); len(uuids) == 0 || c != nil && c.UUID == "" {
		return c
	}
	return nil
}

// nameOf returns the name of a guest that is in no pair; empty: there is none.
func nameOf(v *ft.View, uuid string) string {
	for h := range v.Hosts {
		if g := v.Hosts[h].Guest(uuid); g != nil && g.Pair == nil {
			return g.Name
		}
	}
	return ""
}
