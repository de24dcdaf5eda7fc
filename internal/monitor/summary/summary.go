// Package summary counts, groups and describes the guests of a cluster status. ftctl, the web UI, the metrics and the
// notifications all use it, so that they agree. It works only on the leader's assessment of each guest, and never on the hosts'
// reports. It has no clock, goroutines or I/O.
package summary

import (
	"cmp"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// Fill stores the guests in a status, sorted with the worst first, and counts them by display state. It also adds the suggested
// commands that need a guest's name. unheard lists the hosts that have not reported to this leader, whose guests are only
// counted.
func Fill(s *overview.Status, guests []overview.GuestStatus, unheard []overview.UnheardHost) {
	s.Guests = guests
	s.GuestCount = Count(guests)
	s.GuestCount.Unheard = unheard
	pairs := s.PairsByName()
	named := make(map[string]int, len(s.Guests)) // the number of guests with each name
	for i := range s.Guests {
		named[s.Guests[i].Name]++
	}
	for i := range s.Guests {
		g := &s.Guests[i]
		if g.Help == (overview.Command{}) {
			g.Help = suggestedCommand(s, g, pairs[g.Pair], named[g.Name] == 1)
		}
	}
	for _, u := range unheard {
		*counter(s.GuestCount, DisplayStateOf(&overview.GuestStatus{State: u.State})) += u.Guests
		s.GuestCount.Guests += u.Guests
	}
	slices.SortFunc(s.Guests, func(a, b overview.GuestStatus) int {
		return cmp.Or(cmp.Compare(rank(&a), rank(&b)), text.CompareNatural(a.Name, b.Name), cmp.Compare(a.Host, b.Host), cmp.Compare(a.Pair, b.Pair))
	})
}

// DisplayState is the single word under which a guest is shown and counted. It is the protection of a running guest, and the
// state of any other.
type DisplayState string

// These are the display states.
const (
	Down        DisplayState = "down"
	Unknown     DisplayState = "unknown"
	Degraded    DisplayState = "degraded"
	Syncing     DisplayState = "syncing"
	Suspended   DisplayState = "suspended"
	Unprotected DisplayState = "unprotected"
	StandbyOnly DisplayState = "standby-only"
	Ignored     DisplayState = "ignored"
	Protected   DisplayState = "protected"
	Paused      DisplayState = "paused"
	Off         DisplayState = "off"
)

// displayStates lists all display states, the worst first.
var displayStates = []DisplayState{Down, Unknown, Degraded, Syncing, Suspended, Unprotected, StandbyOnly, Ignored, Protected, Paused, Off}

// DisplayStateOf returns the display state of a guest. A state that only a newer version knows becomes Unknown.
func DisplayStateOf(g *overview.GuestStatus) DisplayState {
	state := DisplayState(g.Protection)
	switch {
	case g.State != overview.ServiceRunning:
		state = DisplayState(g.State)
	case g.Ignored:
		return Ignored
	case g.Protection == overview.ProtectionLevelNone:
		return Unprotected
	}
	if !slices.Contains(displayStates, state) {
		return Unknown
	}
	return state
}

// rank returns the sort key of a guest, which is lowest for the worst display state. Within one state, a stopped guest in a
// pair comes before one without a pair, and a protected guest that is missing a replica comes before a fully protected one.
func rank(g *overview.GuestStatus) int {
	n := 2 * slices.Index(displayStates, DisplayStateOf(g))
	stoppedWithoutPair := g.Pair == "" && g.State != overview.ServiceRunning
	fullyProtected := DisplayStateOf(g) == Protected && !Short(g)
	if stoppedWithoutPair || fullyProtected {
		n++
	}
	return n
}

// counter returns the field of n that counts a display state. The fields are listed in the order of displayStates.
func counter(n *overview.GuestCount, state DisplayState) *int {
	return [...]*int{
		&n.Down, &n.Unknown, &n.Degraded, &n.Syncing, &n.Suspended, &n.Unprotected, &n.StandbyOnly, &n.Ignored, &n.Protected, &n.Paused, &n.Off,
	}[slices.Index(displayStates, state)]
}

// StateCount is the number of guests in one display state.
type StateCount struct {
	DisplayState DisplayState
	N            int
}

// StateCounts returns the number of guests in each display state, the worst first. n may be nil.
func StateCounts(n *overview.GuestCount) []StateCount {
	all := make([]StateCount, len(displayStates))
	for i, w := range displayStates {
		all[i] = StateCount{w, *counter(cmp.Or(n, &overview.GuestCount{}), w)}
	}
	return all
}

// ShownCounts returns the counters to display for some guests, the worst first. n holds their numbers. A zero is shown only for
// protected guests, and for unprotected guests unless a guest that is down or unknown has no protection either. "0 unprotected"
// would contradict the message about that guest.
func ShownCounts(n *overview.GuestCount, guests []overview.GuestStatus) []StateCount {
	isIncomplete := n.Partial != "" || countUnnamed(n.Unheard) > 0
	isDownUnprotected := slices.ContainsFunc(guests, func(g overview.GuestStatus) bool {
		return g.Protection == overview.ProtectionLevelNone && (g.State == overview.ServiceDown || g.State == overview.ServiceUnknown)
	})
	mayLackProtection := isIncomplete || isDownUnprotected
	return slices.DeleteFunc(StateCounts(n), func(c StateCount) bool {
		showsZero := c.DisplayState == Protected || c.DisplayState == Unprotected && !mayLackProtection
		return c.N == 0 && !showsZero
	})
}

// Count counts guests by display state.
func Count(guests []overview.GuestStatus) *overview.GuestCount {
	n := &overview.GuestCount{Guests: len(guests)}
	for i := range guests {
		*counter(n, DisplayStateOf(&guests[i]))++
	}
	return n
}

// Critical reports whether a guest is down although it should be protected.
func Critical(g *overview.GuestStatus) bool { return g.State == overview.ServiceDown && g.Pair != "" }

// FirstCopy reports whether the first replica of a guest is being created. The guest has lost no protection, so even a failed
// attempt raises no critical alert.
func FirstCopy(g *overview.GuestStatus) bool { return g.FirstCopy || FirstCopyByRule(g) }

// criticalPair reports whether the state of a guest's pair needs an operator immediately. That includes a guest that a dead host has left
// without a failover, although its pair still lists a secondary.
func criticalPair(g *overview.GuestStatus, p *overview.PairStatus) bool {
	if p.Status == ft.PairUnprotected && FirstCopy(g) {
		return false
	}
	hasNoFailover := g.State == overview.ServiceUnknown || g.IfLost.Impact == overview.ImpactLost
	return p.Critical() || g.Cause != "" && hasNoFailover
}

// AtRisk reports whether a guest is running, and ftagent would not restart it if its host failed now.
func AtRisk(g *overview.GuestStatus) bool {
	return slices.Contains([]overview.FailureImpact{overview.ImpactLost, overview.ImpactNoMajority, overview.ImpactNoMemory, overview.ImpactManual}, g.IfLost.Impact)
}

// Troubled reports whether a guest has less protection than the operator wants. Unprotected guests count only if warn, which is
// overview.GuestCount.Warn, is true. A pair without a promotion program does not count, because its application may promote the
// secondary automatically.
func Troubled(g *overview.GuestStatus, warn bool) bool {
	if LacksCopy(g) || StageOf(g) == ft.RuleRefused {
		return true
	}
	switch DisplayStateOf(g) {
	case Protected:
		return Short(g) && g.SwitchingTo == ""
	case StandbyOnly, Paused, Off, Ignored:
		return false
	case Unprotected:
		return warn
	default:
		return true
	}
}

// Filters returns the filters that Matches accepts, which are the display states and "at-risk".
func Filters() []string {
	var all []string
	for _, w := range displayStates {
		all = append(all, string(w))
	}
	return append(all, atRisk)
}

const atRisk = "at-risk"

// Matches reports whether a filter selects a guest.
func Matches(g *overview.GuestStatus, filter string) bool {
	return filter == string(DisplayStateOf(g)) || filter == atRisk && AtRisk(g)
}

// Where returns the guests of a status that satisfy a predicate.
func Where(s *overview.Status, matches func(*overview.GuestStatus) bool) (all []*overview.GuestStatus) {
	for i := range s.Guests {
		if matches(&s.Guests[i]) {
			all = append(all, &s.Guests[i])
		}
	}
	return all
}

// Find returns the guests that a name refers to. It tries these meanings in order, and returns the matches of the first that
// has any:
//
//   - the guest's name in libvirt
//   - its UUID, or HOST/GUEST
//   - the name of its pair or secondary
//   - the name of its old primary after a failover
//   - the name of one of its stale copies
func Find(s *overview.Status, name string) (found []*overview.GuestStatus) {
	pairs := map[string]bool{name: true}
	for i := range s.Pairs {
		if p := &s.Pairs[i]; len(p.Secondaries) > 0 && p.FirstSecondary().Domain == name {
			pairs[p.Name] = true
		}
	}
	for _, means := range []func(*overview.GuestStatus) bool{
		func(g *overview.GuestStatus) bool { return g.Name == name },
		func(g *overview.GuestStatus) bool { return g.UUID == name || string(g.Host)+"/"+g.Name == name },
		func(g *overview.GuestStatus) bool { return pairs[g.Pair] },
		func(g *overview.GuestStatus) bool { return g.FailedOver != nil && g.FailedOver.OldPrimary == name },
		func(g *overview.GuestStatus) bool { // A failover undoes a rename that had not reached the replica, so only the stale copy has the new name.
			return slices.ContainsFunc(s.StaleCopies, func(l overview.StaleCopy) bool { return l.Name == name && l.UUID == g.UUID })
		},
	} {
		for i := range s.Guests {
			if name != "" && means(&s.Guests[i]) {
				found = append(found, &s.Guests[i])
			}
		}
		if len(found) > 0 {
			break
		}
	}
	return found
}
