package operation

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"ftagent/test/golden"
)

// A new leader, which may have a later version, reads the goals and the saved states of the running tasks.
func TestPinned(t *testing.T) {
	pinned := golden.Open(t)
	seen := map[reflect.Type]bool{}
	for _, name := range slices.Sorted(maps.Keys(actions)) {
		goal := actions[name].newGoal()
		if !seen[reflect.TypeOf(goal)] {
			seen[reflect.TypeOf(goal)] = true
			pinned.JSON("goal of "+name, goal)
		}
	}
	pinned.JSON("saved state", &new(job).saved)
}

func TestAMalformedGoalIsRefused(t *testing.T) {
	const web = `"guests":[{"name":"web"}]`
	for _, test := range []struct{ action, goal string }{
		{"teleport", `{` + web + `}`},
		{actionSwitchover, `{` + web + `,"faster":true}`},
		{actionSwitchover, `{}`},
		{actionStart, `{` + web + `,"do":"stop"}`},
		{actionStart, `[`},
	} {
		if _, err := decodeGoal(test.action, []byte(test.goal)); err == nil {
			t.Errorf("%s %s is accepted", test.action, test.goal)
		}
	}
}
