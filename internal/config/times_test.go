package config

import (
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 1, 5, 14, 30, 0, 0, time.FixedZone("east", 3600))
	for typed, want := range map[string]string{
		"2026-01-04 10:00":     "2026-01-04 10:00:00",
		"2026-01-04T10:00":     "2026-01-04 10:00:00",
		"2026-01-04T10:00:07":  "2026-01-04 10:00:07",
		"2026-01-04T10:00:07Z": "2026-01-04 11:00:07",
		"2026-01-04":           "2026-01-04 00:00:00",
		"09:15":                "2026-01-05 09:15:00",
		"23:15:30":             "2026-01-04 23:15:30",
		"2h":                   "2026-01-05 12:30:00",
		"2 hours ago":          "2026-01-05 12:30:00",
		"3 days":               "2026-01-02 14:30:00",
		"Yesterday":            "2026-01-04 14:30:00",
		"yesterday 09:15":      "2026-01-04 09:15:00",
		"today":                "2026-01-05 00:00:00",
		"Today 09:15":          "2026-01-05 09:15:00",
		"1w":                   "2025-12-29 14:30:00",
		"1 year ago":           "2025-01-05 14:30:00",
		"5 min ago":            "2026-01-05 14:25:00",
	} {
		if got, err := ParseTime(typed, now); err != nil || got.In(now.Location()).Format(time.DateTime) != want {
			t.Errorf("%s: got %v, %v, want %s", typed, got, err, want)
		}
	}
	for _, typed := range []string{"", "6M", "ago", "25:00", "soon", "today 25:00", "todays"} {
		if got, err := ParseTime(typed, now); err == nil {
			t.Errorf("%s: got %v, want an error", typed, got)
		}
	}
}

func TestParseDuration(t *testing.T) {
	for typed, want := range map[string]string{
		"0": "0s", "1.5h": "1h30m", "500ms": "500ms", "2µs": "2µs", " 1d12h": "36h", "7 days": "168h", "1 hour 30 min": "1h30m", "90 s": "1m30s",
		"1w": "168h", "2 weeks": "336h", "1y": "8760h", "1 year 1 day": "8784h",
	} {
		if got, err := ParseDuration(typed); err != nil || formatDuration(got) != want {
			t.Errorf("%q: got %v, %v, want %s", typed, got, err, want)
		}
	}
	for _, typed := range []string{"", "2", "1 2h", "6M", "6 months", "days", "2h ago"} {
		if got, err := ParseDuration(typed); err == nil {
			t.Errorf("%q: got %v, want an error", typed, got)
		}
	}
}
