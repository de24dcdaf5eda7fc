package lookup

import (
	"cmp"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/reasons"
	"ftagent/internal/ft/wire"
	"ftagent/internal/leader/stale"
)

// PairNames chooses names for new pairs. A pair is a protected guest together with its replicas, and its name identifies it in
// the cluster. A pair cannot always use its guest's name, because a pair's name may contain fewer characters than libvirt allows.
// Also, a pair keeps its name when its guest is renamed, so the name may already be taken.
type PairNames struct {
	// pairs is true for the pair names that are in use.
	pairs map[string]bool
	// guests maps each name that ft.PairName derives to the guest's own name, or to ambiguousGuest if different names give the
	// same result.
	guests map[string]string
}

// ambiguousGuest is the value in PairNames.guests for guests with different names. It cannot be a real name, because libvirt allows no
// slash in one.
const ambiguousGuest = "/"

// NewPairNames collects the names of the pairs and guests in a view.
func NewPairNames(v *ft.View) PairNames {
	n := PairNames{map[string]bool{}, map[string]string{}}
	for i := range v.Snapshot.Pairs {
		n.pairs[v.Snapshot.Pairs[i].Name] = true
	}
	for _, g := range v.Deleted {
		// A deleted guest keeps its pair's name while anything of it remains.
		n.pairs[g.Pair] = len(g.Replicas) > 0 || !stale.Vanished(v, g.Pair)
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

// NameFor returns the name for a guest's new pair. Normally that is the guest's own name, reduced to the allowed characters. If the
// result is empty, taken or ambiguous, the start of the guest's UUID is appended, or if necessary the whole UUID.
func (n PairNames) NameFor(g ft.Guest) string {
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

// FindProtected returns the mirrored or COLO pair that an operator means by a name, or nil if there is none. A guest's name in
// libvirt takes precedence over a pair's name, even if that guest is not protected.
func FindProtected(v *ft.View, name string) *ft.PairView {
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

// UnpairedGuestName returns the name of the guest with the given UUID that has no pair metadata. It returns an empty string if there is no
// such guest.
func UnpairedGuestName(v *ft.View, uuid string) string {
	for h := range v.Hosts {
		if g := v.Hosts[h].Guest(uuid); g != nil && g.Pair == nil {
			return g.Name
		}
	}
	return ""
}

// GuestOn returns a libvirt domain as its host last reported it, or nil if the host or the domain is unknown.
func GuestOn(v *ft.View, at ft.HostID, uuid string) *ft.Guest {
	if host := v.Host(at); host != nil {
		return host.Guest(uuid)
	}
	return nil
}

// FindUnprotected returns the guest that a request to protect refers to, and its host. That is the only running guest of that
// name without pair metadata or, if none is running, the only one that is shut off. It returns an error if the name is unknown
// or ambiguous.
func FindUnprotected(v *ft.View, r wire.ProtectRequest) (ft.HostID, ft.Guest, error) {
	var runningOn ft.HostID
	var guest ft.Guest
	var shutOff []ft.Instance
	var stateErr error // set if a guest of that name is neither running nor shut off
	for _, hv := range v.Hosts {
		for _, g := range hv.Guests {
			if g.Name != r.Guest || r.Host != "" && hv.Host != r.Host {
				continue
			}
			switch {
			case IsCopy(&g):
				continue // This is a stale copy from an earlier protection, or a copy of another guest of the same name.
			case g.Pair != nil:
				return "", g, reasons.InOtherPair.With(g.Name, hv.Host, g.Pair.Role, g.Pair.Name).Fault(ft.FaultInput)
			case g.State == ft.GuestShutOff:
				shutOff = append(shutOff, ft.Instance{Host: hv.Host, UUID: g.UUID})
				continue
			case g.State != ft.GuestRunning:
				stateErr = reasons.StateNotProtectable.With(g.Name, hv.Host, g.State).Fault(ft.FaultInput)
				continue
			case runningOn != "":
				return "", g, reasons.NameRunsTwice.With(g.Name, runningOn, hv.Host).Fault(ft.FaultInput)
			}
			runningOn, guest = hv.Host, g
		}
	}
	if runningOn == "" && stateErr != nil {
		return "", guest, stateErr
	}
	if runningOn == "" && len(shutOff) > 1 {
		return "", guest, reasons.NameIsOffTwice.With(r.Guest, shutOff[0].Host, shutOff[1].Host).Fault(ft.FaultInput)
	}
	if runningOn == "" && len(shutOff) == 1 {
		return shutOff[0].Host, *GuestOn(v, shutOff[0].Host, shutOff[0].UUID), nil
	}
	if runningOn == "" {
		return "", guest, NoGuest(v, r.Guest, "")
	}
	return runningOn, guest, nil
}

// IsCopy reports whether a domain has the pair metadata of a mirrored or COLO guest.
func IsCopy(g *ft.Guest) bool { return g.Pair != nil && g.Pair.Mechanism.IsMirroredOrCOLO() }
