package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"

	jsonv1 "github.com/go-json-experiment/json/v1"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// urlHost is a placeholder for the host name that net/http requires in a URL. The dialer determines the real destination.
const urlHost = "ftagent"

// userAgent identifies ftagent and ftctl to a server.
const userAgent = "ftagent"

// Options configure a Client. Set either Socket for the local agent, or Addr and Host for an agent that is reached over TCP.
type Options struct {
	Socket string
	Addr   string // host:port
	// Host is the name that the agent's certificate must have.
	Host ft.HostID
	// TLS is the client configuration from LoadTLS. If it is nil, the client uses no TLS and connects only to loopback
	// addresses.
	TLS *tls.Config
	// Self is the name of this host if the client belongs to an agent. It is empty for an operator.
	Self ft.HostID
	// Cluster returns the cluster ID that an agent sends with each request. If it is nil, no ID is sent.
	Cluster func() ft.ClusterID
	// Reason is the operator's reason for the requests, for the audit log. It may be empty.
	Reason string
	// Timeout limits each call, and defaults to 10 s. The caller's context may end a call earlier.
	Timeout time.Duration
	// Dial replaces the network in tests.
	Dial Dialer
}

// Client sends requests to one agent. It reuses connections, and is safe for concurrent use.
//
// Its errors are of type *ft.Fault, unless the caller has cancelled the call. If a host has refused a request, errors.As also
// finds a *ft.Refusal.
type Client struct {
	o    Options
	name string // name identifies the agent in messages: its host name, or "ftagent" for a socket.
	// resolveAddr returns the agent's TCP address. It is called for each new connection.
	resolveAddr func() (string, error)
	// mayResend allows a request to be sent twice. If a reused connection fails without a response, for example because the host
	// has restarted, net/http repeats the request on a new connection.
	mayResend      bool
	expectContinue bool // expectContinue makes each request use "Expect: 100-continue"; see withExpectContinue.
	http           *http.Client
}

// NewClient validates the options and returns a Client, which connects when it makes its first call.
func NewClient(o Options) (*Client, error) {
	var errs []error
	if (o.Socket == "") == (o.Addr == "") {
		errs = append(errs, errors.New("specify either a socket or an address"))
	}
	if o.TLS != nil && o.Host == "" {
		errs = append(errs, errors.New("host: the expected name in the server's certificate is not set"))
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("api client options: %w", errors.Join(errs...))
	}
	return newClient(o, func() (string, error) { return o.Addr, nil }), nil
}

func newClient(o Options, resolveAddr func() (string, error)) *Client {
	if o.Timeout <= 0 {
		o.Timeout = callTimeout
	}
	c := &Client{o: o, resolveAddr: resolveAddr, name: string(o.Host)}
	if c.name == "" {
		c.name = "ftagent"
	}
	c.http = &http.Client{
		// The dialer performs the TLS handshake, so net/http sees plain connections.
		Transport: &http.Transport{
			DialContext:           c.dial,
			DisableCompression:    true,
			MaxIdleConnsPerHost:   4, // An agent gets only a few concurrent calls.
			IdleConnTimeout:       clientIdleTimeout,
			ExpectContinueTimeout: 2 * o.Timeout, // The call times out first, so the body is never sent unconfirmed; see withExpectContinue.
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c
}

// WithReason returns a copy of the client that sends the given reason for the audit log. The copy shares the connections.
func (c *Client) WithReason(reason string) *Client {
	clone := *c
	clone.o.Reason = reason
	return &clone
}

// withDeadlineOf returns a copy of the client that waits until the deadline of ctx, even if that is later than the client's own timeout.
// The copy shares the connections.
func (c *Client) withDeadlineOf(ctx context.Context) *Client {
	clone := *c
	if deadline, has := ctx.Deadline(); has {
		clone.o.Timeout = max(c.o.Timeout, time.Until(deadline))
	}
	return &clone
}

// withExpectContinue returns a copy of the client that sends a request's body only after the server has acknowledged the
// headers, which shows that the connection works in both directions. The copy shares the connections.
//
// Otherwise a reused connection could deliver a request although no response can return. A host that asks to continue without a
// lost replica would then never learn that it may. Its guest could neither write nor be failed over, because the replica would
// already be marked as outdated.
func (c *Client) withExpectContinue() *Client {
	clone := *c
	clone.expectContinue = true
	return &clone
}

// Close closes the connections that are not in use.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// ask sends a request and returns the decoded response.
func ask[A any](ctx context.Context, c *Client, method, path string, in any) (answer A, err error) {
	err = c.call(ctx, method, path, in, &answer)
	return answer, err
}

func get[A any](ctx context.Context, c *Client, path string) (A, error) {
	return ask[A](ctx, c, http.MethodGet, path, nil)
}

func post[A any](ctx context.Context, c *Client, path string, in any) (A, error) {
	return ask[A](ctx, c, http.MethodPost, path, in)
}

// call performs one request within the client's timeout. in is the request body, and the response is decoded into out. Either
// may be nil.
func (c *Client) call(ctx context.Context, method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	resp, err := c.send(ctx, method, path, in)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // only read from
	b, err := io.ReadAll(io.LimitReader(resp.Body, answerMax))
	if err != nil {
		return c.connectionFault(ctx, err)
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		return faultFromResponse(c.name, resp.StatusCode, b)
	}
	isEmptyReportAnswer := path == reportsPath && len(b) == 0 // See wire.ReportAnswer.IsFromUnsupported.
	if out == nil || isEmptyReportAnswer {
		return nil
	}
	return decodeAnswer(c.name, b, out)
}

// send sends a request and returns the response, whatever its status. The caller must close the response body.
func (c *Client) send(ctx context.Context, method, path string, in any) (*http.Response, error) {
	var body io.Reader
	if in != nil {
		b, err := encode(in)
		if err != nil {
			return nil, inputFault("%s %s: %v", method, path, err)
		}
		if len(b) > reportMax {
			return nil, inputFault("%s %s: the request is too large (%d bytes)", method, path, len(b))
		}
		body = bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://"+urlHost+c.requestPath(ctx, method, path), body)
	if err != nil {
		return nil, inputFault("%s %s: %v", method, path, err)
	}
	req.Header.Set("User-Agent", userAgent)
	if in != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.o.Reason != "" {
		req.Header.Set(headerReason, url.QueryEscape(sanitizeText(c.o.Reason)))
	}
	if c.o.Self != "" {
		req.Header.Set(headerHost, string(c.o.Self))
		setClusterHeader(req.Header, c.o.Cluster)
	}
	if c.expectContinue {
		req.Header.Set("Expect", "100-continue")
	}
	if c.mayResend {
		req.Header["Idempotency-Key"] = nil // A nil value is not sent, but makes net/http treat the request as safe to retry.
	}
	var reused atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { reused.Store(info.Reused) }}
	resp, err := c.http.Do(req.WithContext(httptrace.WithClientTrace(ctx, trace)))
	if err != nil {
		if reused.Load() && errors.Is(ctx.Err(), context.DeadlineExceeded) {
			c.Close() // The other idle connections may be dead too, and each would make one more call time out.
		}
		return nil, c.connectionFault(ctx, err)
	}
	return resp, nil
}

// dial connects to the agent. With TLS, both sides are authenticated. Without TLS, it refuses any TCP address other than
// loopback.
func (c *Client) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if c.o.Socket != "" {
		return c.o.Dial.dial(ctx, "unix", c.o.Socket)
	}
	addr, err := c.resolveAddr()
	if err != nil {
		return nil, err
	}
	conn, err := c.o.Dial.dial(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	if c.o.TLS != nil {
		tc, err := handshake(ctx, conn, c.o.TLS, c.o.Host, httpProtocol)
		if err != nil {
			return nil, err
		}
		return &alertConn{Conn: tc}, nil
	}
	if a, ok := conn.RemoteAddr().(*net.TCPAddr); ok && c.o.Dial == nil && !a.IP.IsLoopback() {
		_ = conn.Close() // nothing was sent
		return nil, inputFault("%s at %s: TLS is required for all addresses except loopback", c.name, addr)
	}
	return conn, nil
}

// decodeAnswer decodes a response from the named agent. It ignores unknown fields, which a newer agent may send.
func decodeAnswer(name string, b []byte, out any) error {
	if err := jsonv1.Unmarshal(b, out); err != nil {
		return &ft.Fault{Code: ft.FaultFailed, Text: fmt.Sprintf("cannot parse the response from %s: %v", name, err), Hint: "check that ftctl and the agents have the same version"}
	}
	return wire.CheckAnswer(out)
}

// segment escapes a name for use as one segment of a path.
func segment[S ~string](s S) string {
	switch s {
	case ".":
		return "%2E"
	case "..":
		return "%2E%2E"
	}
	return url.PathEscape(string(s))
}
