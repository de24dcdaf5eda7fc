package ui

import (
	"testing"

	"ftagent/internal/ft"
)

func TestTheSizeOfACopy(t *testing.T) {
	for _, tt := range []struct {
		reported float64
		planned  int64
		want     string
	}{
		{ft.MiB(690).TenthsOfGiB(), 1, "0.7 GiB"},
		{0, 1, "1 GiB"}, // the host has not reported a size
		{499.3, 500, "500 GiB"},
	} {
		c := Console{DataGiB: func(string) float64 { return tt.reported }}
		if got := c.copySize(&ft.Pair{Mechanism: ft.MechanismMirror, CopyGiB: tt.planned}); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
