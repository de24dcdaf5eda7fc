package summary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/phrase"
)

// Incident is one cause of trouble, together with the guests that it affects. The cause is a dead host, a dead fault domain, or
// a relay that does not respond. A guest that is down or has no replica without such a cause is an incident of its own.
type Incident struct {
	Severity ft.Severity // Severity is critical if a protected guest is down or has no replica.
	Text     string
	Hosts    []ft.HostID // Hosts are the failed hosts. The list is empty if the incident is about a single guest.
	Parts    []Part      // Parts groups the affected guests, the worst first.
	Rescued  []Part      // Rescued groups the guests that were failed over. Those that have no replica yet may also be in Parts.
	Note     string      // Note says how the leader makes sure that the host is powered off, or that the host has never reported to it.
	key      string      // key is the key of the incident's condition.
}

// Key returns the key of the incident's condition.
func (in Incident) Key() string { return in.key }

// Part is a group of guests in an incident that are in the same state and recover in the same way.
type Part struct {
	// What is the state of the guests, such as "down". It is empty if the incident is about a single guest, or if Outlook says
	// everything.
	What   string
	Guests []*overview.GuestStatus
	// Outlook says what happens next, or what the operator has to do.
	Outlook string
	// Help is the command that helps all guests of the part, if there is one.
	Help overview.Command
}

// Names returns the display names of guests.
func Names(all []*overview.GuestStatus) []string {
	names := make([]string, len(all))
	for i, g := range all {
		names[i] = g.Called()
	}
	return names
}

// String returns a part in one line, without its command.
func (p Part) String() string {
	if p.What == "" {
		return p.Outlook
	}
	names, verb := Names(p.Guests), " are "
	if len(names) == 1 {
		verb = " is "
	}
	return sentences(phrase.SomeOf(names)+verb+p.What, p.Outlook)
}

// String returns an incident in one line.
func (in Incident) String() string {
	return strings.Join(in.Lines(), "; ") // A full stop after a command would be pasted with it.
}

// Lines returns the text of an incident. It starts a new line after each command, so that a command is always at the end of a
// line.
func (in Incident) Lines() (all []string) {
	line := in.Text
	for _, p := range slices.Concat(in.Parts, in.Rescued) {
		line = sentences(line, p.String())
		if p.Help.Line == "" {
			continue
		}
		if !strings.HasSuffix(line, ":") {
			line += ". Run"
		}
		all = append(all, line+" "+FormatCommand(p.Help))
		line = ""
	}
	if line != "" {
		all = append(all, line)
	}
	return all
}

// Incidents groups the problems of a status by cause, and returns the critical incidents first.
func Incidents(s *overview.Status) []Incident {
	all := deadHosts(s)
	pairs := s.PairsByName()
	guestCount := cmp.Or(s.GuestCount, &overview.GuestCount{})
	for _, a := range s.Alarms {
		if a.Code == ft.AlarmRelay {
			all = append(all, Incident{Text: fmt.Sprintf("the relay on %s is not responding, so writes are blocked", a.Host), Hosts: []ft.HostID{a.Host}, key: alarmKey(a)})
		}
	}
	incidentOfHost := map[ft.HostID]int{}
	for i := range all {
		for _, h := range all[i].Hosts {
			incidentOfHost[h] = i
		}
	}
	rescued := map[ft.HostID][]*overview.GuestStatus{}
	for i := range s.Guests {
		g := &s.Guests[i]
		if from := rescuedFrom(g); from != "" {
			rescued[from] = append(rescued[from], g)
		}
		n, caused := incidentOfHost[g.Cause]
		var problem Incident
		hasProblem := false
		p := pairs[g.Pair]
		if p != nil {
			problem, hasProblem = pairProblem(g, p)
		}
		switch {
		case caused:
			all[n].Severity = max(all[n].Severity, problem.Severity)
			all[n].addGuest(g)
		case g.State == overview.ServiceDown:
			all = append(all, guestIncident(g))
		case hasProblem && DisplayStateOf(g) == Degraded && p.Status == ft.PairUnprotected:
			all = append(all, problem)
		}
	}
	for _, a := range s.Alarms {
		n, hit := incidentOfHost[a.Host]
		if !hit || !aboutLostHost(a) {
			continue
		}
		if a.Code == ft.AlarmSilent && len(guestCount.Unheard) > 0 {
			continue // addUnheard adds a part that says the same.
		}
		all[n].Note = cmp.Or(all[n].Note, a.Text)
	}
	domains := s.DomainsByHost()
	for i := range all {
		all[i].advise(s.Level, domains)
		all[i].addUnheard(guestCount)
		all[i].addRescued(rescued)
	}
	all = slices.DeleteFunc(all, func(in Incident) bool { return in.isPlannedReboot(s.Controls) })
	slices.SortStableFunc(all, func(a, b Incident) int { return cmp.Compare(b.Severity, a.Severity) })
	return all
}

// isPlannedReboot reports whether a maintenance has taken the incident's hosts offline, and no guest is affected. controls may be nil.
func (in Incident) isPlannedReboot(controls *ft.Controls) bool {
	if controls == nil || len(in.Parts) > 0 || in.Note != "" {
		return false
	}
	// A paused maintenance does not time out, so nothing else would report a host that never returns.
	isUnexpected := func(h ft.HostID) bool {
		return !controls.InMaintenance(h) || controls.Maintenance.Phase == ft.MaintenancePaused
	}
	return !slices.ContainsFunc(in.Hosts, isUnexpected)
}

// PairsIn returns the names of the pairs whose guests are in a Part of any incident.
func PairsIn(incidents []Incident) map[string]bool {
	all := map[string]bool{}
	for _, incident := range incidents {
		for _, p := range incident.Parts {
			for _, g := range p.Guests {
				all[g.Pair] = true
			}
		}
	}
	return all
}

// guestIncident returns the incident of a guest that is down although no host or relay has failed.
func guestIncident(g *overview.GuestStatus) Incident {
	in := Incident{Text: joined(g.Called()+" is down", ": ", g.Reason), key: downKey(g), Parts: []Part{{Guests: []*overview.GuestStatus{g}}}}
	if Critical(g) {
		in.Severity = ft.SeverityCritical
	}
	return in
}

// aboutLostHost reports whether an alarm is about the loss of a host as a whole, and not about one of its guests.
func aboutLostHost(a ft.Alarm) bool {
	return a.Pair == "" && (a.Code == ft.AlarmFailover || a.Code == ft.AlarmSilent)
}

// deadHosts returns an incident for each dead host, without any guests yet. If all hosts of a fault domain are dead, they share
// one incident.
func deadHosts(s *overview.Status) (all []Incident) {
	domains := s.DomainsByHost()
	// Hosts without a fault domain are never merged into one incident.
	hasSurvivor := map[ft.Domain]bool{"": true}
	incidentOfDomain := map[ft.Domain]int{}
	var dead []ft.HostID
	for i := range s.Hosts {
		if h := &s.Hosts[i]; h.State == ft.StateDead {
			dead = append(dead, h.Name)
		} else {
			hasSurvivor[domains[h.Name]] = true
		}
	}
	for _, h := range phrase.InOrder(dead) {
		d := domains[h]
		n, exists := incidentOfDomain[d]
		if !exists || hasSurvivor[d] {
			incidentOfDomain[d] = len(all)
			all = append(all, Incident{Text: fmt.Sprintf("%s is dead", h), Hosts: []ft.HostID{h}, key: hostKey(h)})
			continue
		}
		all[n].Hosts = append(all[n].Hosts, h)
		all[n].Text = fmt.Sprintf("%v %s is dead (%s)", s.Level, d, phrase.SomeHosts(all[n].Hosts))
	}
	return all
}

// addGuest puts a guest into the part with the same state and kind of recovery, and creates that part if necessary. The caller adds
// the worst guests first, which determines the order of the parts.
func (in *Incident) addGuest(g *overview.GuestStatus) {
	what := "down"
	switch {
	// Only the agent of its host has failed.
	case g.State == overview.ServiceRunning && g.Cause == g.Host:
		what = "still running, without an agent"
	case g.State == overview.ServiceRunning && ft.CountInSync(g.Replicas) > 0:
		what = "running with another replica"
	case g.State == overview.ServiceRunning:
		what = "running without a replica"
	case g.State == overview.ServiceUnknown:
		what = "in an unknown state"
	case LacksCopy(g):
		what = "off, and missing a copy"
	case g.State == overview.ServiceOff:
		what = "off"
	case g.Group != "":
		what = "down, in a group"
	case g.Pair == "":
		what = "down, without protection"
	}
	n := slices.IndexFunc(in.Parts, func(p Part) bool { return p.What == what && p.Guests[0].Recovery == g.Recovery })
	if n < 0 {
		n = len(in.Parts)
		in.Parts = append(in.Parts, Part{What: what})
	}
	in.Parts[n].Guests = append(in.Parts[n].Guests, g)
}

// advise sets the outlook of each part, and the single command that helps all of its guests, if there is one.
func (in *Incident) advise(level ft.Level, domains map[ft.HostID]ft.Domain) {
	for i := range in.Parts {
		p := &in.Parts[i]
		first := p.Guests[0]
		common, _ := commonRecovery(p.Guests)
		p.Help = first.Help
		for _, g := range p.Guests[1:] {
			if g.Help != p.Help {
				p.Help = overview.Command{}
			}
		}
		p.Outlook = Outlook(p.Guests...)
		if p.Help.Line != "" || len(p.Guests) == 1 {
			continue
		}
		place := string(in.Hosts[0])
		if len(in.Hosts) > 1 {
			place = fmt.Sprintf("%v=%s", level, domains[in.Hosts[0]])
		}
		switch flags, can := failoverFlags(first.Recovery); {
		case first.Recovery == overview.RecoveryOutdated: // A failover to an outdated replica accepts only one guest at a time.
			p.Help = first.Help
		case first.Recovery == overview.RecoveryRestore:
			p.Help.Line = "ftctl restore --all --in-place"
		case can:
			p.Help.Line = "ftctl failover --all " + text.Shell(place) + flags
		case first.Recovery == overview.RecoveryBlocked && common.Detail == "":
			p.Help.Line = "ftctl failover --all " + text.Shell(place) + " --dry-run"
		case p.Outlook == "": // Each guest has a different remedy.
			p.Outlook = "ftctl status GUEST shows the remedy for each"
		}
	}
}

// coveredAlarms maps each alarm that an incident already describes to the key of that incident's condition.
func coveredAlarms(s *overview.Status, incidents []Incident) map[ft.Alarm]string {
	hosts, pairs := map[ft.HostID]string{}, map[string]string{}
	for _, incident := range incidents {
		for _, h := range incident.Hosts {
			hosts[h] = incident.key
		}
		for _, p := range incident.Parts {
			for _, g := range p.Guests {
				if Critical(g) && s.GuestCount.Partial == "" { // A status from a bare snapshot has its advice only in the alarm, so the alarm must remain visible.
					pairs[g.Pair] = incident.key
				}
			}
		}
	}
	all := map[ft.Alarm]string{}
	for _, a := range s.Alarms {
		if a.Code == ft.AlarmRelay || aboutLostHost(a) {
			all[a] = hosts[a.Host]
		} else if a.Code == ft.AlarmFailover {
			all[a] = pairs[a.Pair]
		}
	}
	return all
}

// OtherAlarms returns the alarms of a status that no incident describes.
func OtherAlarms(s *overview.Status, incidents []Incident) []ft.Alarm {
	coveredBy := coveredAlarms(s, incidents)
	return slices.DeleteFunc(slices.Clone(s.Alarms), func(a ft.Alarm) bool { return coveredBy[a] != "" })
}
