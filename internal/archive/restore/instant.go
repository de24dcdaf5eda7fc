package restore

import (
	"slices"
	"time"

	"ftagent/internal/archive/store"
	"ftagent/internal/base/text"
	"ftagent/internal/ft/wire"
)

// HistoryFrom converts an archive's answer about a guest to a History that is good only for choosing restore points.
func HistoryFrom(g wire.ArchivedGuest) History {
	h := History{Guest: store.Guest{UUID: g.UUID}, Name: text.Line(g.Name)}
	for _, p := range g.Points {
		h.Points = append(h.Points, store.Point{Number: p.Number, Taken: p.Taken, Damaged: p.Damaged, Occasion: p.Occasion})
	}
	return h
}

// CommonInstant returns a restore point for each guest, such that all are intact and were taken at one instant. Of those instants, it
// chooses as At does among the first guest's restore points.
func CommonInstant(guests []History, cutoff time.Time) (points []store.Point, found bool) {
	common := slices.DeleteFunc(slices.Clone(guests[0].Points), func(p store.Point) bool {
		return slices.ContainsFunc(guests, func(h History) bool { return h.indexOfInstant(p.Instant) < 0 })
	})
	first, found := At(common, cutoff)
	if !found {
		return nil, false
	}
	for _, h := range guests {
		points = append(points, h.Points[h.indexOfInstant(first.Instant)])
	}
	return points, true
}

// indexOfInstant returns the index of the guest's intact restore point from an instant, or -1.
func (h History) indexOfInstant(instant string) int {
	return slices.IndexFunc(h.Points, func(p store.Point) bool { return instant != "" && p.Instant == instant && p.Damaged == "" })
}

// ApplicationAt returns the application that the guest belonged to at a time, according to its last restore point up to then. A zero
// time means now. It returns an empty string if the guest was in no application.
func (h History) ApplicationAt(cutoff time.Time) string {
	for _, p := range slices.Backward(h.Points) {
		if wasTakenBy(p, cutoff) {
			return p.Application
		}
	}
	return ""
}
