package webui

import (
	"crypto/rand"
	"crypto/subtle"
	"io"
	"net/http"
	"strings"
	"sync"

	"ftagent/internal/ft"
)

// SessionHeader is the HTTP header in which a browser presents the secret of the interactive web UI.
const SessionHeader = "Ftagent-Session"

// auth admits only the user who has started ftctl web. The printed link holds a one-time ticket, which static/login.js exchanges
// for the lasting secret. The secret is never part of a URL or a cookie. DESIGN.md lists the threats.
type auth struct {
	address string // http://127.0.0.1:PORT
	say     func(string)
	secret  string // secret is the value of SessionHeader that gives access.
	next    http.Handler

	mu     sync.Mutex
	ticket string // ticket is in the query of the printed link. It can be exchanged for the secret only once.
}

// newAuth wraps the handler of the web UI, and prints the first login link.
func newAuth(address string, say func(string), page http.Handler) *auth {
	a := &auth{address: address, say: say, secret: rand.Text(), ticket: rand.Text()}
	a.next = http.NewCrossOriginProtection().Handler(page)
	say("In a browser: " + a.link())
	return a
}

// link returns the login link with the current ticket.
func (a *auth) link() string { return a.address + "/?ticket=" + a.ticket }

func (a *auth) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	setSecurityHeaders(w.Header())
	w.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
	w.Header().Set("Cache-Control", "no-store")
	presented := r.Header.Get(SessionHeader)
	isGet := r.Method == http.MethodGet
	switch {
	case !ft.OwnName(r.Host, nil):
		http.Error(w, "This web UI is served only at 127.0.0.1 and localhost.", http.StatusMisdirectedRequest)
	case isForeign(r):
		http.Error(w, "This web UI refuses requests from other sites.", http.StatusForbidden)
	case r.Method == http.MethodPost && a.redeems(r.URL.Query().Get("ticket")):
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = io.WriteString(w, a.secret) // The write fails only if the client has disconnected.
	case equal(presented, a.secret), isGet && strings.HasPrefix(r.URL.Path, "/static/"):
		a.next.ServeHTTP(w, r)
	case isGet && presented == "" && r.URL.Path == "/": // A browser cannot add the header when it loads a page.
		serveFile(w, http.StatusOK, "static/login.html")
	default:
		serveFile(w, http.StatusForbidden, "static/refused.html")
	}
}

// serveFile responds with an embedded HTML page, which contains nothing about the cluster.
func serveFile(w http.ResponseWriter, status int, name string) {
	page, _ := files.ReadFile(name) // The file is embedded.
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = w.Write(page) // The write fails only if the client has disconnected.
}

// isForeign reports whether a request comes from another site and must be refused. Following a link from another site is
// allowed, because the link may be printed in a browser-based terminal.
func isForeign(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "", "none", "same-origin":
		return false
	}
	return r.Method != http.MethodGet || r.Header.Get("Sec-Fetch-Dest") != "document"
}

// redeems reports whether a ticket is the current one. If so, it invalidates the ticket and prints a link with a new one.
func (a *auth) redeems(ticket string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !equal(ticket, a.ticket) {
		return false
	}
	a.ticket = rand.Text()
	a.say("That link has already been used. To open the web UI again: " + a.link())
	return true
}

// equal compares a value with a secret in constant time.
func equal(given, secret string) bool {
	return subtle.ConstantTimeCompare([]byte(given), []byte(secret)) == 1
}
