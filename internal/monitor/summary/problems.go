package summary

import (
	"cmp"
	"slices"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
)

// The conditions (see condition.go) decide what is a problem, how severe it is, and what its remedy is. This file arranges them for
// ftctl status, ftctl check, the web UI and the API, none of which judges a problem itself.

// Problems returns the conditions that describe something that is wrong now, the most severe first.
func Problems(s *overview.Status, now time.Time) []ft.Condition {
	return slices.DeleteFunc(Conditions(s, now), IsNotice)
}

// IsNotice reports whether a condition is only news, such as the result of the last plan. Whatever a failed move has left wrong is a
// problem of its own.
func IsNotice(c ft.Condition) bool {
	return c.Kind == ft.ConditionPlan || c.Kind == ft.ConditionUpgrade
}

// Overview has each condition of a cluster once, grouped for display.
type Overview struct {
	Incidents []Incident
	Remedies  []Remedy       // Remedies cover the troubled guests that are in no incident.
	Others    []ft.Condition // Others are the remaining problems, the most severe first.
	Notices   []ft.Condition
}

// OverviewOf groups the conditions of a status.
func OverviewOf(s *overview.Status, now time.Time) Overview {
	o := Overview{Incidents: Incidents(s)}
	o.Remedies = Remedies(s, s.Guests, o.Incidents)
	isCovered := map[string]bool{}
	for _, incident := range o.Incidents {
		isCovered[incident.key] = true
	}
	for _, r := range o.Remedies {
		for _, key := range r.keys {
			isCovered[key] = true
		}
	}
	for _, c := range Conditions(s, now) {
		if IsNotice(c) {
			o.Notices = append(o.Notices, c)
		} else if c.Cause == "" && !isCovered[c.Key] {
			o.Others = append(o.Others, c)
		}
	}
	return o
}

// Remedy is a group of guests whose problems have the same severity and the same remedy.
type Remedy struct {
	Severity ft.Severity
	Part
	keys []string // keys are those of the guests' conditions.
}

// Remedies groups those of the given guests that have a problem with their protection and are in no incident, the most severe first.
func Remedies(s *overview.Status, guests []overview.GuestStatus, incidents []Incident) (all []Remedy) {
	inIncident, pairs := PairsIn(incidents), s.PairsByName()
	type group struct {
		severity      ft.Severity
		what, outlook string
		help          overview.Command
	}
	indexOf := map[group]int{}
	for i := range guests {
		g := &guests[i]
		problem, hasProblem := Incident{}, DisplayStateOf(g) == Degraded // The condition of a group member is that of its group.
		if p := pairs[g.Pair]; p != nil {
			problem, hasProblem = pairProblem(g, p)
		}
		if !hasProblem || g.Pair != "" && inIncident[g.Pair] {
			continue
		}
		own := group{problem.Severity, string(DisplayStateOf(g)), Outlook(g), g.Help}
		if Short(g) {
			own.what = "missing a replica"
		}
		n, exists := indexOf[own]
		if !exists {
			n = len(all)
			indexOf[own] = n
			all = append(all, Remedy{Severity: own.severity, Part: Part{What: own.what, Outlook: own.outlook, Help: own.help}})
		}
		all[n].Guests = append(all[n].Guests, g)
		all[n].keys = append(all[n].keys, problem.key)
	}
	for i := range all {
		all[i].Outlook = ofEach(len(all[i].Guests), all[i].Outlook)
	}
	slices.SortStableFunc(all, func(a, b Remedy) int { return cmp.Compare(b.Severity, a.Severity) })
	return all
}

// WorstProblemOf returns the most severe problem of a guest, or nil if it has none.
func WorstProblemOf(s *overview.Status, g *overview.GuestStatus, now time.Time) (worst *ft.Condition) {
	for _, c := range Problems(s, now) {
		isOfPair := g.Pair != "" && c.Pair == g.Pair
		isOfGuest := c.Key == downKey(g) || c.Key == ruleKey(g)
		isOfGroup := g.Group != "" && c.Group == g.Group
		isOwn := isOfPair || isOfGuest || isOfGroup
		if isOwn && (worst == nil || c.Severity > worst.Severity) {
			worst = &c
		}
	}
	return worst
}

// Placement counts the pairs by status, without those whose guests are shut off. Such a pair has no running instances to keep apart.
func Placement(s *overview.Status) ft.Compliance {
	counts := s.Summary
	for i := range s.Pairs {
		if p := &s.Pairs[i]; p.Stopped == overview.ServiceOff && p.Status == ft.PairUnknown {
			counts.Pairs--
			counts.Unknown--
		}
	}
	return counts
}
