package ctl

import (
	"ftagent/internal/ft"
	"ftagent/internal/phrase"
)

// controls prints what operators have set, with a pause first. in is the cluster's status; nil if it is not known.
func (p *page) controls(s *ft.Controls, in *ft.Status) {
	if s == nil {
		return
	}
	p.pause(s.Pause)
	for _, f := range s.Fenced {
		p.parf(5, "%s  %s was switched off%s", p.paint(styleWarn, "OFF"), f.Target, phrase.Stamp(f.Stamped))
	}
	p.switchOffs(s.SwitchOffs)
	if m := s.Maintenance; !m.Over() {
		p.parf(13, "%s  %s%s", p.paint(styleWarn, "MAINTENANCE"), m, phrase.Stamp(m.Stamped))
	}
	for _, d := range byTarget(s.Drains) {
		p.parf(7, "%s  %s: %sdrained%s", p.paint(styleWarn, "DRAIN"), d.Target, before(p.drained.leftOn(d, in)), phrase.Stamp(d.Stamped))
	}
	for _, c := range byTarget(s.Cordons) {
		p.parf(8, "%s  %s takes no secondaries%s", p.paint(styleWarn, "CORDON"), c.Target, phrase.Stamp(c.Stamped))
	}
}

// drainedInFile prints the drained hosts of a snapshot, which does not say who drains them.
func (p *page) drainedInFile(all []ft.HostStatus) {
	var hosts []ft.HostStatus
	var names []string
	for _, h := range byHost(all) {
		if h.Draining {
			hosts, names = append(hosts, h), append(names, string(h.Name))
		}
	}
	if len(hosts) > 0 {
		p.parf(7, "%s  %s: %s", p.paint(styleWarn, "DRAIN"), phrase.SomeOf(names), p.drained.left(hosts, names[0]))
	}
}

// holding returns who has cordoned or drained a host.
func holding(s *ft.Controls, h ft.HostStatus) (cordon, drain string) {
	cordon, drain = "cordoned", "draining"
	if s == nil {
		return cordon, drain
	}
	for _, c := range s.Cordons {
		if c.Target == string(h.Name) {
			cordon += phrase.Stamp(c.Stamped)
		}
	}
	for _, d := range s.Drains {
		one := ft.Controls{Drains: []ft.Control{d}}
		if one.Draining(h.Name, h.Labels) {
			if d.Target != string(h.Name) {
				drain += " (" + d.Target + ")"
			}
			drain += phrase.Stamp(d.Stamped)
		}
	}
	return cordon, drain
}

// pause prints the operator's pause, unless it is nil.
func (p *page) pause(q *ft.Pause) {
	if q != nil {
		p.parf(8, "%s  no move starts%s (ftctl resume ends it)", p.paint(styleWarn, "PAUSED"), phrase.PausedBy(q))
	}
}

// switchOffs prints the hosts that the leader is switching off automatically.
func (p *page) switchOffs(all []ft.SwitchOff) {
	for _, f := range all {
		text := f.Detail
		if text != "" {
			text = "; it may be on: " + text
		}
		p.parf(7, "%s  %s is being switched off since %s: %s%s", p.paint(styleWarn, "FENCE"), f.Target, phrase.Clock(f.At), f.Reason, text)
	}
}
