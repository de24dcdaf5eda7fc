package ledger

import (
	"cmp"
	"slices"

	"ftagent/internal/ft"
)

// This file updates the compliance history (ft.ComplianceHistory), which records for how long each pair and group has had each
// status. A pair is compliant if its primary and its secondary are in different fault domains.

// samplesMax is the maximum number of samples in the compliance history. The oldest are dropped first.
const samplesMax = 2048

// addUnprotected adds the milliseconds for which a move left a pair unprotected to that pair's compliance history.
func addUnprotected(r *ft.ComplianceHistory, pair string, ms int64) {
	i, ok := slices.BinarySearchFunc(r.Pairs, pair, func(x ft.PairExposure, name string) int { return cmp.Compare(x.Pair, name) })
	if ok && ms > 0 {
		r.Pairs = slices.Clone(r.Pairs)
		r.Pairs[i].MovesUnprotectedMS += ms
	}
}

// recordCompliance records status changes of pairs and groups in the compliance history, and adds a sample if the totals have
// changed.
func (l *Ledger) recordCompliance(e Entry) {
	l.Compliance.Pairs = l.withStatusChanges(l.Compliance.Pairs, e.Pairs, e, func(c ft.PairChange) ft.Event { return ft.Event{Pair: c.Pair, Text: cmp.Or(c.Called, c.Pair)} })
	l.Compliance.Groups = l.withStatusChanges(l.Compliance.Groups, e.Groups, e, func(c ft.PairChange) ft.Event { return ft.Event{Group: c.Pair, Text: "group " + c.Pair} })
	n := len(l.Compliance.Samples)
	if e.Summary != nil && (n == 0 || l.Compliance.Samples[n-1].Compliance != *e.Summary) {
		l.Compliance.Samples = keepLast(append(l.Compliance.Samples, ft.Sample{At: e.At, Compliance: *e.Summary}), samplesMax)
	}
}

// withStatusChanges returns a list of the compliance history with the changes applied, and adds an event for each changed
// status. A new pair gets no event, because it has not become better or worse. newEvent returns an event whose text is only the
// subject, such as the pair's name.
func (l *Ledger) withStatusChanges(list []ft.PairExposure, changes []ft.PairChange, e Entry, newEvent func(ft.PairChange) ft.Event) []ft.PairExposure {
	if len(changes) == 0 {
		return list
	}
	pairs := slices.Clone(list)
	for _, c := range changes {
		i, known := slices.BinarySearchFunc(pairs, c.Pair, func(x ft.PairExposure, name string) int { return cmp.Compare(x.Pair, name) })
		switch {
		case c.Gone && known:
			pairs = slices.Delete(pairs, i, i+1)
		case c.Gone:
		case !known:
			pairs = slices.Insert(pairs, i, ft.PairExposure{Pair: c.Pair, Status: c.Status, Since: e.At, Primary: c.Primary})
		case pairs[i].Status != c.Status:
			// Add the time spent in the old status to its counter.
			pairs[i] = pairs[i].At(e.At)
			pairs[i].Status = c.Status
			ev := newEvent(c)
			ev.Kind = ft.EventPair
			ev.Text += " " + statusPhrase(c)
			if c.Reason != "" {
				ev.Text += ": " + c.Reason
			}
			l.addEvent(e, ev)
		}
		if known && !c.Gone && c.Primary != "" {
			pairs[i].Primary = c.Primary
		}
	}
	return pairs
}

// statusPhrase returns the part of an event's text that states a pair's new status. A mirrored guest that is compliant is not
// called protected, because its replica may still be resyncing.
func statusPhrase(c ft.PairChange) string {
	switch {
	case c.Stopped:
		return "is shut off"
	case c.Status == ft.PairConflict:
		return "is in conflict"
	case c.Mirrored && c.Status == ft.PairCompliant:
		return "has a replica in another fault domain"
	case c.Mirrored && c.Status == ft.PairNonCompliant:
		return "has a replica in the wrong place"
	case c.Mirrored && c.Status == ft.PairUnknown:
		return "may not be protected"
	}
	return "is " + c.Status.String()
}
