package summary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/phrase"
)

// A condition is one problem with a stable key, so that notifications can report when it begins and when it ends. This file
// derives the conditions from the cluster status. An incident (see incident.go) is a cause, such as a dead host, together with
// the guests that it affects. A pair is a protected guest with its replicas.

// Conditions returns all current problems of a cluster, for notifications and the web UI. Critical incidents come first, and
// the rest is sorted by severity. A condition that an incident already describes has the incident's key as its Cause.
func Conditions(s *ft.Status, now time.Time) []ft.Condition {
	incidents := Incidents(s)
	all := slices.Concat(ofHosts(s, incidents), ofGuests(s, incidents), Warnings(s), ofGroups(s), ofAlarms(s, incidents), ofWork(s, now))
	for i := range all {
		all[i].Text = text.Unchained(all[i].Text)
	}
	incidentRank := map[string]int{}
	for _, incident := range incidents {
		incidentRank[incident.key] = -int(incident.Severity)
	}
	slices.SortStableFunc(all, func(a, b ft.Condition) int {
		return cmp.Or(cmp.Compare(incidentRank[a.Key], incidentRank[b.Key]), cmp.Compare(b.Severity, a.Severity), cmp.Compare(a.Key, b.Key))
	})
	return slices.CompactFunc(all, func(a, b ft.Condition) bool { return a.Key == b.Key })
}

// ConditionsOutsideIncidents returns the conditions that no incident describes.
func ConditionsOutsideIncidents(s *ft.Status, incidents []Incident, now time.Time) []ft.Condition {
	inIncident := map[string]bool{}
	for _, incident := range incidents {
		inIncident[incident.key] = true
	}
	return slices.DeleteFunc(Conditions(s, now), func(c ft.Condition) bool { return inIncident[c.Key] || c.Cause != "" })
}

// key builds the identifier of a condition, such as host/host-a/dead. Receivers use it to match the end of a problem with its
// beginning.
func key(kind, subject, what string) string { return strings.Join([]string{kind, subject, what}, "/") }

func hostKey(h ft.HostID) string       { return key(ft.ConditionHost, string(h), "dead") }
func downKey(g *ft.GuestStatus) string { return key(ft.ConditionPair, g.Pair, string(Down)) }
func alarmKey(a ft.Alarm) string {
	return key(ft.ConditionAlarm, cmp.Or(a.Pair, string(a.Host), a.Archive), a.Code)
}

// ofHosts returns a condition for each dead host. If a whole fault domain is dead, the condition of its first host describes
// the incident, and is the cause of the others.
func ofHosts(s *ft.Status, incidents []Incident) (all []ft.Condition) {
	hosts := s.HostsByName()
	for _, incident := range incidents {
		for i, h := range incident.Hosts {
			c := ft.Condition{Key: hostKey(h), Kind: ft.ConditionHost, Severity: ft.SeverityCritical, Host: h, Text: incident.String()}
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

// ofGuests returns a condition for each protected guest that has a problem, and one for all unprotected guests if the cluster
// warns about them.
func ofGuests(s *ft.Status, incidents []Incident) (all []ft.Condition) {
	pairs := s.PairsByName()
	causes := map[ft.HostID]string{} // the key of each host's incident
	for _, incident := range incidents {
		for _, h := range incident.Hosts {
			causes[h] = incident.key
		}
	}
	for i := range s.Guests {
		if g := &s.Guests[i]; g.Pair != "" {
			if c, hasProblem := ofPair(g, pairs[g.Pair]); hasProblem {
				c.Cause = causes[g.Cause]
				all = append(all, c)
			}
		}
	}
	if n := s.GuestCount; n != nil && n.Warn && n.Unprotected > 0 {
		all = append(all, ft.Condition{Key: key(ft.ConditionGuests, "", string(Unprotected)), Kind: ft.ConditionGuests, Text: WithoutProtection(s)})
	}
	return all
}

// WithoutProtection returns a sentence that names the guests that run without protection, or an empty string if there are none.
func WithoutProtection(s *ft.Status) string {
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

// ofPair returns the condition of a protected guest. hasProblem is false if there is nothing to report.
func ofPair(g *ft.GuestStatus, p *ft.PairStatus) (c ft.Condition, hasProblem bool) {
	c = ft.Condition{Kind: ft.ConditionPair, Pair: p.Name}
	name := p.Called()
	state := string(DisplayStateOf(g))
	why := g.Reason
	keySuffix := state
	switch {
	case Critical(g):
		incident := guestIncident(g)
		incident.Parts[0].Outlook = Outlook(g)
		incident.Parts[0].Help = g.Help
		c.Key = incident.key
		c.Severity = incident.Severity
		c.Text = incident.String()
		return c, true
	// The guest is deliberately stopped or suspended, or is healthy.
	case g.State.Rests(), p.Suspended(), !Troubled(g, false):
		return c, false
	case Short(g):
		keySuffix = "replicas"
	case p.Exposed():
		keySuffix = p.Protection.State.String()
	case p.Status != ft.PairCompliant:
		state = PairState(g, p)
		why = phrase.ByKind(p.Mechanism, cmp.Or(g.Reason, p.Reason), p.Reason)
		keySuffix = joined(p.Status.String(), "-", p.Lost.String())
	}
	c.Key = key(ft.ConditionPair, p.Name, keySuffix)
	c.Text = joined(name+" is "+state, ": ", why)
	if CriticalPair(g, p) {
		c.Severity = ft.SeverityCritical
	}
	return c, true
}

// PairState returns the word for a pair that is not compliant. A pair's status "unprotected" or "unknown" is also the name of a
// counter of guests, with another meaning. These two are replaced by the display state under which the guest is counted.
func PairState(g *ft.GuestStatus, p *ft.PairStatus) string {
	if p.Status == ft.PairUnprotected || p.Status == ft.PairUnknown {
		return string(DisplayStateOf(g))
	}
	return p.Status.String()
}

// ofGroups returns a condition for each group that is not compliant.
func ofGroups(s *ft.Status) (all []ft.Condition) {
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
func ofAlarms(s *ft.Status, incidents []Incident) (all []ft.Condition) {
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

// FinishUpgrade is the advice to show when ft.Status.CanFinishUpgrade is set.
const FinishUpgrade = "All voters are upgraded. When you are sure that you will not roll back, run ftctl cluster finish-upgrade"

// ofWork returns the conditions of an unfinished upgrade, a partly failed plan, and a stopped or stalled maintenance.
func ofWork(s *ft.Status, now time.Time) (all []ft.Condition) {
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
			"the maintenance has stalled: %s has not reported since %s. Run ftctl maintain resume --here on another machine", m.On, m.Seen.Format("15:04 (2 Jan)")))
	}
	return all
}
