package store

import (
	"slices"
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestWaitsBefore(t *testing.T) {
	at := func(number int, seconds int64) Point { return Point{Number: number, Taken: time.Unix(seconds, 0)} }
	var many []Point
	for n := 1; n <= 100; n++ {
		many = append(many, at(n, int64(n)*60))
	}
	for _, tt := range []struct {
		name   string
		points []Point
		number int
		want   []int64
	}{
		{name: "none"},
		{name: "a request after an outage", points: []Point{at(1, 0), at(2, 60), at(3, 480), at(4, 482)}, number: 4, want: []int64{2, 420, 60}},
		{name: "the newest is damaged", points: []Point{at(1, 0), at(2, 60), at(3, 130)}, number: 2, want: []int64{60}},
		{name: "one has expired", points: []Point{at(1, 0), at(3, 120), at(4, 185)}, number: 4, want: []int64{65}},
		{name: "a time is unknown", points: []Point{at(1, 0), {Number: 2}, at(3, 120), at(4, 185)}, number: 4, want: []int64{65}},
		{name: "the clock was set back", points: []Point{at(1, 900), at(2, 60), at(3, 130)}, number: 3, want: []int64{70}},
		{name: "too many", points: many, number: 100, want: slices.Repeat([]int64{60}, ft.RecentWaitsMax)},
	} {
		if got := WaitsBefore(tt.points, tt.number); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
