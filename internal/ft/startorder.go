package ft

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The limits of a StartOrder.
const (
	PriorityMax = 1000 // priorities range from -PriorityMax to PriorityMax
	// afterMax is the maximum length of StartOrder.After.
	afterMax = 16
)

// StartOrder is a guest's position among the guests that start together, after a failover or a power failure.
type StartOrder struct {
	// A guest with a higher priority starts earlier, and is the first to get capacity for its replica. The default is 0.
	Priority int `json:"priority,omitempty"`
	// The pairs whose guests must be up before this guest starts. Omitted if there are none.
	After []string `json:"after,omitempty"`
}

// IsZero reports whether neither a priority nor a dependency is set.
func (o StartOrder) IsZero() bool { return o.Priority == 0 && len(o.After) == 0 }

// Text describes the start order. displayName returns the name that messages use for a pair.
func (o StartOrder) Text(displayName func(pair string) string) string {
	text := fmt.Sprintf("priority %d", o.Priority)
	if len(o.After) > 0 {
		text += ", after " + strings.Join(o.Awaited(displayName), ", ")
	}
	return text
}

// Awaited returns the display names of the guests that must be up before this one starts. displayName returns the name that
// messages use for a pair.
func (o StartOrder) Awaited(displayName func(pair string) string) (guests []string) {
	for _, pair := range o.After {
		guests = append(guests, displayName(pair))
	}
	return guests
}

// StartOrders holds the start order of each guest, by pair name.
type StartOrders map[string]StartOrder

// Check returns an error if pair cannot have the start order o, because o exceeds a limit or would create a cycle with the
// other start orders.
func (all StartOrders) Check(pair string, o StartOrder, displayName func(pair string) string) error {
	switch {
	case o.Priority < -PriorityMax || o.Priority > PriorityMax:
		return fmt.Errorf("priority %d: want %d to %d", o.Priority, -PriorityMax, PriorityMax)
	case len(o.After) > afterMax:
		return fmt.Errorf("%s would start after %d guests: want at most %d", displayName(pair), len(o.After), afterMax)
	}
	if cycle := all.chainTo(pair, o.After, map[string]bool{}); cycle != nil {
		return fmt.Errorf("%s would wait for itself: %[1]s after %s", displayName(pair), strings.Join(StartOrder{After: cycle}.Awaited(displayName), " after "))
	}
	return nil
}

// chainTo returns a chain of dependencies that leads from one of the guests in from to pair. Each guest in the chain starts
// after the next. It returns nil if there is no such chain.
func (all StartOrders) chainTo(pair string, from []string, seen map[string]bool) []string {
	for _, name := range from {
		if name == pair {
			return []string{pair}
		}
		if seen[name] {
			continue
		}
		seen[name] = true
		if chain := all.chainTo(pair, all[name].After, seen); chain != nil {
			return append([]string{name}, chain...)
		}
	}
	return nil
}

// Compare orders two pairs by priority, the higher first, and then by name.
func (all StartOrders) Compare(a, b string) int {
	return cmp.Or(cmp.Compare(all[b].Priority, all[a].Priority), cmp.Compare(a, b))
}

// Rounds returns the order in which these guests start if they are all down and all other guests are up. A round begins when
// the guests of the previous round are up. Each round is sorted by Compare.
func (all StartOrders) Rounds() (rounds [][]string) {
	remaining := maps.Clone(all)
	for len(remaining) > 0 {
		names := slices.SortedFunc(maps.Keys(remaining), all.Compare)
		round := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return slices.ContainsFunc(all[name].After, func(other string) bool { _, down := remaining[other]; return down })
		})
		if len(round) == 0 { // Two concurrent changes have created a cycle. Start all remaining guests, so that they do not wait forever.
			round = names
		}
		for _, name := range round {
			delete(remaining, name)
		}
		rounds = append(rounds, round)
	}
	return rounds
}

// StartChange replaces the StartOrder in a pair's record.
type StartChange struct {
	Pair  string     `json:"pair"`
	Start StartOrder `json:"start,omitzero"`
}
