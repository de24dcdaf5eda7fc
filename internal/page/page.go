// Package page shows the cluster in a browser. It is read-only.
package page

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"embed"
	"fmt"
	"html/template"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"ftagent/internal/connlimit"
	"ftagent/internal/ft"
	"ftagent/internal/roster"
	"ftagent/internal/text"
	"ftagent/internal/wire"
)

//go:embed page.html static
var files embed.FS

// Source provides the data of the page, the same as for `ftctl status`, `ftctl history` and `ftctl plan`.
type Source interface {
	Status(ctx context.Context) (ft.Status, error)
	History(ctx context.Context) (wire.History, error)
	Plans(ctx context.Context) (wire.PlanList, error)
	Run(ctx context.Context, plan string) (wire.RunView, error)
}

// Options are the settings of a page.
type Options struct {
	Host   ft.HostID // the host of this agent
	Source Source
	// Names are the host names under which a page without a token is shown, in addition to addresses and localhost.
	Names []string
	// Token is the password; any user name is accepted. Empty: no password is needed.
	Token string
	// Accepts returns nil if the client's certificate replaces the token; nil: none does.
	Accepts func(tls.ConnectionState) error
	// TLS has the certificate; nil: plain HTTP.
	TLS *tls.Config
}

// Serve serves the page until ctx ends. It closes the listener.
func Serve(ctx context.Context, ln net.Listener, o Options) error {
	s := &http.Server{
		Handler: New(o), ReadHeaderTimeout: lookFor, ReadTimeout: 2 * lookFor, WriteTimeout: 4 * lookFor, IdleTimeout: time.Minute, MaxHeaderBytes: 16 << 10,
		ErrorLog: log.New(io.Discard, "", 0),
	} // errors caused by unknown clients are of no interest
	ended := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer ended()
	ln = connlimit.Listener(ln, connections, connectionsEach)
	if o.TLS != nil {
		ln = tls.NewListener(ln, o.TLS) // outside, so that net/http can tell a browser to use https
	}
	if err := s.Serve(ln); err != nil && ctx.Err() == nil {
		return err
	}
	return nil
}

// connections is the maximum number of connections at the same time, and connectionsEach the maximum
// from one address. A browser opens six.
const (
	connections     = 128
	connectionsEach = 24
)

// lookFor is how long a request may wait for the leader.
const lookFor = 5 * time.Second

// New returns the handler of the page.
func New(o Options) http.Handler {
	plain := template.Must(template.New("page.html").Funcs(template.FuncMap{"percent": percent}).ParseFS(files, "page.html"))
	mux := http.NewServeMux()
	mux.Handle("GET /static/", http.FileServerFS(files))
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), lookFor)
		defer cancel()
		v := look(ctx, o, r.URL.Query().Get("lose"))
		var b strings.Builder
		if err := plain.Execute(&b, v); err != nil {
			http.Error(w, "the page cannot be made", http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		if v.Error != "" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = io.WriteString(w, text.Visible(b.String())) // fails only if the client has disconnected
	})
	var next http.Handler = mux
	if o.Token == "" {
		next = named(o.Names, mux)
	}
	return guard(o, next)
}

// named refuses requests for names that are not this host's. A page with a token does not need this, because the browser
// does not send the token to another name.
func named(names []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !ft.OwnName(r.Host, names) {
			http.Error(w, fmt.Sprintf("%q is not a name of this host. If you use it for this page, such as in a proxy, add it to page.names in ftagent.toml.", r.Host), http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// guard requires the token or a certificate, and prevents the browser from loading anything from other sites.
func guard(o Options, next http.Handler) http.Handler {
	want := sha256.Sum256([]byte(o.Token))
	certified := func(r *http.Request) bool {
		return o.Accepts != nil && r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && o.Accepts(*r.TLS) == nil
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		_, password, _ := r.BasicAuth()
		if got := sha256.Sum256([]byte(password)); o.Token != "" && subtle.ConstantTimeCompare(got[:], want[:]) != 1 && !certified(r) {
			h.Set("WWW-Authenticate", `Basic realm="ftagent", charset="UTF-8"`)
			http.Error(w, "wrong or missing password: enter the token from page.token_file with any user name, or use a certificate of the cluster", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// view is the data for the template.
type view struct {
	Host           ft.HostID
	Error          string
	S              ft.Status
	Leader         ft.HostID
	Conditions     []ft.Condition
	MoreConditions int
	Domains        []domain
	Lose           string
	Outage         *ft.Outage
	Lost           []string // what happens to the guests there
	Pairs          []ft.PairLine
	MorePairs      int
	Matrix         *matrix
	Month          *chart
	Plan           *plan
}

// domain is a fault domain with its hosts.
type domain struct {
	Name  string
	Key   string // such as rack=r1, for simulating its loss
	Lost  bool
	Hosts []host
}

type host struct {
	ft.HostStatus
	Halves []half
	More   int // halves that are not shown
}

// half is a half of a pair that is on a host.
type half struct {
	ID, Partner string // in the page
	Pair, Role  string
	Bad         bool
}

const (
	conditionsShown = 12
	pairsShown      = 200
	halvesShown     = 40
)

func percent(free, all int64) int64 {
	if all <= 0 {
		return 0
	}
	return 100 - 100*free/all
}

func look(ctx context.Context, o Options, lose string) (v view) {
	v.Host = o.Host
	s, err := o.Source.Status(ctx)
	if err != nil {
		v.Error = err.Error()
		return v
	}
	roster.Complete(&s)
	v.S, v.Conditions, v.Plan = s, roster.Conditions(&s, time.Now()), findPlan(ctx, o.Source, &s)
	slices.SortStableFunc(v.Conditions, func(a, b ft.Condition) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), text.CompareNatural(a.Key, b.Key))
	})
	if v.MoreConditions = len(v.Conditions) - conditionsShown; v.MoreConditions > 0 {
		v.Conditions = v.Conditions[:conditionsShown]
	}
	if s.Leader != nil {
		v.Leader = *s.Leader
	}
	v.Domains = domains(&s, lose)
	for i := range v.Domains {
		if v.Domains[i].Lost {
			var hosts []ft.HostID
			for _, h := range v.Domains[i].Hosts {
				hosts = append(hosts, h.Name)
			}
			is := s.OutageOf(hosts)
			v.Lose, v.Outage, v.Lost = lose, &is, fates(&is, s.Failover)
		}
	}
	v.Pairs = slices.Clone(s.Pairs)
	slices.SortStableFunc(v.Pairs, func(a, b ft.PairLine) int {
		return cmp.Or(cmp.Compare(rank(&a), rank(&b)), text.CompareNatural(a.Name, b.Name))
	})
	if v.MorePairs = len(v.Pairs) - pairsShown; v.MorePairs > 0 {
		v.Pairs = v.Pairs[:pairsShown]
	}
	where, cells := s.Shown()
	v.Matrix = newMatrix("now", "fault domains of the halves", where, cells, worstDomains(cells), highest(cells))
	if h, err := o.Source.History(ctx); err == nil {
		v.Month = newChart(h)
	}
	return v
}

func rank(p *ft.PairLine) int {
	if p.Status == ft.PairCompliant && !p.Exposed() {
		return 1
	}
	return 0
}

// domains groups the hosts by fault domain, with the halves on each host.
func domains(s *ft.Status, lose string) (all []domain) {
	at := map[ft.HostID][]half{}
	for i := range s.Pairs {
		p := &s.Pairs[i]
		one, two := fmt.Sprintf("p%d", i), fmt.Sprintf("s%d", i)
		bad := rank(p) == 0
		if p.Primary != nil {
			at[p.Primary.Host] = append(at[p.Primary.Host], half{one, two, p.Name, "primary", bad})
		}
		if p.Secondary != nil {
			at[p.Secondary.Host] = append(at[p.Secondary.Host], half{two, one, p.Name, "secondary", bad})
		}
	}
	index, known := map[ft.Domain]int{}, s.KnownDomains() // as for ftctl drill
	for i := range s.Hosts {
		h := host{HostStatus: s.Hosts[i], Halves: at[s.Hosts[i].Name]}
		if h.More = len(h.Halves) - halvesShown; h.More > 0 {
			h.Halves = h.Halves[:halvesShown]
		}
		d, seen := index[known[i]]
		if !seen {
			d = len(all)
			index[known[i]] = d
			name, key := string(known[i]), fmt.Sprintf("%v=%s", s.Level, known[i])
			if name == "" {
				name, key = "without a label", ""
			}
			all = append(all, domain{Name: name, Key: key, Lost: key != "" && key == lose})
		}
		all[d].Hosts = append(all[d].Hosts, h)
	}
	for i := range all {
		slices.SortFunc(all[i].Hosts, func(a, b host) int { return text.CompareNatural(a.Name, b.Name) })
	}
	slices.SortFunc(all, func(a, b domain) int {
		if unlabelled := a.Key == ""; unlabelled != (b.Key == "") {
			if unlabelled {
				return 1
			}
			return -1
		}
		return text.CompareNatural(a.Name, b.Name)
	})
	return all
}
