package control

import (
	"cmp"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/leader"
)

// pairNames chooses names for new pairs. A pair is a protected guest together with its replicas, and its name identifies it in
// the cluster. A pair cannot always use its guest's name, because a pair's name may contain fewer characters than libvirt allows.
// Also, a pair keeps its name when its guest is renamed, so the name may already be taken.
type pairNames struct {
	// pairs is true for the pair names that are in use.
	pairs map[string]bool
	// guests maps each name that ft.PairName derives to the guest's own name, or to ambiguousGuest if different names give the
	// same result.
	guests map[string]string
}

// ambiguousGuest is the value in pairNames.guests for guests with different names. It cannot be a real name, because libvirt allows no
// slash in one.
const ambiguousGuest = "/"

// newPairNames collects the names of the pairs and guests in a view.
func newPairNames(v *ft.View) pairNames {
	n := pairNames{map[string]bool{}, map[string]string{}}
	for i := range v.Snapshot.Pairs {
		n.pairs[v.Snapshot.Pairs[i].Name] = true
	}
	for _, g := range v.Deleted {
		// A deleted guest keeps its pair's name while anything of it remains.
		n.pairs[g.Pair] = len(g.Replicas) > 0 || !leader.Vanished(v, g.Pair)
	}
	for h := range v.Hosts {
		for i := range v.Hosts[h].Guests {
			g := &v.Hosts[h].Guests[i]
			plain := ft.PairName(g.Name)
			if other, ok := n.guests[plain]; ok && other != g.Name {
				n.guests[plain] = ambiguousGuest
			} else {
				n.guests[plain] = g.Name
			}
		}
	}
	return n
}

// nameFor returns the name for a guest's new pair. Normally that is the guest's own name, reduced to the allowed characters. If the
// result is empty, taken or ambiguous, the start of the guest's UUID is appended, or if necessary the whole UUID.
func (n pairNames) nameFor(g ft.Guest) string {
	plain := ft.PairName(g.Name)
	unambiguous := plain == g.Name || n.guests[plain] != ambiguousGuest
	if plain != "" && !n.pairs[plain] && unambiguous {
		return plain
	}
	plain = cmp.Or(plain[:min(len(plain), 90)], "guest")
	start, _, _ := strings.Cut(g.UUID, "-")
	// UUIDs that users make up often start with zeros, so their start is not unique.
	if short := plain + "-" + start; !n.pairs[short] && !strings.HasPrefix(start, "000") {
		return short
	}
	return plain + "-" + g.UUID
}

// findProtected returns the mirrored or COLO pair that an operator means by a name, or nil if there is none. A guest's name in
// libvirt takes precedence over a pair's name, even if that guest is not protected.
func findProtected(v *ft.View, name string) *ft.PairView {
	hasPrimaryNamed := func(p ft.Pair) bool {
		return p.Mechanism.IsMirroredOrCOLO() && p.Primary != nil && p.Primary.Domain == name
	}
	if i := slices.IndexFunc(v.Snapshot.Pairs, hasPrimaryNamed); i >= 0 {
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
		if slices.Contains(uuids, v.Protected[i].UUID) { // The guest is protected, but is shut off or has lost its metadata.
			return &v.Protected[i]
		}
	}
	if pair := v.ProtectedPair(name); len(uuids) == 0 || pair != nil && pair.UUID == "" {
		return pair
	}
	return nil
}

// unpairedGuestName returns the name of the guest with the given UUID that has no pair metadata. It returns an empty string if there is no
// such guest.
func unpairedGuestName(v *ft.View, uuid string) string {
	for h := range v.Hosts {
		if g := v.Hosts[h].Guest(uuid); g != nil && g.Pair == nil {
			return g.Name
		}
	}
	return ""
}
