package ctl

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/text"
)

// byName returns a list sorted by name in natural order.
func byName[T any, N ~string](all []T, name func(*T) N) []T {
	sorted := slices.Clone(all)
	slices.SortStableFunc(sorted, func(a, b T) int { return text.CompareNatural(name(&a), name(&b)) })
	return sorted
}

func byHost(all []ft.HostStatus) []ft.HostStatus {
	return byName(all, func(h *ft.HostStatus) ft.HostID { return h.Name })
}

func byPair(all []ft.PairLine) []ft.PairLine {
	return byName(all, func(l *ft.PairLine) string { return l.Name })
}

func byTarget(all []ft.Control) []ft.Control {
	return byName(all, func(s *ft.Control) string { return s.Target })
}

// inOrder returns names in natural order.
func inOrder[T ~string](all []T) []T { return byName(all, func(n *T) T { return *n }) }
