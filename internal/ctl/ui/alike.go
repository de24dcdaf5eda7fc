package ui

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// In a large cluster, one problem often affects many hosts or guests. This file keeps the output short by merging messages that
// differ only in their host, and by grouping items that have the same cause.

// alikeMax is the largest number of hosts for which an identical message is printed separately. If more hosts have the message,
// it is printed once, with a list of the hosts.
const alikeMax = 3

// mergedMessage is a message about one host, together with the other hosts to which the same message applies.
type mergedMessage[T any] struct {
	message    T
	otherHosts []string
}

// mergeByHost merges messages that differ only in the name of their host, if there are more than alikeMax of them. Messages
// without a host are never merged. The order is preserved.
func mergeByHost[T any](all []T, host func(*T) ft.HostID, textOf func(*T) string) []mergedMessage[T] {
	key := func(t *T) string {
		if host(t) == "" {
			return ""
		}
		return maskHost(textOf(t), string(host(t)))
	}
	count, indexOf := map[string]int{}, map[string]int{}
	for i := range all {
		count[key(&all[i])]++
	}
	var out []mergedMessage[T]
	for i := range all {
		k := key(&all[i])
		first, seen := indexOf[k]
		switch {
		case k == "" || count[k] <= alikeMax:
			out = append(out, mergedMessage[T]{message: all[i]})
		case seen:
			out[first].otherHosts = append(out[first].otherHosts, string(host(&all[i])))
		default:
			indexOf[k] = len(out)
			out = append(out, mergedMessage[T]{message: all[i]})
		}
	}
	return out
}

// maskHost replaces a host's name in a text with a NUL byte, so that texts about different hosts can be compared. It does not
// replace part of a longer name, such as host-1 in host-11.
func maskHost(text, host string) string {
	inName := func(r rune) bool { return strings.ContainsRune("-_", r) || unicode.IsLetter(r) || unicode.IsDigit(r) }
	parts := strings.Split(text, host)
	var out strings.Builder
	out.WriteString(parts[0])
	for i, after := range parts[1:] {
		left, _ := utf8.DecodeLastRuneInString(parts[i])
		right, _ := utf8.DecodeRuneInString(after)
		if inName(left) || inName(right) {
			out.WriteString(host + after)
		} else {
			out.WriteString("\x00" + after)
		}
	}
	return out.String()
}

// mergedAlarms returns the alarms of a status, sorted by code, host and pair. Alarms that are identical on many hosts are merged.
func mergedAlarms(s overview.Status) []mergedMessage[ft.Alarm] {
	all := slices.Clone(s.Alarms)
	slices.SortStableFunc(all, func(a, b ft.Alarm) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), text.CompareNatural(a.Host, b.Host), text.CompareNatural(a.Pair, b.Pair))
	})
	return mergeByHost(all, func(a *ft.Alarm) ft.HostID { return a.Host }, func(a *ft.Alarm) string { return a.Code + " " + a.Pair + " " + a.Text })
}

// causeGroup is a group of items that have the same cause. It holds the first item and the names of all items.
type causeGroup[T any] struct {
	first T
	names []string
}

// byCause groups items by their cause, in the order in which the causes appear.
func byCause[T any, K comparable](all []T, name func(*T) string, cause func(*T) K) []causeGroup[T] {
	indexOf := map[K]int{}
	var out []causeGroup[T]
	for i := range all {
		k := cause(&all[i])
		n, seen := indexOf[k]
		if !seen {
			n = len(out)
			indexOf[k] = n
			out = append(out, causeGroup[T]{first: all[i]})
		}
		out[n].names = append(out[n].names, name(&all[i]))
	}
	return out
}

// largestFirst sorts groups by their number of items, in descending order.
func largestFirst[T any](all []causeGroup[T]) {
	slices.SortStableFunc(all, func(a, b causeGroup[T]) int { return cmp.Compare(len(b.names), len(a.names)) })
}

// alsoAppliesTo returns a suffix for a merged message that names the other hosts. It returns an empty string if there are none.
func alsoAppliesTo(otherHosts []string) string {
	if len(otherHosts) == 0 {
		return ""
	}
	return "; the same on " + phrase.SomeOf(phrase.InOrder(otherHosts))
}
