package webui

import (
	"strings"
	"testing"

	"ftagent/internal/ft"
)

func TestTheRollbackOfALostGuestSaysWhatIsLost(t *testing.T) {
	about := rollbackOffers(&ft.GuestStatus{Name: "web", Lost: &ft.LostGuest{}}, "web", []Point{{}})[0].About
	if !strings.Contains(about, "all of its writes since") || strings.Contains(about, "saved") {
		t.Errorf("the dialog says %q", about)
	}
}
