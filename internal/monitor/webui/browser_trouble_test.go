//go:build lab

package webui

import (
	"testing"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/test/pagetest"
)

func TestBrowserLeadsFromAProblemToItsRemedy(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin).logging(fiveIncidents()...)
	d.edit = func(s *overview.Status) {
		lackAVoter(s)
		moveAllOff(s)
		s.HostsByName()["host-3"].Draining = true
	}
	ann := personOf(t, d)
	examine := func(view string) {
		t.Helper()
		pagetest.Until(ann.Tab, t, `typeof renew === "function"`) // The script loads after the content.
		ann.Examines(view)
	}
	ann.Sees("#trouble", "ftctl voters replace host-6")
	ann.Sees("#table", "(prefers host-1)")
	examine("remedy")

	ann.Clicks("#all-incidents")
	ann.Sees("#pages", "1 to 5 of 5")
	examine("incidents")
	ann.Types("#q", "wiki")
	ann.Sees("#pages", "1 to 1 of 1")
	ann.Sees("#table", "loss of host-1")

	ann.Visits("?host=host-3")
	ann.Sees("#drain", "nothing is being moved")
	examine("drain")
	ann.Visits("?host=host-1")
	ann.Begins("Return guests to host-1")
	ann.Sees("#output", "ran failback host-1 --all --dry-run")
	ann.Closes()

	ann.Visits("?guest=web")
	examine("degraded-guest")
	ann.Begins("Move web")
	ann.Sees("#job", "becomes the guest's preferred host")
	ann.Closes()
	ann.Begins("Set preferred host of web")
	ann.Chooses("--prefer host-4")
	ann.Sees("#output", "ran protect web --prefer host-4 --dry-run")
}
