package ledger

import (
	"fmt"
	"maps"
	"slices"

	"ftagent/internal/ft"
)

// changeSettings applies all of an entry's changes to the cluster settings, and adds an event for each setting that changes.
// The ledger does not validate the settings, because voters of different releases must apply the entry in the same way.
func (l *Ledger) changeSettings(e Entry) {
	if len(e.Settings) == 0 {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(e.Settings)) {
		if value := e.Settings[key]; value != l.Settings[key] {
			l.addEvent(e, ft.Event{Kind: ft.EventOperator, Text: settingText(key, value, l.Settings[key])})
		}
	}
	l.Settings = l.Settings.With(e.Settings)
}

// settingText returns the text of the event for a cluster setting that changes from previous to value. Either may be empty.
func settingText(key, value, previous string) string {
	switch {
	case value == "":
		return fmt.Sprintf("the cluster setting %s = %s is removed", key, previous)
	case previous == "":
		return fmt.Sprintf("the cluster setting %s is set to %s", key, value)
	}
	return fmt.Sprintf("the cluster setting %s is changed from %s to %s", key, previous, value)
}
