package summary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// A condition is one problem with a stable key, so that notifications can report when it begins and when it ends. This file
// derives the conditions from the cluster status. An incident (see incident.go) is a cause, such as a dead host, together with
// the guests that it affects. A pair is a protected guest with its replicas.

// Conditions returns all current problems of a cluster, each with its severity and its remedy. Critical incidents come first, and
// the rest is sorted by severity. A condition that an incident already describes has the incident's key as its Cause.
func Conditions(s *overview.Status, now time.Time) []ft.Condition {
	incidents := Incidents(s)
	all := slices.Concat(ofHosts(s, incidents), ofGuests(s, incidents), refusedByRules(s), ofGroups(s), ofAlarms(s, incidents), ofWork(s, now))
	for i := range all {
		all[i].Text = text.Unchained(all[i].Text)
	}
	incidentRank := map[string]int{}
	for _, incident := range incidents {
		incidentRank[incident.key] = -int(incident.Severity)
	}
	slices.SortStableFunc(all, func(a, b ft.Condition) int {
		return cmp.Or(cmp.Compare(incidentRank[a.Key], incidentRank[b.Key]), cmp.Compare(b.Severity, a.Severity), text.CompareNatural(a.Key, b.Key))
	})
	return slices.CompactFunc(all, func(a, b ft.Condition) bool { return a.Key == b.Key })
}

// key builds the identifier of a condition, such as host/host-a/dead. Receivers use it to match the end of a problem with its
// beginning.
func key(kind, subject, what string) string { return strings.Join([]string{kind, subject, what}, "/") }

func hostKey(h ft.HostID) string             { return key(ft.ConditionHost, string(h), "dead") }
func ruleKey(g *overview.GuestStatus) string { return key(ft.ConditionGuests, g.UUID, "rule") }

func downKey(g *overview.GuestStatus) string {
	if g.Pair == "" {
		return key(ft.ConditionGuests, cmp.Or(g.UUID, g.Name), string(Down))
	}
	return key(ft.ConditionPair, g.Pair, string(Down))
}

func alarmKey(a ft.Alarm) string {
	return key(ft.ConditionAlarm, cmp.Or(a.Pair, string(a.Host), a.Archive), a.Code)
}

// ofHosts returns a condition for each dead host. If a whole fault domain is dead, the condition of its first host describes
// the incident, and is the cause of the others.
func ofHosts(s *overview.Status, incidents []Incident) (all []ft.Condition) {
	hosts := s.HostsByName()
	for _, incident := range incidents {
		for i, h := range incident.Hosts {
			c := ft.Condition{Key: hostKey(h), Kind: ft.ConditionHost, Severity: incident.Severity, Host: h, Text: incident.String()}
			if i > 0 {
				c.Text = fmt.Sprintf("%s is dead", h)
				c.Cause = incident.key
			}
			if hosts[h] != nil && hosts[h].State == ft.StateDead {
				all = append(all, c)
			}
		}
	}
	return all
}

// ofGuests returns a condition for each guest that has a problem, and one for all unprotected guests if the cluster
// warns about them.
func ofGuests(s *overview.Status, incidents []Incident) (all []ft.Condition) {
	pairs := s.PairsByName()
	causes := map[ft.HostID]string{} // the key of each host's incident
	for _, incident := range incidents {
		for _, h := range incident.Hosts {
			causes[h] = incident.key
		}
	}
	for i := range s.Guests {
		g := &s.Guests[i]
		if c, hasProblem := ofGuest(g, pairs[g.Pair]); hasProblem {
			c.Cause = causes[g.Cause]
			all = append(all, c)
		}
	}
	if n := s.GuestCount; n != nil && n.Warn && n.Unprotected > 0 {
		all = append(all, ft.Condition{Key: key(ft.ConditionGuests, "", string(Unprotected)), Kind: ft.ConditionGuests, Text: WithoutProtection(s)})
	}
	return all
}

// WithoutProtection returns a sentence that names the guests that run without protection, or an empty string if there are none.
func WithoutProtection(s *overview.Status) string {
	if s.GuestCount.Unprotected == 0 {
		return ""
	}
	var names []string
	for i := range s.Guests {
		if DisplayStateOf(&s.Guests[i]) == Unprotected {
			names = append(names, s.Guests[i].Name)
		}
	}
	return joined(phrase.CountOf(s.GuestCount.Unprotected, "guest is running", "guests are running")+" without protection", ": ", phrase.SomeOf(names))
}

// ofGuest returns the condition of a guest. hasProblem is false if there is nothing to report. p is nil for a guest that is in no pair.
func ofGuest(g *overview.GuestStatus, p *overview.PairStatus) (c ft.Condition, hasProblem bool) {
	var problem Incident
	switch {
	case LacksCopy(g):
		return lackOfCopies(g), !g.Planned
	case g.State == overview.ServiceDown:
		problem, hasProblem = guestIncident(g), true
	case p != nil:
		problem, hasProblem = pairProblem(g, p)
	}
	if !hasProblem {
		return c, false
	}
	problem.Parts[0].Outlook, problem.Parts[0].Help = Outlook(g), g.Help
	c = ft.Condition{Key: problem.key, Kind: ft.ConditionPair, Severity: problem.Severity, Pair: g.Pair, Text: problem.String()}
	if g.Pair == "" {
		c.Kind, c.Host = ft.ConditionGuests, g.Host
	}
	return c, true
}

// pairProblem returns what is wrong with the protection of a guest that is in a pair, as an incident of its own without a remedy.
func pairProblem(g *overview.GuestStatus, p *overview.PairStatus) (problem Incident, hasProblem bool) {
	state := string(DisplayStateOf(g))
	why := g.Reason
	keySuffix := state
	switch {
	case Critical(g):
		return guestIncident(g), true
	// The guest is healthy, or is as an operator wants it to be for now.
	case g.State.Rests(), p.Suspended(), g.Planned, !Troubled(g, false):
		return problem, false
	case Short(g):
		keySuffix = "replicas"
	case p.Exposed():
		keySuffix = p.Protection.State.String()
	case p.Status != ft.PairCompliant:
		state = pairState(g, p)
		why = phrase.ByKind(p.Mechanism, cmp.Or(g.Reason, p.Reason), p.Reason)
		keySuffix = joined(p.Status.String(), "-", p.Lost.String())
	}
	problem = Incident{Text: joined(p.Called()+" is "+state, ": ", why), key: key(ft.ConditionPair, p.Name, keySuffix), Parts: []Part{{Guests: []*overview.GuestStatus{g}}}}
	if criticalPair(g, p) {
		problem.Severity = ft.SeverityCritical
	}
	return problem, true
}

// pairState returns the word for a pair that is not compliant. A pair's status "unprotected" or "unknown" is also the name of a
// counter of guests, with another meaning. These two are replaced by the display state under which the guest is counted.
func pairState(g *overview.GuestStatus, p *overview.PairStatus) string {
	if p.Status == ft.PairUnprotected || p.Status == ft.PairUnknown {
		return string(DisplayStateOf(g))
	}
	if p.Status == ft.PairConflict {
		return "in conflict"
	}
	return p.Status.String()
}

// ofGroups returns a condition for each group that is not compliant.
func ofGroups(s *overview.Status) (all []ft.Condition) {
	for i := range s.Groups {
		g := &s.Groups[i]
		if g.Status == ft.PairCompliant {
			continue
		}
		c := ft.Condition{Key: key(ft.ConditionGroup, g.Name, g.Status.String()), Kind: ft.ConditionGroup, Group: g.Name}
		c.Text = fmt.Sprintf("group %s is %v: %s", g.Name, g.Status, g.Reason)
		if g.Status == ft.PairUnprotected {
			c.Severity = ft.SeverityCritical
		}
		all = append(all, c)
	}
	return all
}

// ofAlarms returns a condition for each alarm. If another condition's incident already describes the alarm, that incident is
// its cause.
func ofAlarms(s *overview.Status, incidents []Incident) (all []ft.Condition) {
	coveredBy := coveredAlarms(s, incidents)
	for _, a := range s.Alarms {
		c := ft.Condition{Key: alarmKey(a), Kind: ft.ConditionAlarm, Severity: a.Severity(), Host: a.Host, Pair: a.Pair, Text: a.Text}
		if coveredBy[a] != c.Key {
			c.Cause = coveredBy[a]
		}
		all = append(all, c)
	}
	return all
}

// FinishUpgrade is the advice to show when overview.Status.CanFinishUpgrade is set.
const FinishUpgrade = "All voters are upgraded. When you are sure that you will not roll back, run ftctl cluster finish-upgrade"

// ofWork returns the conditions of an unfinished upgrade, a partly failed plan, and a stopped or stalled maintenance.
func ofWork(s *overview.Status, now time.Time) (all []ft.Condition) {
	add := func(kind, what string, severity ft.Severity, text string) {
		all = append(all, ft.Condition{Key: key(kind, "", what), Kind: kind, Severity: severity, Text: text})
	}
	if s.CanFinishUpgrade {
		add(ft.ConditionUpgrade, "finish", ft.SeverityWarning, FinishUpgrade)
	}
	if r := s.Run; r != nil && r.Outcome == ft.RunPartly {
		add(ft.ConditionPlan, r.Plan, ft.SeverityWarning, fmt.Sprintf("plan %s: %d of %s failed", r.Plan, r.Failed, phrase.Count(r.Moves, "move")))
	}
	if s.Controls == nil || s.Controls.Maintenance.Over() {
		return all
	}
	switch m := s.Controls.Maintenance; {
	case m.Phase == ft.MaintenanceStopped:
		add(ft.ConditionMaintenance, "stopped", ft.SeverityCritical, "the maintenance has stopped: "+m.Detail)
	case m.Silent(now): // The times come from different hosts' clocks, which is accurate enough here.
		add(ft.ConditionMaintenance, "silent", ft.SeverityCritical, fmt.Sprintf(
			"the maintenance has stalled: %s has not reported since %s. Run ftctl maintain resume --here on another machine", m.On, ft.ZonedDate(m.Seen.Local())))
	}
	return all
}
