package webui

import (
	"strings"
	"testing"

	"ftagent/internal/ft/overview"
)

func TestTheRollbackOfALostGuestSaysWhatIsLost(t *testing.T) {
	about := rollbackOffers(&overview.GuestStatus{Name: "web", Lost: &overview.LostGuest{}}, "web", []Point{{}})[0].About
	if !strings.Contains(about, "all of its writes since") || strings.Contains(about, "saved") {
		t.Errorf("the dialog says %q", about)
	}
}
