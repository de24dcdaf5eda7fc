package incident

import (
	"maps"
	"slices"
	"strings"

	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// namesMax is the maximum number of guests that a line names.
const namesMax = 4

// result completes the incident after the last event.
func (t *tracker) result() Incident {
	in := t.Incident
	in.Hosts = phrase.InOrder(in.Hosts)
	in.Offline = phrase.InOrder(in.Offline)
	in.Title = "loss of " + phrase.SomeHosts(in.Hosts)
	if in.Bounded {
		in.Title += " at this time or later"
	}
	in.Events = slices.DeleteFunc(slices.Sorted(maps.Keys(t.covered)), func(seq uint64) bool { return !t.covered[seq] })
	in.NotRestarted, in.Degraded = t.waitingGuests()
	in.Timeline = append(in.Timeline, t.returnSteps()...)
	for i := range in.Timeline {
		s := &in.Timeline[i]
		if s.Kind == Lost {
			for _, g := range t.affected {
				s.Guests = appendNew(s.Guests, g.Guest)
			}
		}
		s.Hosts = phrase.InOrder(s.Hosts)
		s.Guests = phrase.InOrder(s.Guests)
		s.Text = t.describe(s)
	}
	slices.SortStableFunc(in.Timeline, func(a, b Step) int { return a.At.Compare(b.At) })
	return in
}

// waitingGuests returns the names of the guests that have not been restarted, and of the others that are not protected again.
func (t *tracker) waitingGuests() (notRestarted, degraded []string) {
	for _, loss := range t.losses {
		for _, g := range loss.Affected {
			_, hasRecovered := t.recovered[g.Pair]
			isSettled := hasRecovered || t.restarted[g.Pair]
			if g.Ran && !isSettled && slices.Contains(t.Offline, loss.Host) {
				notRestarted = appendNew(notRestarted, g.Guest)
			}
		}
	}
	for _, g := range t.awaited {
		if !slices.Contains(notRestarted, g.Guest) {
			degraded = append(degraded, g.Guest)
		}
	}
	return phrase.InOrder(notRestarted), phrase.InOrder(degraded)
}

func (t *tracker) describe(s *Step) string {
	hosts := subject(s.Hosts)
	switch s.Kind {
	case Lost:
		if len(t.losses) == 1 {
			return t.losses[0].Text
		}
		return hosts + " lost" + DescribeAffected(t.affected)
	case Fenced:
		return hosts + " powered off by fencing"
	case Restarted:
		return subject(s.Guests) + " restarted on " + phrase.SomeHosts(s.Hosts)
	case Protected:
		return t.describeProtected(s.Guests)
	case Unprotected:
		return subject(s.Guests) + " unprotected or deleted by an operator"
	case Back:
		return hosts + " online again"
	case Forgotten:
		return hosts + " forgotten"
	}
	return ""
}

// describeProtected names the guests that have all of their replicas again. Only a running guest counts as protected.
func (t *tracker) describeProtected(guests []string) string {
	var parts []string
	if running := slices.DeleteFunc(slices.Clone(guests), func(g string) bool { return slices.Contains(t.shutOff, g) }); len(running) > 0 {
		parts = append(parts, subject(running)+" protected again")
	}
	if len(t.shutOff) > 0 {
		parts = append(parts, subject(phrase.InOrder(t.shutOff))+" shut off, with all replicas complete again")
	}
	return strings.Join(parts, "; ")
}

// Remaining says what an open incident is waiting for, in one line each. It returns nil for an incident that has ended.
func (in *Incident) Remaining() (lines []string) {
	if len(in.NotRestarted) > 0 {
		lines = append(lines, subject(in.NotRestarted)+" not restarted")
	}
	if len(in.Degraded) > 0 {
		lines = append(lines, subject(in.Degraded)+" not fully protected")
	}
	if len(in.Offline) > 0 {
		lines = append(lines, subject(in.Offline)+" offline")
	}
	return lines
}

// DescribeAffected returns the end of a sentence about lost hosts, such as ", and ran web and had a replica of db". It returns an
// empty string if no guest is affected.
func DescribeAffected(all []ft.AffectedGuest) string {
	var ran, off, copies, parts []string
	for _, g := range all {
		switch {
		case g.Ran:
			ran = appendNew(ran, g.Guest)
		case g.Off:
			off = appendNew(off, g.Guest)
		default:
			copies = appendNew(copies, g.Guest)
		}
	}
	if len(ran) > 0 {
		parts = append(parts, "ran "+phrase.List(phrase.InOrder(ran), namesMax))
	}
	if len(off) > 0 {
		parts = append(parts, "had "+phrase.List(phrase.InOrder(off), namesMax)+" shut off")
	}
	if len(copies) > 0 {
		parts = append(parts, "had a replica of "+phrase.List(phrase.InOrder(copies), namesMax))
	}
	if len(parts) == 0 {
		return ""
	}
	return ", and " + strings.Join(parts, " and ")
}

// subject returns a list of names followed by "is" or "are".
func subject[T ~string](names []T) string {
	if len(names) == 1 {
		return string(names[0]) + " is"
	}
	return phrase.List(names, namesMax) + " are"
}
