package webui

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"ftagent/internal/ft/wire"
)

// Other users can read the arguments with which a browser was started.
func TestALinkWorksOnce(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	link, said := d.auth.link(), ""
	d.auth.say = func(line string) { said = line }
	for range 2 {
		d.ask(http.MethodGet, link, nil) // A preview of the link does not use it up.
		if w := d.ask(http.MethodPost, link, nil); w.Body.String() != d.auth.secret || w.Header().Get("Set-Cookie") != "" {
			t.Fatalf("the first use: %d, %v", w.Code, w.Header())
		}
		if w := d.ask(http.MethodPost, link, nil); w.Code != http.StatusForbidden {
			t.Errorf("the second use: %d", w.Code)
		}
		_, link, _ = strings.Cut(said, ": ")
	}
}

func TestStrangersNeitherReadNorAct(t *testing.T) {
	d := newTestActions(t, wire.AccessAdmin)
	usedLink, secret := d.auth.link(), d.auth.secret
	d.ask(http.MethodPost, usedLink, nil)
	if page := d.click("?guest=web", "Shut down", ""); !strings.Contains(page, "host-2") || strings.Contains(page, secret) {
		t.Fatalf("the owner's view has no hosts, or has the secret:\n%s", page)
	}
	form := url.Values{"job": {"1"}, "do": {d.keyOf("", "Move")}}
	for name, header := range map[string][]string{
		"the address alone":    nil,
		"a part of the secret": {SessionHeader, secret[:len(secret)-1]},
		"a cookie":             {"Cookie", SessionHeader + "=" + secret + "; session=" + secret},
		"another site":         {SessionHeader, secret, "Sec-Fetch-Site", "cross-site"},
		"another port":         {SessionHeader, secret, "Sec-Fetch-Site", "same-site", "Sec-Fetch-Dest", "iframe"},
		"a rebound name":       {SessionHeader, secret, "Host", "site.example:7950"},
	} {
		for _, path := range []string{"/", "/?guest=web&job=1", usedLink, "/?ticket=", "/" + secret + "/", "/static/../", "/static/%2e%2e/", "/preview", "/confirm"} {
			for _, method := range []string{http.MethodGet, http.MethodPost} {
				w := d.ask(method, path, form, header...)
				if page := w.Body.String(); strings.Contains(page, "host-2") || strings.Contains(page, secret) || method == http.MethodPost && w.Code < 400 {
					t.Errorf("%s, %s %s: %d\n%s", name, method, path, w.Code, page)
				}
			}
		}
	}
	if w := d.ask(http.MethodPost, "/confirm", form, SessionHeader, secret, "Origin", "http://127.0.0.1:8080"); w.Code != http.StatusForbidden {
		t.Errorf("another port, in an old browser: %d", w.Code)
	}
	d.ask(http.MethodGet, "/confirm?job=1", nil, SessionHeader, secret)
	d.wantRan("stop web --dry-run")
}
