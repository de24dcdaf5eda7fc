//go:build lab

package webui

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"ftagent/internal/ft/wire"
	"ftagent/test/pagetest"
)

// The owner navigates as on any site. Neither the addresses that the owner has visited nor a cookie admit anyone else.
func TestBrowserLogin(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	s := httptest.NewServer(d.auth)
	defer s.Close()
	link, browser := s.URL+d.auth.link(), pagetest.NewBrowser(t)
	ann := pagetest.NewPerson(browser, t, link)
	if ann.Home != s.URL+"/" {
		t.Errorf("the address is %s, want no secret in it", ann.Home)
	}
	ann.Sees("#role", "admin")
	pagetest.Keep(ann.Tab, t, "login-owner")
	if _, err := chromedp.RunResponse(ann.Tab, chromedp.Click(chromedp.CSS("#to-hosts"))); err != nil {
		t.Fatal(err)
	}
	pagetest.Do(ann.Tab, t, chromedp.Reload())
	ann.Sees("[aria-current=page]", "Hosts")

	pagetest.Do(ann.Tab, t, chromedp.EmulateViewport(1440, 300))
	ann.Visits("#racks")
	pagetest.Do(ann.Tab, t, chromedp.Reload())
	if !pagetest.Eval[bool](ann.Tab, t, `new Promise(done => requestAnimationFrame(() => done(scrollY > 0)))`) {
		t.Error("the view is not scrolled to its anchor")
	}
	secondTab := pagetest.NewPerson(browser, t, ann.Home)
	secondTab.Visits("?guest=web")
	secondTab.Does("Verify web")

	otherPort := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if cookie := r.Header.Get("Cookie"); cookie != "" {
			t.Errorf("another port gets the cookie %s", cookie)
		}
	}))
	defer otherPort.Close()
	if stored := pagetest.Eval[int64](pagetest.Tab(browser, t, otherPort.URL), t, "localStorage.length"); stored != 0 {
		t.Error("another port can read the secret")
	}

	stranger := pagetest.NewBrowser(t)
	for _, address := range []string{link, ann.Home + "?guest=web&job=1"} {
		pagetest.Do(stranger, t, chromedp.Navigate(address))
		if got := pagetest.Eval[string](stranger, t, "document.body.innerText"); !strings.Contains(got, "is not logged in") || strings.Contains(got, "host-2") {
			t.Errorf("another browser reads at %s:\n%s", address, got)
		}
	}
	pagetest.Keep(stranger, t, "login-stranger")
}
