package api

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	stdlog "log"
	"net"
	"net/http"
	"runtime/debug"
	"sync"

	"github.com/rs/zerolog"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// ServerOptions configure a Server. Host, Backend and Leader are required.
type ServerOptions struct {
	// Host is this agent's own name.
	Host    ft.HostID
	Backend Backend
	// Published answers the requests of the published API. If it is nil, the server does not have those endpoints.
	Published published.Service
	// Leader returns the leader that this host knows of, and self is true if that is this host. An empty host without an error
	// means that no leader is known. On a newly elected leader, the function may block briefly until the leader is ready.
	Leader func(ctx context.Context) (addr string, host ft.HostID, self bool, err error)
	// Waiting describes what on this host is blocked until there is a leader. The text becomes the hint of a "no leader" fault.
	// The function may be nil or return an empty string.
	Waiting func() string
	// Cluster returns this host's cluster ID. It may be nil if the host has none.
	Cluster func() ft.ClusterID
	// Groups define the roles of users on the unix socket.
	Groups Groups
	// Audit records a request from a user or a program. failed is true if the request was refused or failed, and so has changed
	// nothing. If Audit is nil, nothing is recorded.
	Audit func(r wire.AuditedRequest, failed bool)
	// Metrics returns the metrics in the Prometheus text format. If it is nil, the API has no metrics endpoint.
	Metrics func(context.Context) ([]byte, error)
	// TLS is the client configuration from LoadTLS, which is used to forward requests. It is nil on loopback.
	TLS *tls.Config
	// Dial replaces the network in tests.
	Dial Dialer
	Log  zerolog.Logger
}

// Server serves the API of one agent.
type Server struct {
	o       ServerOptions
	log     zerolog.Logger
	httpLog *stdlog.Logger // for the messages of net/http
	mux     *http.ServeMux
	routes  map[string]route // by pattern
}

// NewServer checks the options and registers the endpoints.
func NewServer(o ServerOptions) (*Server, error) {
	var errs []error
	if err := ft.CheckName(string(o.Host)); err != nil {
		errs = append(errs, fmt.Errorf("host: %w", err))
	}
	if o.Backend == nil {
		errs = append(errs, errors.New("backend: missing"))
	}
	if o.Leader == nil {
		errs = append(errs, errors.New("leader: missing"))
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("api server options: %w", errors.Join(errs...))
	}
	s := &Server{o: o, log: o.Log, httpLog: stdlog.New(debugLogWriter{o.Log}, "", 0), mux: http.NewServeMux()}
	s.routes = s.allRoutes()
	for pattern, r := range s.routes {
		s.mux.Handle(pattern, r.serve)
	}
	return s, nil
}

// Serve serves the API on the unix socket and on the HTTP listener of the TCP port until ctx ends or one of them fails. Either
// listener may be nil. Serve closes both.
func (s *Server) Serve(ctx context.Context, unix, tcp net.Listener) error {
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	failed := make(chan error, 2)
	for _, at := range []struct {
		name  string
		ln    net.Listener
		local bool
	}{{"unix socket", unix, true}, {"tcp port", tcp, false}} {
		if at.ln == nil {
			continue
		}
		wg.Go(func() {
			if err := s.serve(inner, at.ln, s.waitingForTasks(s.handler(at.local))); err != nil && inner.Err() == nil {
				failed <- fmt.Errorf("serve %s: %w", at.name, err)
			}
		})
	}
	var err error
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	cancel()
	wg.Wait()
	return err
}

// serve runs an HTTP server on ln until ctx ends or ln fails. It gives requests in progress shutdownGrace to finish.
func (s *Server) serve(ctx context.Context, ln net.Listener, to http.Handler) error {
	h := &http.Server{
		Handler:           to,
		BaseContext:       func(net.Listener) context.Context { return context.WithValue(ctx, servingKey{}, ctx) },
		ConnContext:       withConnInfo,
		ReadHeaderTimeout: connectTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       serverIdleTimeout,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          s.httpLog,
	}
	var wg sync.WaitGroup
	ended := make(chan struct{}) // closed when Serve has returned
	wg.Go(func() {
		select {
		case <-ctx.Done():
		case <-ended:
		}
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownGrace)
		defer cancel()
		if h.Shutdown(grace) != nil {
			_ = h.Close() // closes the connections that have not ended
		}
	})
	err := h.Serve(ln)
	close(ended)
	wg.Wait()
	return err
}

// servingKey is the key under which a request's context has the context of its listener.
type servingKey struct{}

// hasClientGone reports whether a request was cancelled by its client, and not because the agent is stopping.
func hasClientGone(request context.Context) bool {
	serving, isKnown := request.Value(servingKey{}).(context.Context)
	return isKnown && request.Err() != nil && serving.Err() == nil
}

// handler returns the handler for one listener. It identifies, audits and authorizes each request before routing it. local is
// true for the unix socket.
func (s *Server) handler(local bool) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		w := &writer{ResponseWriter: rw}
		r = r.WithContext(context.WithValue(r.Context(), callerKey{}, s.callerOf(r, local)))
		_, pattern := s.mux.Handler(r)
		matched := s.routes[pattern]
		trail, r := s.startAudit(w, r, matched.auditName)
		defer trail.end(w)
		defer s.recoverPanic(w, r)
		if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
			// A web page in an operator's browser must not be able to move guests.
			s.answer(w, nil, forbidden("the API does not accept requests from browsers"))
			return
		}
		if isConnExpired(r.Context()) {
			w.Header().Set("Connection", "close")
		}
		if err := s.refuseOtherCluster(r, local); err != nil {
			s.answer(w, nil, err)
			return
		}
		if err := callerFrom(r.Context()).authorize(matched, cmp.Or(s.routes[realPattern(pattern)].auditName, r.Method+" "+r.URL.Path)); err != nil {
			trail.readBody()
			s.answer(w, nil, err)
			return
		}
		s.mux.ServeHTTP(w, r)
	})
}

// recoverPanic must be deferred. It turns a handler's panic into an error response, so that a bug cannot terminate an agent on
// which other hosts rely.
func (s *Server) recoverPanic(w *writer, r *http.Request) {
	p := recover()
	if p == nil {
		return
	}
	if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		panic(p) // Part of the response has been sent. net/http closes the connection, so that the client notices.
	}
	s.log.Error().Str("request", r.Method+" "+r.URL.Path).Interface("panic", p).Bytes("stack", debug.Stack()).Msg("panic in a request")
	if w.hasStarted {
		panic(http.ErrAbortHandler)
	}
	s.answer(w, nil, &ft.Fault{Code: ft.FaultFailed, Text: "internal error in the agent: see its log"})
}

// acceptedResult is the result of an action whose work has started but not finished. It is sent as status 202 without a body.
type acceptedResult struct{}

// begunResult wraps the response body of an action whose work has started but not finished. It is sent with headerBegun.
type begunResult struct{ body any }

// headerBegun marks the response to a request that the leader has started but not finished. The forwarding agent needs this for
// its audit log.
const headerBegun = "X-Ftagent-Begun"

// answer writes the response for the result of an action: a fault if err is not nil, and otherwise the body.
func (s *Server) answer(w http.ResponseWriter, body any, err error) {
	code := successStatus(body)
	if err != nil {
		f := toFault(err)
		code, body = faultStatus(f), f
	}
	switch result := body.(type) {
	case begunResult:
		w.Header().Set(headerBegun, "true")
		body = result.body
	case nil:
		w.WriteHeader(http.StatusNoContent)
		return
	case acceptedResult:
		w.WriteHeader(http.StatusAccepted)
		return
	}
	b, ok := body.([]byte)
	if !ok {
		if b, err = encode(body); err != nil {
			panic("api: an answer that is not JSON: " + err.Error()) // these are our own types
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(b) // an error means that the client has gone
}

// debugLogWriter logs the messages of net/http at debug level. They are about broken connections, and need no action.
type debugLogWriter struct{ log zerolog.Logger }

func (q debugLogWriter) Write(b []byte) (int, error) {
	q.log.Debug().Bytes("text", b).Msg("http")
	return len(b), nil
}
