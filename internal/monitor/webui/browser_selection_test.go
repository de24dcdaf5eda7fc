//go:build lab

package webui

import (
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
	"ftagent/internal/monitor/summary"
	"ftagent/test/pagetest"
)

func personOf(t *testing.T, d *testActions) *pagetest.Person {
	s := httptest.NewServer(d.auth)
	t.Cleanup(s.Close)
	return pagetest.NewPerson(pagetest.NewBrowser(t), t, s.URL+d.auth.link())
}

func TestBrowserSelectionRefersToGuests(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	var areOff atomic.Bool
	d.edit = func(s *overview.Status) {
		loseReplicaOfWeb(s)
		if areOff.Load() { // This moves the rows of both guests to the end.
			summary.Find(s, "git")[0].State = overview.ServiceOff
			summary.Find(s, "ldap")[0].State = overview.ServiceOff
			summary.Fill(s, s.Guests, nil)
		}
	}
	ann := personOf(t, d)
	wantTicks := func(want string) {
		t.Helper()
		if got := pagetest.Eval[string](ann.Tab, t, `[...document.querySelectorAll("[name=selected]:checked")].map(box => box.value).join()`); got != want {
			t.Errorf("ticked are %q, want %q", got, want)
		}
	}

	t.Log("a search hides a selected guest, and keeps it selected")
	ann.Types("#q", "git")
	pagetest.Until(ann.Tab, t, rows+" == 'git'")
	ann.Clicks("[name=selected][value=git]")
	ann.Types("#q", kb.End+kb.Backspace+kb.Backspace+kb.Backspace+"ldap")
	pagetest.Until(ann.Tab, t, rows+" == 'ldap'")
	wantTicks("")
	ann.Clicks("[name=selected][value=ldap]")
	ann.Sees("#selection", "2 selected: git, ldap")
	ann.Begins("Shut down the selected guests")
	ann.Sees("#job .command", "ftctl stop git ldap")
	ann.Closes()

	t.Log("the ticks follow their guests to other rows after Back")
	ann.Visits("")
	wantTicks("git,ldap")
	ann.Visits("?guest=git")
	areOff.Store(true)
	pagetest.Eval[any](ann.Tab, t, "setTimeout(() => history.back()); 0")
	pagetest.Do(ann.Tab, t, chromedp.WaitVisible(chromedp.CSS("#selection")))
	pagetest.Until(ann.Tab, t, rows+".includes('git,ldap,template')")
	wantTicks("git,ldap")

	t.Log("a refusal has a reason, and Protect replaces a lost replica")
	ann.Begins("Shut down the selected guests")
	ann.Sees("#remark", "It skips git, ldap (already off)")
	ann.Closes()
	ann.Clicks("#select-none")
	wantTicks("")
	ann.Clicks("[name=selected][value=web]")
	ann.Begins("Protect the selected guests")
	ann.Finds("asking")
	ann.Sees("#job .command", "ftctl protect web")
}

func TestBrowserOnAPhone(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	d.edit = func(s *overview.Status) {
		mail := summary.Find(s, "mail")[0]
		mail.Name, mail.Host = "customer-portal-db-01", "kvm-berlin-rack-07"
	}
	ann := personOf(t, d)
	ann.Clicks("[name=selected][value=customer-portal-db-01]")
	for _, width := range []int64{360, 1000, 1280} {
		pagetest.Do(ann.Tab, t, chromedp.EmulateViewport(width, 640))
		broken := pagetest.Eval[[]string](ann.Tab, t, `[...document.querySelectorAll("nav a, #table tbody a, #table .fact span")].filter(name => {
			const text = new Range();
			text.selectNodeContents(name);
			return text.getClientRects().length > 1;
		}).map(name => name.textContent)`)
		if len(broken) > 0 {
			t.Errorf("at %d pixels, these names break: %q", width, broken)
		}
		covered := pagetest.Eval[[]string](ann.Tab, t, `document.querySelector("[name=selected]:checked").scrollIntoView();
			[...document.querySelectorAll("#selection button")].filter(button => {
				const box = button.getBoundingClientRect();
				return document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2) !== button;
			}).map(button => button.textContent)`)
		if len(covered) > 0 {
			t.Errorf("at %d pixels, these buttons are not visible: %q", width, covered)
		}
	}
	ann.Examines("selection")
}
