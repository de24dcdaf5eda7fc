//go:build lab

package webui

import (
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"

	"ftagent/internal/ft/wire"
	"ftagent/test/pagetest"
)

// adminOfLarge opens the interactive web UI of a cluster with 200 guests.
func adminOfLarge(t *testing.T) *pagetest.Person {
	d := newTestActions(t, wire.AccessAdmin)
	d.Source = newLarge()
	d.auth = newAuth("", d.Say, d.handler())
	s := httptest.NewServer(d.auth)
	t.Cleanup(s.Close)
	return pagetest.NewPerson(pagetest.NewBrowser(t), t, s.URL+d.auth.link())
}

func TestBrowserViewsOf200Guests(t *testing.T) {
	ann := adminOfLarge(t)
	if top := pagetest.Eval[float64](ann.Tab, t, "document.querySelector('.host').getBoundingClientRect().top"); top > 1000 {
		t.Errorf("the first host is %.0f pixels down, below the first screen", top)
	}
	ann.Visits("?guest=web")
	ann.Sees("#rate", "MiB/s")
	ann.Examines("200-guest")
	for name, query := range map[string]string{"hosts": "?tab=hosts", "host": "?host=host-6", "incident": "?tab=events&incident=1", "chart": "?tab=placement"} {
		ann.Visits(query)
		ann.Examines("200-" + name)
	}
	ann.Visits("?tab=events")
	ann.Examines("200-events")
	ann.Types("#kind", "fail")
	ann.Sees("#pages", "of 5,")
	ann.Types("#q", "vm-30")
	ann.Sees("#pages", "of 1,")
}

func TestBrowserSelectsAmong200Guests(t *testing.T) {
	ann := adminOfLarge(t)
	ann.Visits("?only=protected")
	ann.Clicks(`[name=selected][value=git]`)
	ann.Clicks(`[name=selected][value=ldap]`)
	ann.Clicks("#sort-guest")
	pagetest.Until(ann.Tab, t, rows+".startsWith('git,ldap,müller-db')")
	ann.Examines("200-overview")
	ann.Sees("#selection", "2 selected")
	ann.Begins("Move the selected guests")
	ann.Chooses("--to host-5")
	ann.Sees("#job .command", "ftctl switch git ldap --to host-5")
	ann.Finishes()

	ann.Visits("?host=host-4&only=unprotected")
	ann.Clicks("#select-all")
	ann.Sees("#selection", "17 selected")
	ann.Begins("Protect the selected guests")
	ann.Sees("#job-title", "Protect 17 guests")
}

// These pictures in the manual show a cluster with 200 guests: make page-test RUN=Pictures SHOTS=docs/img
func TestBrowserPicturesOf200Guests(t *testing.T) {
	ann := adminOfLarge(t)
	pagetest.Do(ann.Tab, t, chromedp.EmulateViewport(1360, 1000), pagetest.Scheme("light"))
	ann.Visits("?host=host-6&sort=guest")
	ann.Clicks(`[name=selected][value=vm-18]`)
	ann.Clicks(`[name=selected][value=vm-30]`)
	pagetest.Keep(ann.Tab, t, "page-host")
}
