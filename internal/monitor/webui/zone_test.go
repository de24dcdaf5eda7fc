package webui

import (
	"testing"
	"time"
)

func TestTimesHaveAZone(t *testing.T) {
	_, _, page := get(t, Options{Host: "host-2", Source: guests(6, 3, 12)}, "/?tab=events", "")
	newest := today.Add(-7 * time.Hour).Local()
	name, _ := newest.Zone()
	wantAll(t, page, newest.Format("15:04:05 ")+name, "Times are in ")
}
