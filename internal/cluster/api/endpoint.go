package api

import (
	"context"
	"net/http"
	"reflect"
	"regexp"
	"runtime"
	"strings"

	"ftagent/internal/ft/wire"
)

// Endpoint is one row of the table of requests that the leader answers. The row is the only description of its request. The route,
// the forwarding to the leader, the dry run, the method of Client and the OpenAPI document are all derived from it.
type Endpoint struct {
	// Pattern is the HTTP method and the path, as http.ServeMux expects them.
	Pattern string
	// Method is the name of the Go method that answers the request, in Operator or in published.Service.
	Method string
	// HasGeneratedClient is true if go generate writes the method of Client for this request.
	HasGeneratedClient bool

	role      wire.Access
	auditName string // auditName is the request's name in the audit log. It is empty if the request is not audited.
	// hasDryRunPath is true for an internal request that supports dry runs. Its backend method must call StopDryRun before it
	// changes anything.
	hasDryRunPath bool
	// action returns the request's handler on the leader.
	action func(o *ServerOptions) action
	// doc describes a published request. It is nil for an internal one.
	doc *operationDoc
}

// as returns the endpoint with a required role, and with a name in the audit log.
func (e Endpoint) as(role wire.Access, auditName string) Endpoint {
	e.role, e.auditName = role, auditName
	return e
}

func (e Endpoint) withDryRun() Endpoint {
	e.hasDryRunPath = true
	return e
}

// withOwnClient returns the endpoint without a generated method of Client.
func (e Endpoint) withOwnClient() Endpoint {
	e.HasGeneratedClient = false
	return e
}

// custom returns an internal endpoint for viewers, with a handler that does more than call the backend. method is a method
// expression of Operator.
func custom(pattern string, method any, handle func(guardedOperator) action) Endpoint {
	return Endpoint{
		Pattern: pattern, Method: methodName(method), HasGeneratedClient: true, role: wire.AccessViewer,
		action: func(o *ServerOptions) action { return handle(guardedOperator{o.Backend}) },
	}
}

// plain returns the endpoint for a method without arguments.
func plain[A any](pattern string, method func(Operator, context.Context) (A, error)) Endpoint {
	return custom(pattern, method, func(g guardedOperator) action {
		return func(r *http.Request) (any, error) { return method(g, r.Context()) }
	})
}

// named returns the endpoint for a method whose argument is the only wildcard of the path.
func named[S ~string, A any](pattern string, method func(Operator, context.Context, S) (A, error)) Endpoint {
	return custom(pattern, method, func(g guardedOperator) action {
		return byPath(wildcardOf(pattern), func(ctx context.Context, name S) (A, error) { return method(g, ctx, name) })
	})
}

// removal is like named, for a method without a result.
func removal(pattern string, method func(Operator, context.Context, string) error) Endpoint {
	return custom(pattern, method, func(g guardedOperator) action {
		return byPath(wildcardOf(pattern), func(ctx context.Context, name string) (any, error) { return nil, method(g, ctx, name) })
	})
}

// posted returns the endpoint for a method whose argument is the request's body.
func posted[Q, A any](pattern string, method func(Operator, context.Context, Q) (A, error)) Endpoint {
	return guarded(pattern, method, func(g guardedOperator, ctx context.Context, q Q) (any, error) { return method(g, ctx, q) })
}

// guarded is like posted, but calls guard instead of the method.
func guarded[Q, A any](pattern string, method func(Operator, context.Context, Q) (A, error), guard func(guardedOperator, context.Context, Q) (any, error)) Endpoint {
	return custom(pattern, method, func(g guardedOperator) action {
		return withAuthor(func(ctx context.Context, q Q) (any, error) { return guard(g, ctx, q) })
	})
}

// withAuthor returns the action for a method whose argument is the request's body. If the body has a field By, the action replaces
// that claimed name with the result of caller.authorName, which is based on the authenticated caller.
func withAuthor[Q, A any](do func(context.Context, Q) (A, error)) action {
	return withBody(decodeStrict, func(r *http.Request, q Q) (any, error) {
		if by := reflect.ValueOf(&q).Elem().FieldByName("By"); by.IsValid() {
			by.SetString(callerFrom(r.Context()).authorName(by.String()))
		}
		return do(r.Context(), q)
	})
}

// methodName returns the name of the method in a method expression, such as Status for Operator.Status.
func methodName(method any) string {
	name := runtime.FuncForPC(reflect.ValueOf(method).Pointer()).Name()
	return name[strings.LastIndexByte(name, '.')+1:]
}

var wildcard = regexp.MustCompile(`\{(\w+)\}`)

// wildcardOf returns the name of the first wildcard in a pattern, which must have one.
func wildcardOf(pattern string) string { return wildcard.FindStringSubmatch(pattern)[1] }

// endpointRoutes returns the routes for the table of endpoints. Each one forwards its request if this host is not the leader.
func (s *Server) endpointRoutes() map[string]route {
	all := map[string]route{}
	for _, e := range Endpoints() {
		if e.doc != nil && s.o.Published == nil {
			continue
		}
		all[e.Pattern] = route{role: e.role, auditName: e.auditName, serve: s.onLeader(e.action(&s.o))}
		if e.hasDryRunPath {
			addDryRun(all, e.Pattern)
		}
	}
	return all
}
