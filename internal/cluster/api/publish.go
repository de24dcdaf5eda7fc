package api

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"ftagent/internal/cluster/api/published"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// publishedPath is the prefix of all published endpoints. The other paths under /v1 are internal, except for openAPIPath.
const publishedPath = "/v1/cluster"

func isPublished(r *http.Request) bool {
	return r.URL.Path == publishedPath || strings.HasPrefix(r.URL.Path, publishedPath+"/")
}

// isPublishedDryRun reports whether a request asks the published API for a dry run. bindRequest rejects all other spellings, so
// no request can avoid the audit log and still change something.
func isPublishedDryRun(r *http.Request) bool {
	return isPublished(r) && r.URL.Query().Get("dry_run") == "true"
}

// operationDoc is what the OpenAPI document says about a published endpoint.
type operationDoc struct {
	summary, description string
	request, response    reflect.Type
}

// publish returns a published endpoint for viewers. The first sentence of text is its summary.
func publish[Q, A any](pattern string, method func(published.Service, context.Context, Q) (A, error), text string) Endpoint {
	summary, description, _ := strings.Cut(text, ". ")
	doc := &operationDoc{summary: strings.TrimSuffix(summary, "."), description: description, request: reflect.TypeFor[Q](), response: reflect.TypeFor[A]()}
	return Endpoint{Pattern: pattern, Method: methodName(method), role: wire.AccessViewer, doc: doc, action: func(o *ServerOptions) action {
		return func(r *http.Request) (any, error) {
			var q Q
			if err := bindRequest(r, reflect.ValueOf(&q).Elem()); err != nil {
				return nil, err
			}
			return method(o.Published, r.Context(), q)
		}
	}}
}

// successStatus returns the HTTP status for the result of an action that has succeeded.
func successStatus(result any) int {
	if task, isTask := result.(published.Task); isTask && task.State == published.TaskRunning {
		return http.StatusAccepted
	}
	return http.StatusOK
}

// faultStatus returns the HTTP status for a fault.
func faultStatus(f *ft.Fault) int {
	if f.Cause == ft.CauseNotFound {
		return http.StatusNotFound
	}
	return httpStatus(f.Code)
}

// faultOfTask returns the response to a request for a change whose task has failed while the caller was waiting.
func faultOfTask(task published.Task) *ft.Fault {
	e := task.Error
	f := &ft.Fault{Text: e.Text, Hint: e.Hint, Cause: ft.Cause(e.Cause), ReasonCodes: e.ReasonCodes}
	if e.Refusal != nil {
		f.Refusal = &ft.Refusal{Code: e.Refusal.Code, Detail: e.Refusal.Detail}
	}
	if err := f.Code.UnmarshalText([]byte(e.Code)); err != nil {
		f.Text = fmt.Sprintf("%s (%v)", f.Text, err)
	}
	return f
}

// Author returns the authenticated name of the caller, as the audit log shows it. ctx must be the context of a request.
func Author(ctx context.Context) string { return callerFrom(ctx).authorName("") }

// RequireRole returns an error unless the caller has a role. what describes the request in the error message. ctx must be the
// context of a request.
func RequireRole(ctx context.Context, role wire.Access, what string) error {
	return callerFrom(ctx).requireRole(role, what)
}
