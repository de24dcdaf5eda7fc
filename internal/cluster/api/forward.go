package api

import (
	"errors"
	"io"
	"net/http"
	"net/http/httputil"
	"strings"

	"ftagent/internal/ft"
)

// An operator may send a request to any agent. If only the leader can answer it, the agent acts as a reverse proxy to the
// leader, and passes on the name and role that it has authenticated. A request is forwarded at most once.

// forwardToLeader reports whether it has handled the request, either by forwarding it to the leader or by responding that there
// is no leader. If this host is the leader, it does nothing and returns false.
func (s *Server) forwardToLeader(w http.ResponseWriter, r *http.Request) bool {
	addr, host, self, err := s.o.Leader(r.Context())
	switch {
	case err != nil:
		f := *toFault(err)
		f.Code = ft.FaultUnavailable
		s.answer(w, nil, s.withBlockedWorkHint(f))
	case self:
		return false
	case host == "", r.Header.Get(headerForwarded) != "":
		// Either no leader is known, or the request was forwarded by a host that considers us the leader. That host is wrong,
		// or we have not noticed our election yet. Forwarding the request again could cause a loop.
		s.answer(w, nil, s.withBlockedWorkHint(ft.Fault{Code: ft.FaultUnavailable, Text: "no leader is known; retry", Hint: "if this persists, run ftctl doctor", NotApplied: true}))
	default:
		// Each request gets a new client and therefore a new connection. A reused connection could lead to a host that has
		// since restarted, and an operator's request must not be sent twice.
		to, err := NewClient(Options{Addr: addr, Host: host, TLS: s.o.TLS, Self: s.o.Host, Dial: s.o.Dial})
		if err != nil {
			s.answer(w, nil, &ft.Fault{Code: ft.FaultUnavailable, Text: "leader: " + err.Error()})
			return true
		}
		// Without full duplex, net/http closes the request body as soon as the response starts. That would abort the leader's
		// response if the leader is still reading the body.
		_ = http.NewResponseController(w).EnableFullDuplex() // only test recorders do not support it
		s.proxy(to).ServeHTTP(w, r)
	}
	return true
}

// blockedWork describes what on this host is blocked until there is a leader. It returns an empty string if nothing is.
func (s *Server) blockedWork() string {
	if s.o.Waiting == nil {
		return ""
	}
	return s.o.Waiting()
}

// withBlockedWorkHint adds a hint to a "no leader" fault that describes what on this host is waiting for a leader. Without a leader
// there is no cluster status in which the operator could see this.
func (s *Server) withBlockedWorkHint(f ft.Fault) *ft.Fault {
	if waiting := s.blockedWork(); waiting != "" {
		f.Hint = strings.TrimSuffix(waiting+"; "+f.Hint, "; ")
	}
	return &f
}

// checkDeposedLeader handles an "unavailable" response to a forwarded request, which means that the other host has probably stopped
// leading. If something on this host is waiting for a leader, it returns the fault with the hint from withBlockedWorkHint. Otherwise it
// returns nil, and the response is passed through.
//
// This case arises because a host that is not a voter learns only of a new leader, not that the old one has stepped down.
func (s *Server) checkDeposedLeader(to *Client, resp *http.Response) error {
	if resp.StatusCode != httpStatus(ft.FaultUnavailable) || s.blockedWork() == "" {
		return nil
	}
	const maxBody = 64 << 10
	b, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	if err != nil {
		return err
	}
	return s.withBlockedWorkHint(*toFault(faultFromResponse(to.name, resp.StatusCode, b)))
}

// proxy returns a reverse proxy that forwards requests, including streams, through the given client. It adds headers with the
// original caller's name and role.
func (s *Server) proxy(to *Client) *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme = "http"
			p.Out.URL.Host = urlHost
			// ReverseProxy drops the parameters that it cannot parse. Without its dry_run, a request would make a real change.
			p.Out.URL.RawQuery = p.In.URL.RawQuery
			p.Out.Host = ""
			p.Out.Close = true // this connection is used only once
			p.Out.Header.Del(headerHost)
			setClusterHeader(p.Out.Header, s.o.Cluster)
			p.Out.Header.Set(headerForwarded, string(s.o.Host))
			p.Out.Header.Set(headerOperator, callerFrom(p.In.Context()).operatorName)
			p.Out.Header.Set(headerRole, callerFrom(p.In.Context()).role.String())
			p.Out.Header.Set(headerRequest, requestID(p.In.Context()))
		},
		Transport:      to.http.Transport,
		FlushInterval:  -1,
		ErrorLog:       s.httpLog,
		ModifyResponse: func(resp *http.Response) error { return s.checkDeposedLeader(to, resp) },
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			s.answer(w, nil, withLeaderHint(to, to.connectionFault(r.Context(), err), err))
		},
	}
}

// withLeaderHint explains a fault for which the connection to the leader has failed with the error cause.
func withLeaderHint(leader *Client, fault, cause error) error {
	f, ok := errors.AsType[*ft.Fault](fault)
	if ok && isDialError(cause) {
		f.Hint = leader.name + " was the leader, and another is elected within seconds; try again, and run ftctl doctor if this persists"
	}
	return fault
}
