package ui

import (
	"fmt"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
	"ftagent/internal/ft/incident"
)

// EventsWithIncidents prints events, oldest first. Each incident is printed at its beginning, in place of the events that it
// summarises.
func (p *Page) EventsWithIncidents(events []ft.Event, incidents []incident.Incident) {
	summarised := map[uint64]bool{}
	for _, in := range incidents {
		for _, seq := range in.Events {
			summarised[seq] = true
		}
	}
	for _, e := range events {
		for ; len(incidents) > 0 && incidents[0].ID <= e.Seq; incidents = incidents[1:] {
			p.Incident(&incidents[0])
		}
		if !summarised[e.Seq] {
			p.Event(e)
		}
	}
	for i := range incidents {
		p.Incident(&incidents[i])
	}
}

// Incident prints an incident with its timeline, and what it is still waiting for.
func (p *Page) Incident(in *incident.Incident) {
	since := func(t time.Time) time.Duration { return t.Sub(in.Began).Round(time.Second) }
	state := "still open"
	if !in.Open() {
		state = fmt.Sprintf("resolved after %v", since(in.Ended))
	}
	p.Linef("%s  %-8s  %s", in.Began.Local().Format(time.DateTime), "incident", p.paint(styleWarn, in.Title+", "+state))
	for _, step := range in.Timeline {
		p.Linef("%29s  %s", "+"+since(step.At).String(), step.Text)
	}
	for _, line := range in.Remaining() {
		p.Linef("%29s  %s", "now", p.paint(styleWarn, line))
	}
}

// Event prints one event as a line.
func (p *Page) Event(e ft.Event) {
	text := e.Text
	if e.Kind == ft.EventOperator || e.Kind == ft.EventPlan {
		text += whoAndWhy(e)
	}
	if isUnrequested := e.By == "" && e.Reason != ""; isUnrequested && e.Switch {
		text += ", because " + e.Reason
	}
	p.Linef("%s  %-8s  %s", e.At.Local().Format("2006-01-02 15:04:05"), eventLabel(e), p.paint(eventStyle(e), text))
}

// eventLabel returns the displayed kind of an event. Switchovers are shown as "switch", and changes of a pair as "status".
func eventLabel(e ft.Event) string {
	switch {
	case e.Switch:
		return "switch"
	case e.Kind == ft.EventPair:
		return "status"
	}
	return e.Kind.String()
}

// whoAndWhy returns the author and reason of an event in parentheses, or an empty string if there is no author to add.
func whoAndWhy(e ft.Event) string {
	switch {
	case e.By == "", strings.Contains(e.Text, e.By): // The text of a pause event already names the author.
		return ""
	case e.Reason == "":
		return " (" + e.By + ")"
	}
	return " (" + e.By + ": " + text.Verbatim(e.Reason) + ")"
}

func eventStyle(e ft.Event) style {
	switch {
	case e.Kind == ft.EventOperator:
		return styleHead
	case e.Milestone == ft.MilestoneProtected:
		return ""
	case e.Kind == ft.EventPair, e.Kind == ft.EventFailover && (!e.Switch || e.Outcome == ft.OutcomeFailed):
		return styleWarn
	}
	return ""
}
