package budget

import (
	"slices"
	"testing"
	"time"
)

// A link takes 128 MiB/s. Each case says how long the guest's writes take at a rate, and wants the limit after each second, in MiB/s.
func TestAResyncGivesWay(t *testing.T) {
	const ms = time.Millisecond
	tests := []struct {
		name    string
		most    int64
		latency func(second int, rate int64) time.Duration
		want    []int64
	}{
		{name: "an idle guest", latency: func(int, int64) time.Duration { return 0 }, want: []int64{0, 0, 0}},
		{name: "a guest that is not slowed", latency: func(int, int64) time.Duration { return ms }, want: []int64{0, 0, 0}},
		{
			name: "a guest that is slowed above 50 MiB/s",
			latency: func(_ int, rate int64) time.Duration {
				return map[bool]time.Duration{false: ms, true: 40 * ms}[rate > 50]
			},
			want: []int64{64, 32, 48, 72, 36, 54, 27},
		},
		{
			name:    "a guest that stops writing",
			latency: func(second int, _ int64) time.Duration { return map[bool]time.Duration{true: 40 * ms}[second == 0] },
			want:    []int64{64, 96, 144, 216, 324, 0, 0},
		},
		{
			name:    "a disk that is always slow",
			latency: func(int, int64) time.Duration { return 40 * ms },
			want:    []int64{64, 32, 16, 16, 24, 36, 54, 81},
		},
		{
			name: "the operator's limit", most: 64,
			latency: func(second int, _ int64) time.Duration { return map[bool]time.Duration{true: 40 * ms}[second == 0] },
			want:    []int64{32, 48, 64, 64},
		},
	}
	for _, tt := range tests {
		p := newPace(tt.most << 20)
		var w Waits
		var got []int64
		p.step(0, map[string]Waits{"db": w})
		for second := range tt.want {
			rate := int64(128)
			if p.limit > 0 {
				rate = min(rate, p.limit>>20)
			}
			if latency := tt.latency(second, rate); latency > 0 {
				w = Waits{w.Requests + 10, w.Time + 10*latency}
			}
			n := time.Duration(second + 1) // a guest that has always been slow, and a busy one that hides nobody
			p.step(rate<<20, map[string]Waits{"db": w, "archive": {uint64(n), n * 90 * ms}, "cache": {uint64(n) * 5000, n * ms}})
			got = append(got, p.limit>>20)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}
