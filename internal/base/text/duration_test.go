package text

import (
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for _, tt := range []struct {
		text string
		want time.Duration // below 0: an error
	}{
		{"2d", 48 * time.Hour},
		{"1d12h", 36 * time.Hour},
		{"90s", 90 * time.Second},
		{"0d", 0},
		{"1d500ms", 24*time.Hour + 500*time.Millisecond},
		{"1w", 7 * 24 * time.Hour},
		{"1y2w3d4h", (382*24 + 4) * time.Hour},
		{"293y", -1},
		{"292y99999d", -1},
		{"1d1w", -1},
		{"2", -1},
		{"d", -1},
		{"1d-2h", -1},
		{"1d+2h", -1},
		{"2h1d", -1},
		{"1d5", -1},
		{"", -1},
		{"99999d", 99999 * 24 * time.Hour},
		{"100000d", -1},
	} {
		if got, err := ParseDuration(tt.text); (err != nil) != (tt.want < 0) || err == nil && got != tt.want {
			t.Errorf("%q: %v, %v; want %v", tt.text, got, err, tt.want)
		}
	}
}
