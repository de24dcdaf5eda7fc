package ft_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/ft"
)

func TestCheckAStartOrder(t *testing.T) {
	all := ft.StartOrders{"web": {After: []string{"app", "dns"}}, "app": {After: []string{"db"}}}
	for _, tt := range []struct {
		pair  string
		order ft.StartOrder
		want  string
	}{
		{"db", ft.StartOrder{Priority: -1000, After: []string{"dns"}}, "<nil>"},
		{"web", ft.StartOrder{After: []string{"db"}}, "<nil>"},
		{"db", ft.StartOrder{After: []string{"db"}}, "db would wait for itself: db after db"},
		{"db", ft.StartOrder{After: []string{"dns", "web"}}, "db would wait for itself: db after web after app after db"},
		{"db", ft.StartOrder{Priority: 1001}, "priority 1001: want -1000 to 1000"},
		{"db", ft.StartOrder{After: strings.Split("abcdefghijklmnopq", "")}, "db would start after 17 guests: want at most 16"},
	} {
		if got := fmt.Sprint(all.Check(tt.pair, tt.order, new(ft.Snapshot).Called)); got != tt.want {
			t.Errorf("%s with %v: got %q, want %q", tt.pair, tt.order, got, tt.want)
		}
	}
}

func TestRoundsOfStarts(t *testing.T) {
	all := ft.StartOrders{
		"web": {Priority: 9, After: []string{"db"}}, "db": {After: []string{"elsewhere"}}, "dns": {Priority: 5}, "batch": {Priority: -1},
		"hen": {After: []string{"egg"}}, "egg": {After: []string{"hen"}},
	}
	if diff := cmp.Diff(all.Rounds(), [][]string{{"dns", "db", "batch"}, {"web"}, {"egg", "hen"}}); diff != "" {
		t.Errorf("rounds (-got +want):\n%s", diff)
	}
}
