// Package webuitest lets tests use the interactive web UI without a browser.
package webuitest

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

// Session is a client that has logged in to ftctl web.
type Session struct {
	t               *testing.T
	address, secret string
}

// LogIn uses the link that ftctl web has printed, as static/login.js does.
func LogIn(t *testing.T, link string) Session {
	t.Helper()
	address, query, _ := strings.Cut(link, "?")
	s := Session{t: t, address: address}
	s.secret = s.Post("?"+query, nil)
	return s
}

// Get returns a view, such as ?guest=web.
func (s Session) Get(query string) string {
	s.t.Helper()
	return s.send(http.MethodGet, query, nil)
}

// Post sends a form, and returns the view to which that leads.
func (s Session) Post(path string, form url.Values) string {
	s.t.Helper()
	return s.send(http.MethodPost, path, form)
}

func (s Session) send(method, path string, form url.Values) string {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.address+path, strings.NewReader(form.Encode()))
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Ftagent-Session", s.secret)
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer func() { _ = answer.Body.Close() }() // read-only
	page, err := io.ReadAll(answer.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(page)
}
