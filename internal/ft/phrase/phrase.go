// Package phrase formats numbers, lists, times and recurring phrases for messages, so that ftctl and the agent word them
// consistently.
package phrase

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// Count returns a number with its noun: "1 move", "4 moves".
func Count(n int, noun string) string { return CountOf(n, noun, noun+"s") }

// CountOf is like Count, but takes the singular and the plural form: "1 secondary stays", "4 secondaries stay".
func CountOf(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// SomeOf lists up to eight names, and counts the rest.
func SomeOf[T ~string](names []T) string { return List(names, 8) }

// SomeHosts lists up to four hosts, and counts the rest. It is meant for short lines.
func SomeHosts(hosts []ft.HostID) string { return List(hosts, 4) }

// List joins up to limit names with commas, and counts the rest: "a, b and 3 more".
func List[T ~string](names []T, limit int) string {
	var first []string
	for _, n := range names[:min(limit, len(names))] {
		first = append(first, string(n))
	}
	list := strings.Join(first, ", ")
	if len(names) > limit {
		list += fmt.Sprintf(" and %d more", len(names)-limit)
	}
	return list
}

// ByName returns a copy of the list, sorted by name in natural order, so that host-9 comes before host-10.
func ByName[T any, N ~string](all []T, name func(*T) N) []T {
	sorted := slices.Clone(all)
	slices.SortStableFunc(sorted, func(a, b T) int { return text.CompareNatural(name(&a), name(&b)) })
	return sorted
}

// InOrder returns a copy of a list of names, sorted in natural order like ByName.
func InOrder[T ~string](all []T) []T { return ByName(all, func(n *T) T { return *n }) }

// Clock formats a recent time in the local time zone, without the year: "14:30 (22 Nov)". A message that an agent
// may write needs ft.ZonedDate instead.
func Clock(t time.Time) string { return t.Local().Format("15:04 (2 Jan)") }

// Took formats the time from started to ended, rounded to whole seconds and at least "1s". It returns an empty string if
// started is zero or ended is not later.
func Took(started, ended time.Time) string {
	if d := ended.Sub(started); !started.IsZero() && d > 0 {
		return max(d.Round(time.Second), time.Second).String()
	}
	return ""
}

// AuditInfo formats who did something, when and why, for appending to a sentence: ", by ann@host-a at 14:30 CET (22 Nov): new
// switches".
func AuditInfo(s ft.AuditInfo) (words string) {
	if s.By != "" {
		words = ", by " + s.By
	}
	if !s.At.IsZero() {
		words += " at " + ft.ZonedDate(s.At.Local())
	}
	if s.Reason != "" {
		words += ": " + text.Line(text.Verbatim(s.Reason))
	}
	return words
}

// PausedBy formats when a pause ends, who set it and why, for appending to the word "paused".
func PausedBy(p *ft.Pause) string {
	if p.End().IsZero() {
		return " until an operator resumes" + AuditInfo(p.AuditInfo)
	}
	return " " + p.UntilWords() + " " + ft.ZonedDate(p.End().Local()) + AuditInfo(p.AuditInfo)
}

// Compliant returns "3 of 4 guests compliant".
func Compliant(c ft.Compliance) string {
	return fmt.Sprintf("%d of %s compliant", c.Compliant, Count(c.Pairs, "guest"))
}

// Replans returns the sentence that says that the leader will plan again for the moves that a run did not make.
func Replans(until time.Time) string {
	return "the leader will plan the remaining moves as soon as it can, and keeps trying until " + ft.ZonedDate(until.Local())
}

// Guest turns HOST/GUEST, which is how plans name a guest that is not in a pair, into "GUEST on HOST".
func Guest(name string) string {
	host, guest, _ := strings.Cut(name, "/")
	return guest + " on " + host
}
