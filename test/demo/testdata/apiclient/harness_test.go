package apiclient

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/legacy"
)

// demoDir has the sockets of the demo: one for each agent, and one that switches the hosts' power.
var demoDir = os.Getenv("DEMO_DIR")

// validator is an http.RoundTripper that fails the test if a request or a response does not match the OpenAPI document.
type validator struct {
	t         *testing.T
	mismatch  func(format string, args ...any)
	router    routers.Router
	transport http.RoundTripper
	unused    map[string]bool // the IDs of the operations that have not been requested
}

// connect returns a client for the socket of host-b, which is no voter.
func connect(t *testing.T) (*ClientWithResponses, *validator) {
	document, err := openapi3.NewLoader().LoadFromFile("openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := document.Validate(t.Context()); err != nil {
		t.Fatal(err)
	}
	document.Servers = nil
	// The document allows additional keys, which newer versions may add. This version must not send any.
	for _, schema := range document.Components.Schemas {
		schema.Value.AdditionalProperties.Has = new(false)
	}
	v := &validator{t: t, mismatch: t.Errorf, unused: map[string]bool{}, transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(demoDir, "b.sock"))
	}}}
	for _, path := range document.Paths.Map() {
		for _, operation := range path.Operations() {
			v.unused[operation.OperationID] = true
		}
	}
	if v.router, err = legacy.NewRouter(document); err != nil {
		t.Fatal(err)
	}
	client, err := NewClientWithResponses("http://localhost", WithHTTPClient(&http.Client{Transport: v}))
	if err != nil {
		t.Fatal(err)
	}
	return client, v
}

func (v *validator) RoundTrip(r *http.Request) (*http.Response, error) {
	route, parameters, err := v.router.FindRoute(r)
	if err != nil {
		return nil, err
	}
	delete(v.unused, route.Operation.OperationID)
	options := &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, IncludeResponseStatus: true}
	request := &openapi3filter.RequestValidationInput{Request: r, PathParams: parameters, Route: route, Options: options}
	if err := openapi3filter.ValidateRequest(r.Context(), request); err != nil {
		v.mismatch("%s %s: %v", r.Method, r.URL, err)
	}
	response, err := v.transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	response.Body = io.NopCloser(bytes.NewReader(body))
	v.t.Logf("%s %s: %d %.400s", r.Method, r.URL.RequestURI(), response.StatusCode, bytes.TrimSpace(body))
	input := &openapi3filter.ResponseValidationInput{RequestValidationInput: request, Status: response.StatusCode, Header: response.Header, Options: options}
	if err := openapi3filter.ValidateResponse(r.Context(), input.SetBodyBytes(body)); err != nil {
		v.mismatch("%s %s: %v", r.Method, r.URL, err)
	}
	return response, err
}

// fixedResponse is an agent that answers every request with this JSON.
type fixedResponse string

func (body fixedResponse) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(string(body)))}, nil
}

func TestTheValidatorFindsWrongResponses(t *testing.T) {
	client, v := connect(t)
	for body, isValid := range map[fixedResponse]bool{
		`{"rules": [{"pattern": "*"}]}`:             true,
		`{"rules": null}`:                           false,
		`{"rules": [{}]}`:                           false,
		`{"rules": [{"pattern": "*", "wait": 10}]}`: false,
	} {
		accepted := true
		v.transport, v.mismatch = body, func(string, ...any) { accepted = false }
		if _, err := client.ListRulesWithResponse(t.Context()); err != nil || accepted != isValid {
			t.Errorf("%s: accepted is %v, want %v (%v)", body, accepted, isValid, err)
		}
	}
}

// send repeats a request while the cluster is unavailable, as the manual advises, and then requires the given status.
func send[R interface{ StatusCode() int }](t *testing.T, status int, request func() (R, error)) (response R) {
	t.Helper()
	var err error
	until(t, "an answer", func() bool {
		response, err = request()
		return err == nil && response.StatusCode() != http.StatusServiceUnavailable
	})
	if response.StatusCode() != status {
		t.Fatalf("got the status %d, want %d", response.StatusCode(), status)
	}
	return response
}

// until polls a condition. The limit only ends a test that hangs.
func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for began := time.Now(); !holds(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 3*time.Minute {
			t.Fatalf("still waiting for %s", what)
		}
	}
}

// power switches a host of the demo off or on.
func power(t *testing.T, host string, on bool) {
	t.Helper()
	conn, err := net.Dial("unix", filepath.Join(demoDir, "power.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := json.NewEncoder(conn).Encode(map[string]any{"Target": host, "On": on}); err != nil {
		t.Fatal(err)
	}
	if refusal, err := bufio.NewReader(conn).ReadString('\n'); err != nil || strings.TrimSpace(refusal) != "" {
		t.Fatalf("the power of %s: %s%v", host, refusal, err)
	}
}
