package operation

import (
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// This file resolves the names that users type. A pair is a protected guest together with its secondaries (replicas). It has an
// internal name, which requests use, and a display name (PairStatus.Called), which is normally the guest's current name in
// libvirt.

// Lookup returns the pair that a name typed by the user refers to. It returns nil and no error if the name belongs to a guest
// that is in no pair, or if the status does not list all such guests. If the name does not exist, the error has the cause
// ft.CauseNoPair.
//
// A guest's name in libvirt takes precedence over the name of a mirrored or COLO pair, because such a pair keeps its name when
// its guest is renamed.
func Lookup(s overview.Status, name string) (*overview.PairStatus, error) {
	if p := PairOf(s, name); p != nil && !p.Mechanism.IsMirroredOrCOLO() { // The name of a replicated pair was chosen by an operator, so it takes precedence.
		return p, nil
	}
	found := summary.Find(&s, name)
	missing := func(g *overview.GuestStatus) bool { return isMissing(s, g) }
	if defined := slices.DeleteFunc(slices.Clone(found), missing); len(defined) > 0 {
		found = defined
	}
	protected := slices.DeleteFunc(slices.Clone(found), func(g *overview.GuestStatus) bool { return g.Pair == "" })
	switch {
	case len(protected) == 1:
		return PairOf(s, protected[0].Pair), nil
	case len(protected) > 1:
		return nil, ambiguous(name, protected)
	// The guest is in no pair, or may be missing from an incomplete list.
	case len(found) > 0 || s.GuestCount == nil || s.GuestCount.Partial != "":
		return nil, nil
	}
	return nil, unknownGuest(NoGuest(s, name))
}

// isMissing reports whether a protected guest exists only as replicas, although all hosts have reported their guests.
func isMissing(s overview.Status, g *overview.GuestStatus) bool {
	p := PairOf(s, g.Pair)
	hasNoPrimary := p != nil && p.Primary == nil
	return hasNoPrimary && g.State == overview.ServiceUnknown && summary.Incomplete(s.GuestCount) == ""
}

// ambiguous returns the error for a name that several protected guests share. The error lists a unique name for each guest.
func ambiguous(name string, guests []*overview.GuestStatus) error {
	var names []string
	for _, g := range guests {
		if g.Pair == name && g.UUID != "" {
			names = append(names, g.UUID)
		} else {
			names = append(names, g.Pair)
		}
	}
	slices.Sort(names)
	return exit.New(exit.Usage, fmt.Sprintf("%q is the name of several protected guests: %s", name, text.List(names)), "give one of these names")
}

// NoGuest returns the message and the hint for a name that matches no guest. The hint suggests a similar name only if the
// status lists all guests.
func NoGuest(s overview.Status, name string) (what, hint string) {
	const list = "ftctl guests lists them"
	if why := summary.Incomplete(s.GuestCount); why != "" {
		return fmt.Sprintf("no guest %q is known: %s", name, why), list
	}
	return fmt.Sprintf("there is no guest %q", name), text.Suggest(name, GuestNames(s), list)
}

// LookupPair is like Lookup, but returns an error if the guest is in no pair.
func LookupPair(s overview.Status, name string) (*overview.PairStatus, error) {
	switch p, err := Lookup(s, name); {
	case p != nil || err != nil:
		return p, err
	case len(summary.Find(&s, name)) > 0:
		return nil, exit.New(exit.Usage, name+" is not protected", howToProtect(&s, summary.Find(&s, name)[0]))
	}
	return nil, unknownGuest(fmt.Sprintf("no protected guest %q", name), text.Suggest(name, PairNames(s), "ftctl guests lists them"))
}

// howToProtect returns the hint for a guest without protection.
func howToProtect(s *overview.Status, g *overview.GuestStatus) string {
	protect := summary.Command("ftctl protect", g.Name, summary.MirrorFlag(s))
	switch g.State {
	case overview.ServiceRunning, overview.ServiceOff:
		return protect
	case overview.ServicePaused:
		return fmt.Sprintf("%s on %s, and then %s", summary.Command("virsh resume", g.Name, ""), g.Host, protect)
	default:
		return summary.Command("ftctl status", g.Name, "") + " shows why it is not running"
	}
}

// LookupPairs calls LookupPair for each name. A pair is returned only once, even if several names refer to it.
func LookupPairs(s overview.Status, names []string) (pairs []overview.PairStatus, err error) {
	for _, name := range names {
		p, err := LookupPair(s, name)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(pairs, func(o overview.PairStatus) bool { return o.Name == p.Name }) {
			pairs = append(pairs, *p)
		}
	}
	return pairs, nil
}

// unknownGuest returns the error for a name that matches no guest or pair.
func unknownGuest(what, hint string) error {
	return &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNoPair, Text: what, Hint: hint}
}

// PairOf returns the pair with exactly this internal name, or nil if there is none.
func PairOf(s overview.Status, pair string) *overview.PairStatus {
	if i := slices.IndexFunc(s.Pairs, func(p overview.PairStatus) bool { return p.Name == pair }); i >= 0 {
		return &s.Pairs[i]
	}
	return nil
}

// PairNames returns the display names of all pairs.
func PairNames(s overview.Status) (names []string) {
	for _, p := range s.Pairs {
		names = append(names, p.Called())
	}
	return names
}

// GuestNames returns the names of all guests in the status.
func GuestNames(s overview.Status) (names []string) {
	for i := range s.Guests {
		names = append(names, s.Guests[i].Name)
	}
	return names
}

// Mirrored returns the pairs that are mirrored guests, indexed by pair name.
func Mirrored(pairs []ft.Pair) map[string]*ft.Pair {
	all := map[string]*ft.Pair{}
	for i := range pairs {
		if pairs[i].Mechanism.Has(ft.DiskReplica) {
			all[pairs[i].Name] = &pairs[i]
		}
	}
	return all
}

// onlyUnprotected returns the guest without protection to which a name refers. If several have the name, the running one is meant.
func onlyUnprotected(status *overview.Status, name string) (overview.GuestStatus, error) {
	found := slices.DeleteFunc(summary.Find(status, name), func(g *overview.GuestStatus) bool { return g.Pair != "" })
	if running := slices.DeleteFunc(slices.Clone(found), func(g *overview.GuestStatus) bool { return g.State != overview.ServiceRunning }); len(running) > 0 {
		found = running
	}
	switch {
	case len(found) == 1:
		return *found[0], nil
	case len(found) > 1:
		return overview.GuestStatus{}, &ft.Fault{Code: ft.FaultInput, Text: fmt.Sprintf("%q matches guests on %s and on %s", name, found[0].Host, found[1].Host), Hint: "use the guest's UUID"}
	case !status.Settled:
		return overview.GuestStatus{}, &ft.Fault{Code: ft.FaultUnavailable, Text: fmt.Sprintf("no guest %q is known, but some hosts have not reported yet", name), Hint: "try again", NotApplied: true}
	}
	what, _ := NoGuest(*status, name)
	return overview.GuestStatus{}, &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNotFound, Text: what, NotApplied: true}
}

// FindGuest returns the guest to which a name or a UUID refers. A protected guest takes precedence over others with the same name.
func FindGuest(s *overview.Status, name string) (overview.GuestStatus, error) {
	pair, err := Lookup(*s, name)
	switch {
	case pair != nil:
		return GuestOf(*s, pair.Name), nil
	case err != nil && ft.CauseOf(err) != ft.CauseNoPair:
		return overview.GuestStatus{}, err
	}
	return onlyUnprotected(s, name)
}
