package ledger

import (
	"cmp"
	"fmt"
	"slices"

	"ftagent/internal/ft"
)

// applyControl sets or removes an operator's control: a pause, a cordon, a drain, or the statement that a host is gone for
// good. Ending a pause that does not exist, or repeating a change to one of the lists, has no effect and adds no event.
func (l *Ledger) applyControl(e Entry) error {
	controls := l.Controls
	var eventText string
	switch e.Kind {
	case EntryPause:
		pause := &ft.Pause{AuditInfo: e.AuditInfo, Until: e.Until, EndsAfter: e.EndsAfter}
		controls.Pause = pause
		eventText = pause.String()
	case EntryResume:
		if controls.Pause == nil {
			return nil
		}
		if !e.EndsAfter.IsZero() && !e.EndsAfter.Equal(controls.Pause.EndsAfter) {
			return nil // An operator has paused again since the leader decided to end the pause.
		}
		controls.Pause = nil
		eventText = "resumed"
		// No operator is named, so the leader has ended the pause itself.
		if e.By == "" {
			eventText = "the pause has expired"
		}
	default:
		if e.Target == "" {
			return fmt.Errorf("ledger %v: no target", e.Kind)
		}
		list, adds := controlList(&controls, e.Kind)
		isListed := slices.ContainsFunc(*list, func(c ft.Control) bool { return c.Target == e.Target })
		// Nothing changes if a listed target is added, or an unlisted one is removed.
		if isListed == adds {
			return nil
		}
		*list = slices.DeleteFunc(slices.Clone(*list), func(o ft.Control) bool { return o.Target == e.Target })
		if adds {
			*list = append(*list, ft.Control{Target: e.Target, AuditInfo: e.AuditInfo})
			slices.SortFunc(*list, func(a, b ft.Control) int { return cmp.Compare(a.Target, b.Target) })
		}
		eventText = e.Kind.String() + " " + e.Target
		if e.Kind == EntryForgetHost {
			controls.SwitchOffs = slices.DeleteFunc(slices.Clone(controls.SwitchOffs), func(o ft.SwitchOff) bool { return o.Target == e.Target })
			eventText = e.Target + " is forgotten, because it is gone for good"
		}
		if e.Kind == EntryHostBack {
			eventText = e.Target + ", which was forgotten, is back"
		}
	}
	l.Controls = controls
	event := ft.Event{Kind: ft.EventOperator, Text: eventText}
	if e.Kind == EntryForgetHost {
		event.Host = ft.HostID(e.Target)
		event.Milestone = ft.MilestoneForgotten
	}
	l.addEvent(e, event)
	return nil
}

// controlList returns the list of controls that entries of kind k change. The result adds is true if such an entry adds its
// target to the list, and false if it removes the target.
func controlList(c *ft.Controls, k EntryKind) (list *[]ft.Control, adds bool) {
	switch k {
	case EntryDrain, EntryUndrain:
		return &c.Drains, k == EntryDrain
	case EntryForgetHost, EntryHostBack:
		return &c.Forgotten, k == EntryForgetHost
	default:
		return &c.Cordons, k == EntryCordon
	}
}
