package events

import (
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/reasons"
)

// A guest without protection goes down with its host, and nothing fails it over. This file records when such a guest runs again, so that
// the event log shows the end of its outage.

// DownWithoutProtection returns the names of the guests without protection that ran on a lost host, and that no later event shows as
// running.
func DownWithoutProtection(events []ft.Event) map[string]bool {
	down := map[string]bool{}
	for i := range events {
		for _, g := range events[i].Affected {
			if g.Ran && g.Pair == "" {
				down[g.Guest] = true
			}
		}
		if events[i].Milestone == ft.MilestoneRunning {
			delete(down, events[i].Guest)
		}
	}
	return down
}

// OfRunningAgain returns an event for each guest that the event log shows as down without protection, and that is running.
func OfRunningAgain(events []ft.Event, s *overview.Status) (all []ft.Event) {
	down, lost := DownWithoutProtection(events), KnownAsLost(events)
	isDown := map[string]bool{} // Another guest may have the same name.
	for i := range s.Guests {
		g := &s.Guests[i]
		isDown[g.Name] = isDown[g.Name] || g.State == overview.ServiceDown || lost[g.Host]
	}
	for i := range s.Guests {
		if g := &s.Guests[i]; down[g.Name] && g.State == overview.ServiceRunning && !isDown[g.Name] {
			text := reasons.RunningAgain.With(g.Name, g.Host).String()
			all = append(all, ft.Event{Kind: ft.EventPair, Guest: g.Name, Host: g.Host, Milestone: ft.MilestoneRunning, Text: text})
		}
	}
	return all
}
