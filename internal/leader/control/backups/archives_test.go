package backups

import (
	"testing"
	"time"

	"ftagent/internal/ft"
)

func TestAStoredReportKeepsItsRecentRestorePoints(t *testing.T) {
	stored := ft.Archive{Name: "far", Invited: time.Unix(1, 0), Heard: time.Unix(60, 0)}
	received := stored
	received.Recent = map[string]ft.RecentPoints{"u": {Number: 3}}
	var a Archives
	a.newest.Store("far", received)
	if got := a.NewestRecord(stored).Recent["u"].Number; got != 3 {
		t.Errorf("got the restore point %d, want 3", got)
	}
	stored.Invited = time.Unix(90, 0)
	if got := a.NewestRecord(stored).Recent; got != nil {
		t.Errorf("got %v from an earlier archive of that name, want nothing", got)
	}
}
