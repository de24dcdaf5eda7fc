package api

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// oneTask is a leader on which every protection or switchover is the task t-1.
type oneTask struct {
	published.Service
	requests []any
	audited  []wire.AuditedRequest
	// endsAt is when the task ends, with the error failure if that is not nil. Before leadsAt, no leader is known.
	endsAt, leadsAt time.Time
	failure         *ft.Fault
}

func (o *oneTask) ProtectGuest(_ context.Context, r published.GuestChange[published.Protection]) (published.Task, error) {
	o.requests = append(o.requests, r)
	return published.Task{ID: "t-1", State: published.TaskRunning}, nil
}

func (o *oneTask) SwitchOverGuest(ctx context.Context, _ published.GuestChange[published.Switchover]) (published.Task, error) {
	return o.ProtectGuest(ctx, published.GuestChange[published.Protection]{})
}

func (o *oneTask) GetTask(_ context.Context, r published.TaskRequest) (published.Task, error) {
	switch {
	case time.Now().Before(o.endsAt):
		return published.Task{ID: r.ID, State: published.TaskRunning}, nil
	case o.failure != nil && o.failure.Cause == ft.CauseNotFound:
		return published.Task{}, o.failure
	case o.failure != nil:
		return published.Task{ID: r.ID, State: published.TaskFailed, Error: published.ErrorOf(o.failure)}, nil //nolint:nilerr // the task has failed, not this request
	}
	return published.Task{ID: r.ID, State: published.TaskDone}, nil
}

// ask sends a request such as "GET /v1/cluster" with the certificate of ann, who has the given role.
func (o *oneTask) ask(t *testing.T, role wire.Access, request, body string) *httptest.ResponseRecorder {
	t.Helper()
	s, err := NewServer(ServerOptions{
		Host: "host-a", Backend: struct{ Backend }{}, Published: o,
		Audit: func(r wire.AuditedRequest, _ bool) { o.audited = append(o.audited, r) },
		Leader: func(context.Context) (string, ft.HostID, bool, error) {
			if len(o.requests) > 0 && time.Now().Before(o.leadsAt) {
				return "", "", false, nil
			}
			return "", "host-a", true, nil
		},
	})
	roleURI, parseErr := url.Parse(wire.RoleURI + role.String())
	if err != nil || parseErr != nil {
		t.Fatal(err, parseErr)
	}
	method, target, _ := strings.Cut(request, " ")
	r := httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body))
	r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{Subject: pkix.Name{CommonName: "ann"}, URIs: []*url.URL{roleURI}}}}
	response := httptest.NewRecorder()
	s.waitingForTasks(s.handler(false)).ServeHTTP(response, r)
	return response
}

const protectWeb = "PUT /v1/cluster/guests/web/protection"

func TestPublishedRoles(t *testing.T) {
	byOperators := []string{"StartGuest", "StopGuest", "SwitchOverGuest", "FailOverGuest", "FailBackGuest", "VerifyGuest", "TakeRestorePoint", "DrainHost", "ReopenHost", "CancelTask"}
	for _, e := range publishedEndpoints() {
		want := wire.AccessAdmin
		if strings.HasPrefix(e.Pattern, "GET ") {
			want = wire.AccessViewer
		} else if slices.Contains(byOperators, e.Method) {
			want = wire.AccessOperator
		}
		if isChange := want > wire.AccessViewer; e.role != want || isChange != (e.auditName != "") {
			t.Errorf("%s has the role %v and the audit name %q, want the role %v", e.Pattern, e.role, e.auditName, want)
		}
		if want == wire.AccessViewer {
			continue
		}
		for _, query := range []string{"", "?dry_run=true"} {
			leader := &oneTask{}
			if got := leader.ask(t, want-1, wildcard.ReplaceAllString(e.Pattern, "x")+query, ""); got.Code != http.StatusForbidden || len(leader.audited) != 1 {
				t.Errorf("%s%s as %v: got %d and the audit records %v, want 403 and one record", e.Pattern, query, want-1, got.Code, leader.audited)
			}
		}
	}
	if got, want := len(publishedEndpoints()), reflect.TypeFor[published.Service]().NumMethod(); got != want {
		t.Errorf("the table has %d published endpoints, and the service has %d methods", got, want)
	}
}

func TestAPublishedChangeIsAuditedUnlessItIsADryRun(t *testing.T) {
	leader := &oneTask{}
	leader.ask(t, wire.AccessAdmin, protectWeb+"?dry_run=true", "")
	leader.ask(t, wire.AccessAdmin, protectWeb+"?dry_run=false&reason=new+shop", `{"replicas": 2, "allowed_hosts": []}`)
	web := published.GuestRequest{Guest: "web"}
	want := []any{
		published.GuestChange[published.Protection]{GuestRequest: web, ChangeOptions: published.ChangeOptions{DryRun: true}},
		published.GuestChange[published.Protection]{
			GuestRequest: web, ChangeOptions: published.ChangeOptions{Reason: "new shop"}, Body: published.Protection{Replicas: new(2), AllowedHosts: &[]string{}},
		},
	}
	if d := cmp.Diff(want, leader.requests); d != "" {
		t.Errorf("requests (-want +got):\n%s", d)
	}
	if len(leader.audited) != 1 {
		t.Fatalf("got the audit records %+v, want one", leader.audited)
	}
	got := leader.audited[0]
	if line := strings.Join([]string{got.Who, got.What, got.Reason, got.Outcome}, "|"); line != "certificate ann|protect web replicas=2 allowed_hosts=[]|new shop|begun" {
		t.Errorf("got the audit record %s", line)
	}
}

func TestInvalidPublishedRequests(t *testing.T) {
	for _, tt := range []struct{ request, body, want string }{
		{protectWeb + "?dryrun=true", "", `no query parameter "dryrun"`},
		{protectWeb + "?dry_run", "", "want true or false"},
		{protectWeb + "?dry_run=1", "", "want true or false"},
		{protectWeb + "?dry_run=true&dry_run=false", "", "more than once"},
		{protectWeb + "?wait_s=1;dry_run=true", "", "malformed"},
		{protectWeb + "?wait_s=1m", "", "not a whole number"},
		{protectWeb + "?wait_s=3601", "", "at most 3600"},
		{protectWeb, `{"dry_run": true}`, "dry_run"},
		{protectWeb, `{"replicas": 0}`, "at least 1"},
		{protectWeb, `{"kind": "raid"}`, "mirror, colo"},
		{protectWeb, `{"replicas": "2"}`, "replicas must be a whole number, but is a JSON string"},
		{"PATCH /v1/cluster/settings", `{"set": {"protect.replicas": 2}}`, "set.protect.replicas must be a string, but is a JSON number"},
		{protectWeb, `{"replicas": `, "unexpected EOF"},
		{"POST /v1/cluster/guests/web/switchover", "", `no value for "to"`},
	} {
		leader := &oneTask{}
		got := leader.ask(t, wire.AccessAdmin, tt.request, tt.body)
		var fault ft.Fault
		err := json.Unmarshal(got.Body.Bytes(), &fault)
		if err != nil || got.Code != http.StatusBadRequest || !strings.Contains(fault.Text, tt.want) || len(leader.requests) > 0 {
			t.Errorf("%s %s: got %d %s, want 400 with %q", tt.request, tt.body, got.Code, got.Body, tt.want)
		}
	}
}

func TestAWrongMethodIsNotBlamedOnTheVersion(t *testing.T) {
	if got := new(oneTask).ask(t, wire.AccessAdmin, "DELETE /v1/cluster/guests/web", ""); !strings.Contains(got.Body.String(), "check the method and the path") {
		t.Errorf("got %s", got.Body)
	}
}

// neverAnswers is a leader that is still checking a request when it is cancelled.
type neverAnswers struct {
	published.Service
	cancel func()
}

func (n *neverAnswers) StartGuest(ctx context.Context, _ published.GuestChange[published.Start]) (published.Task, error) {
	n.cancel()
	<-ctx.Done()
	return published.Task{}, ctx.Err()
}

func TestTheAuditLogSaysWhoEndedARequest(t *testing.T) {
	const disconnected, stopping = "the client disconnected before it got a response", "the agent is stopping; retry"
	for _, want := range []string{disconnected, stopping} {
		serving, stop := context.WithCancel(t.Context())
		request, disconnect := context.WithCancel(t.Context())
		details := make(chan string, 1)
		s, err := NewServer(ServerOptions{
			Host: "host-a", Backend: struct{ Backend }{},
			Published: &neverAnswers{cancel: map[string]func(){disconnected: disconnect, stopping: stop}[want]},
			Audit:     func(r wire.AuditedRequest, _ bool) { details <- r.Detail },
			Leader:    func(context.Context) (string, ft.HostID, bool, error) { return "", "host-a", true, nil },
		})
		socket := filepath.Join(t.TempDir(), "s")
		unix, listenErr := ListenUnix(socket, "")
		c, clientErr := NewClient(Options{Socket: socket})
		if err := errors.Join(err, listenErr, clientErr); err != nil {
			t.Fatal(err)
		}
		served := make(chan error, 1)
		go func() { served <- s.Serve(serving, unix, nil) }()
		r, err := http.NewRequestWithContext(request, http.MethodPost, "http://"+urlHost+"/v1/cluster/guests/web/start", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		if response, err := c.http.Do(r); err == nil {
			_ = response.Body.Close()
		}
		if got := <-details; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		c.Close()
		disconnect()
		stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	}
}

func TestWaitingForATask(t *testing.T) {
	refused := &ft.Fault{Code: ft.FaultRefused, Text: "no host"}
	lost := &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNotFound, Text: "no task"}
	for _, tt := range []struct {
		request string
		failure *ft.Fault
		code    int
		body    string
	}{
		{protectWeb, nil, http.StatusAccepted, `"state":"running"`},
		{protectWeb + "?wait_s=59", nil, http.StatusAccepted, `"state":"running"`},
		{protectWeb + "?wait_s=100", nil, http.StatusOK, `"state":"done"`},
		{protectWeb + "?wait_s=100", refused, http.StatusConflict, `{"code":"refused","error":"no host"}`},
		{"GET /v1/cluster/tasks/t-1?wait_s=100", refused, http.StatusOK, `"state":"failed"`},
		{protectWeb + "?wait_s=100", lost, http.StatusServiceUnavailable, "repeat the request"},
		{"GET /v1/cluster/tasks/t-1?wait_s=100", lost, http.StatusNotFound, "no task"},
	} {
		synctest.Test(t, func(t *testing.T) {
			leader := &oneTask{leadsAt: time.Now().Add(10 * time.Second), endsAt: time.Now().Add(time.Minute), failure: tt.failure}
			if got := leader.ask(t, wire.AccessAdmin, tt.request, ""); got.Code != tt.code || !strings.Contains(got.Body.String(), tt.body) {
				t.Errorf("%s: got %d %s, want %d with %s", tt.request, got.Code, got.Body, tt.code, tt.body)
			}
		})
	}
}

// Failed requests are answered with an ft.Fault, which the document describes as published.Error.
func TestThePublishedErrorIsAFault(t *testing.T) {
	keys := func(of reflect.Type) map[string]bool {
		required := map[string]bool{}
		for _, key := range jsonKeys(of) {
			required[key.name] = key.isRequired
		}
		return required
	}
	if d := cmp.Diff(keys(reflect.TypeFor[ft.Fault]()), keys(reflect.TypeFor[published.Error]())); d != "" {
		t.Errorf("keys (-ft.Fault +published.Error):\n%s", d)
	}
}

func TestTheOpenAPIDocumentIsServedAndExplainsEverything(t *testing.T) {
	got := new(oneTask).ask(t, wire.AccessViewer, "GET /v1/openapi.json", "")
	if got.Code != http.StatusOK || got.Body.String() != string(OpenAPI()) {
		t.Errorf("got %d and %d bytes, want the document", got.Code, got.Body.Len())
	}
	if strings.Contains(got.Body.String(), `"description": ""`) {
		t.Error("a field of package published has no doc tag")
	}
}
