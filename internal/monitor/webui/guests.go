package webui

import (
	"cmp"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft/overview"
	"ftagent/internal/monitor/summary"
)

// guestTable is the template data for a table of guests with its filters.
type guestTable struct {
	list[*overview.GuestStatus]
	Columns []column
	// Total, Counts and AtRisk count the guests before the search and the filter are applied.
	Total  int
	Counts []summary.StateCount
	AtRisk int
}

// column is the heading of a column by which the guests can be sorted.
type column struct {
	Name  string
	Order string // Order is "ascending" or "descending" if the table is sorted by this column.
	To    string // To is the URL that sorts by this column, or reverses its order.
}

// guestsShown is the number of guests in one page of the table.
const guestsShown = 50

// sortKeys has the name of each sortable column from left to right, and the text by which the column is sorted.
var sortKeys = []struct {
	name string
	of   func(*overview.GuestStatus) string
}{
	{"guest", (*overview.GuestStatus).Called},
	{"state", func(g *overview.GuestStatus) string { return string(g.State) }},
	{"protection", summary.Protection},
	{"kind", func(g *overview.GuestStatus) string { return g.Kind }},
	{"host", func(g *overview.GuestStatus) string { return string(g.Host) }},
	{"replica", func(g *overview.GuestStatus) string { return string(g.Replica) }},
	{"verified", verifiedKey},
}

// verifiedKey sorts the guests that were never verified before all others that can be verified.
func verifiedKey(g *overview.GuestStatus) string {
	if on := summary.VerifiedOn(g); on != "never" {
		return on
	}
	return "0"
}

// newGuestTable filters and sorts guests as a query says, and returns the requested page. guests is sorted with the worst first,
// and n has their numbers.
func newGuestTable(guests []overview.GuestStatus, n *overview.GuestCount, q query) guestTable {
	t := guestTable{Total: n.Guests, Counts: filterCounts(guests, n, q.Only)}
	var rows []*overview.GuestStatus
	for i := range guests {
		g := &guests[i]
		if summary.AtRisk(g) {
			t.AtRisk++
		}
		inState := q.Only == "" || summary.Matches(g, q.Only)
		if inState && q.finds(g.Name, g.Pair, g.Group, string(g.Host)) {
			rows = append(rows, g)
		}
	}
	sortName, descending := strings.CutPrefix(q.Sort, "-")
	for _, key := range sortKeys {
		c := column{Name: key.name, To: q.SortedBy(key.name)}
		if key.name == sortName {
			sortGuests(rows, key.of, descending)
			c.Order = "descending"
		}
		if key.name == q.Sort {
			c.Order = "ascending"
			c.To = q.SortedBy("-" + key.name)
		}
		t.Columns = append(t.Columns, c)
	}
	t.list = pageOf(rows, q, guestsShown)
	return t
}

// sortGuests sorts guests by a key, and those with the same key by name. It ignores the case.
func sortGuests(all []*overview.GuestStatus, keyOf func(*overview.GuestStatus) string, descending bool) {
	keys := make(map[*overview.GuestStatus]string, len(all))
	names := make(map[*overview.GuestStatus]string, len(all))
	for _, g := range all {
		names[g] = strings.ToLower(g.Called())
		keys[g] = strings.ToLower(keyOf(g))
	}
	slices.SortStableFunc(all, func(a, b *overview.GuestStatus) int {
		order := text.CompareNatural(keys[a], keys[b])
		if descending {
			order = -order
		}
		return cmp.Or(order, text.CompareNatural(names[a], names[b]))
	})
}

// filterCounts returns the counters that ftctl status shows, and the one that is selected as a filter even if it is zero.
func filterCounts(guests []overview.GuestStatus, n *overview.GuestCount, only string) []summary.StateCount {
	shown := summary.ShownCounts(n, guests)
	return slices.DeleteFunc(summary.StateCounts(n), func(c summary.StateCount) bool {
		return string(c.DisplayState) != only && !slices.Contains(shown, c)
	})
}
