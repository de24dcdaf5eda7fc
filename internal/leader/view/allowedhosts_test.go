package view

import (
	"slices"
	"testing"

	"ftagent/internal/ft"
)

func TestAPlacementRuleCanNameItsMembersByPattern(t *testing.T) {
	pairs := []ft.Pair{{Name: "db-1"}, {Name: "db-2"}, {Name: "web"}}
	rules, alarms := rulesOf([]ft.Rule{{Members: []string{"db-2", "db-*", "later-*"}}}, pairs)
	if want := []string{"db-2", "db-1"}; len(alarms) > 0 || !slices.Equal(rules[0].Members, want) {
		t.Errorf("got %v and the alarms %v, want the members %v", rules, alarms, want)
	}
}
