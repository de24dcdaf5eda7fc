package ui

import (
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// OtherWork prints the work that a command does in addition to the moves of its plan.
func (p *Page) OtherWork(all []ft.Work) { p.work("ALSO", all) }

// TotalWork prints all the work of a command.
func (p *Page) TotalWork(all []ft.Work) { p.work("TOTAL", all) }

func (p *Page) work(label string, all []ft.Work) {
	if guests, count, mib := sumOf(all, ft.WorkMove); count > 0 {
		memory := ""
		if mib > 0 {
			memory = ", with " + phrase.Size(mib<<20) + " of memory"
		}
		p.Parf(4, "%s  %s%s: %s", p.paint(styleHead, label), phrase.CountOf(count, "move of a guest", "moves of guests"), memory, phrase.SomeOf(guests))
	}
	if guests, count, mib := sumOf(all, ft.WorkReplica); count > 0 {
		data := ""
		if mib > 0 {
			data = ", with " + phrase.Size(mib<<20) + " of data"
		}
		p.Parf(4, "%s  %s%s: %s", p.paint(styleHead, label), phrase.Count(count, "new replica"), data, phrase.SomeOf(guests))
	}
}

// sumOf returns the guests that have work of one kind, the number of such transfers, and their total size.
func sumOf(all []ft.Work, kind ft.WorkKind) (guests []string, count int, mib int64) {
	for _, w := range all {
		if w.Kind == kind {
			guests = append(guests, w.Guest)
			count++
			mib += w.CopyMiB
		}
	}
	return slices.Compact(phrase.InOrder(guests)), count, mib
}

// WorkVolume returns the MiB that are copied to new replicas, and the MiB that determine how long all the work takes. Guests move
// one at a time, and up to atOnce replicas are created in parallel.
func WorkVolume(all []ft.Work, atOnce int) (total, serial int64) {
	var largest int64
	for _, w := range all {
		if w.Kind == ft.WorkMove {
			serial += w.CopyMiB
			continue
		}
		total += w.CopyMiB
		largest = max(largest, w.CopyMiB)
	}
	return total, serial + max(largest, total/int64(max(atOnce, 1)))
}
