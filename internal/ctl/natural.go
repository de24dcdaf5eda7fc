package ctl

import (
	"ftagent/internal/ft"
	"ftagent/internal/phrase"
)

func byHost(all []ft.HostStatus) []ft.HostStatus {
	return phrase.ByName(all, func(h *ft.HostStatus) ft.HostID { return h.Name })
}

func byPair(all []ft.PairLine) []ft.PairLine {
	return phrase.ByName(all, func(l *ft.PairLine) string { return l.Name })
}

func byTarget(all []ft.Control) []ft.Control {
	return phrase.ByName(all, func(s *ft.Control) string { return s.Target })
}
