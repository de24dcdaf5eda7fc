package budget

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Each step says how fast the work for each guest could go, and wants their rates after ten seconds.
func TestAllWorkSharesOneBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type rates = map[string]int64
		b, got := New(120, func(context.Context) map[string]Waits { return nil }), rates{}
		for _, step := range []struct{ could, want rates }{
			{could: rates{"a": 500}, want: rates{"a": 120}},
			{could: rates{"a": 500, "b": 500, "c": 500}, want: rates{"a": 40, "b": 40, "c": 40}},
			{could: rates{"a": 500, "b": 500, "c": 10}, want: rates{"a": 55, "b": 55, "c": 10}},
			{could: rates{"a": 500, "short": 500}, want: rates{"a": 1, "short": 118}},
			{could: rates{"a": 500, "short": 20}, want: rates{"a": 100, "short": 20}},
			{could: rates{"c": 500}, want: rates{"c": 120}},
		} {
			maps.DeleteFunc(got, func(guest string, _ int64) bool { return step.could[guest] == 0 })
			for range 10 {
				for _, guest := range slices.Sorted(maps.Keys(step.could)) {
					got[guest] = min(step.could[guest], b.Share(t.Context(), guest, Work{Rate: got[guest], Short: guest == "short"}))
				}
				time.Sleep(Every)
			}
			if !maps.Equal(got, step.want) {
				t.Errorf("with %v: got %v, want %v", step.could, got, step.want)
			}
		}
	})
}

func TestShortWorkGoesFirstWithoutALimit(t *testing.T) {
	b, ctx := New(0, func(context.Context) map[string]Waits { return nil }), t.Context()
	for i, tt := range []struct {
		guest string
		work  Work
		want  int64
	}{
		{guest: "long", work: Work{Rate: 130e6}},
		{guest: "short", work: Work{Rate: 65e6, Short: true}},
		{guest: "long", work: Work{Rate: 65e6}, want: 2e6},
		{guest: "long", want: 2e6}, // its job sleeps
		{guest: "new"},
		{guest: "short", work: Work{Short: true}}, // it is stuck
		{guest: "long", work: Work{Rate: 2e6}},
	} {
		if got := b.Share(ctx, tt.guest, tt.work); got != tt.want {
			t.Errorf("step %d, %+v: got %d", i, tt, got)
		}
	}
}
