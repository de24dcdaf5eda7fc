// Package webui implements the web UI. An agent serves a read-only version (Serve). ftctl web serves an interactive version,
// whose buttons run ftctl commands (ServeInteractive). Both render the same templates on the server. See DESIGN.md.
package webui

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"embed"
	"fmt"
	"html/template"
	"io"
	"iter"
	"log"
	"net"
	"net/http"
	"strings"
	"time"

	"ftagent/internal/base/connlimit"
	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

//go:embed templates static
var files embed.FS

// Source provides the data for the web UI. It is the same data that ftctl status, history, report, plan and operations show.
type Source interface {
	Leader
	// GuestHardware asks a guest's host for the guest's hardware.
	GuestHardware(ctx context.Context, at ft.HostID, uuid string) (wire.GuestHardware, error)
	// LastStatus returns what the agent remembers of the guests. It needs no leader.
	LastStatus(ctx context.Context) (wire.LastStatus, error)
}

// Leader is the part of a Source that the cluster's leader answers.
type Leader interface {
	Status(ctx context.Context) (overview.Status, error)
	History(ctx context.Context) (wire.History, error)
	Events(ctx context.Context, f wire.EventFilter) iter.Seq2[ft.Event, error]
	Plans(ctx context.Context) (wire.PlanList, error)
	Run(ctx context.Context, plan string) (wire.RunView, error)
	Operations(ctx context.Context) (wire.OperationList, error)
	GetReport(ctx context.Context, r published.ReportRequest) (published.Report, error)
}

// Options configure an agent's read-only web UI.
type Options struct {
	Host   ft.HostID // the host of this agent
	Source Source
	// Names are the host names under which the web UI is served if it has no token. IP addresses and localhost are always
	// accepted.
	Names []string
	// Token is the password for HTTP basic authentication, with any user name. If it is empty, no password is needed.
	Token string
	// Accepts returns nil if a client's certificate may be used instead of the token. If Accepts is nil, no certificate is
	// accepted.
	Accepts func(tls.ConnectionState) error
	// TLS holds the server's certificate. If it is nil, the server uses plain HTTP.
	TLS *tls.Config
}

// Serve serves the read-only web UI until ctx is done. It closes the listener.
func Serve(ctx context.Context, ln net.Listener, o Options) error {
	ln = connlimit.Listener(ln, connectionsMax, connectionsPerAddressMax)
	if o.TLS != nil {
		ln = tls.NewListener(ln, o.TLS) // TLS must be the outer layer, so that net/http can tell a browser to use https.
	}
	return serve(ctx, ln, New(o))
}

func serve(ctx context.Context, ln net.Listener, handler http.Handler) error {
	s := &http.Server{
		Handler: handler, ReadHeaderTimeout: leaderTimeout, ReadTimeout: 2 * leaderTimeout, WriteTimeout: 4 * leaderTimeout, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
		ErrorLog: log.New(io.Discard, "", 0), // Errors that arbitrary clients cause are not worth logging.
	}
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer stop()
	if err := s.Serve(ln); err != nil && ctx.Err() == nil {
		return err
	}
	return nil
}

// connectionsMax is the maximum number of connections at the same time, and connectionsPerAddressMax the maximum from one
// address. A browser opens six.
const (
	connectionsMax           = 128
	connectionsPerAddressMax = 24
)

// leaderTimeout is how long a request may wait for the leader.
const leaderTimeout = 5 * time.Second

// New returns the HTTP handler of an agent's read-only web UI.
func New(o Options) http.Handler {
	var next http.Handler = (&site{host: o.Host, source: o.Source}).routes()
	if o.Token == "" {
		next = requireOwnName(o.Names, next)
	}
	return guard(o, next)
}

// site renders the views. All URLs in them are relative, so that a proxy can serve the web UI below any path.
type site struct {
	host     ft.HostID
	source   Source
	actions  *actions // actions is nil if the web UI is read-only.
	events   eventLog
	hardware hardwareCache
}

func (s *site) routes() *http.ServeMux {
	templates := template.Must(template.New("page.html").Funcs(functions).ParseFS(files, "templates/*.html"))
	mux := http.NewServeMux()
	mux.Handle("GET /static/", http.FileServerFS(files))
	mux.HandleFunc("GET /static/report.css", serveReportStyle)
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), leaderTimeout)
		defer cancel()
		v := s.buildView(ctx, queryOf(r.URL.Query()))
		var b strings.Builder
		if err := templates.Execute(&b, v); err != nil {
			http.Error(w, "the web UI cannot render this view", http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		if v.Error != "" {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else if v.Missing != "" {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, text.Visible(b.String())) // The write fails only if the client has disconnected.
	})
	return mux
}

// requireOwnName refuses requests whose Host header is not a name of this host, which prevents DNS rebinding. A web UI with a
// token does not need this check, because the browser does not send the token to another name.
func requireOwnName(names []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !ft.OwnName(r.Host, names) {
			http.Error(w, fmt.Sprintf("%q is not a name of this host. If you use it for this web UI, such as in a proxy, add it to page.names in ftagent.toml.", r.Host), http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// setSecurityHeaders forbids the browser to load anything from other sites, to let other sites embed the web UI, and to reveal
// its URL to them.
func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
}

// guard sets the security headers. If a token is configured, it also requires that token or an accepted client certificate.
func guard(o Options, next http.Handler) http.Handler {
	want := sha256.Sum256([]byte(o.Token))
	certified := func(r *http.Request) bool {
		if o.Accepts == nil || r.TLS == nil {
			return false
		}
		return len(r.TLS.PeerCertificates) > 0 && o.Accepts(*r.TLS) == nil
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		setSecurityHeaders(h)
		_, password, _ := r.BasicAuth()
		if got := sha256.Sum256([]byte(password)); o.Token != "" && subtle.ConstantTimeCompare(got[:], want[:]) != 1 && !certified(r) {
			h.Set("WWW-Authenticate", `Basic realm="ftagent", charset="UTF-8"`)
			http.Error(w, "wrong or missing password: enter the token from page.token_file with any user name, or use a certificate of the cluster", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}
