package mirror

import (
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/relay/activity"
)

func TestWhichChangesAStartExplains(t *testing.T) {
	before, after, later := ft.FileStamp{Modified: 1}, ft.FileStamp{Modified: 2}, ft.FileStamp{Modified: 3}
	start := startStamps{before: map[string]ft.FileStamp{"/image": before}, after: map[string]ft.FileStamp{"/image": after}}
	for _, tt := range []struct {
		format    string
		now, want ft.FileStamp
	}{
		{"qcow2", after, before},
		{"qcow2", later, later},
		{"raw", after, after},
	} {
		if got := start.withoutStart(activity.Image{Path: "/image", Drivers: []string{tt.format, "file"}, Stamp: tt.now}); got != tt.want {
			t.Errorf("%s with %+v: got %+v, want %+v", tt.format, tt.now, got, tt.want)
		}
	}
}
