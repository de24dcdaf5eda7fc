package api

import (
	"context"
	"fmt"
	"maps"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// route describes one endpoint: who may call it, how it is audited, and its handler.
type route struct {
	// role is the minimum role that a user or a program needs. AccessNone means that only hosts may call the endpoint, and that
	// the handler authenticates them.
	role wire.Access
	// auditName describes the change for the audit log, such as "apply plan". If it is empty, only forbidden requests are audited.
	auditName string
	serve     http.HandlerFunc
}

// operation is a placeholder for route.auditName. The audit log replaces it with the "do" field of the request.
const operation = "operation"

// submission is another placeholder for route.auditName. The audit log replaces it with the description of the operation.
const submission = "an operation"

// tasksPath is the path to which operations are submitted.
const tasksPath = "/v1/tasks"

// action handles a request and returns the response body, which is encoded as JSON. A nil body gives an empty response, and a
// []byte is sent as it is.
type action func(r *http.Request) (body any, err error)

// allRoutes returns every endpoint by its pattern.
func (s *Server) allRoutes() map[string]route {
	all := s.localRoutes(s.o.Backend)
	maps.Copy(all, s.endpointRoutes())
	maps.Copy(all, s.streamRoutes())
	maps.Copy(all, s.selftestRoutes(s.o.Backend))
	maps.Copy(all, s.restoreRoutes(s.o.Backend))
	for pattern, do := range hostRoutes(s.o.Backend) {
		all[pattern] = route{role: wire.AccessNone, serve: s.onThisHost(do)} // No user's role is sufficient.
	}
	if s.o.Metrics != nil {
		all[metricsPath] = route{role: wire.AccessViewer, serve: s.metrics}
	}
	all["GET "+openAPIPath] = route{role: wire.AccessViewer, serve: s.onThisHost(serveOpenAPI)}
	all["/"] = route{role: wire.AccessViewer, serve: s.onThisHost(noEndpoint)}
	return all
}

func noEndpoint(r *http.Request) (any, error) {
	hint := "the versions of this agent and the client may differ; run ftctl version to compare them"
	if isPublished(r) {
		hint = "check the method and the path; GET " + openAPIPath + " lists those that this agent supports"
	}
	return nil, &ft.Fault{Code: ft.FaultInput, Cause: ft.CauseNoEndpoint, Text: fmt.Sprintf("no such endpoint: %s %s", r.Method, r.URL.Path), Hint: hint}
}

// onThisHost returns a handler that runs the action on this host, whether or not it is the leader.
func (s *Server) onThisHost(do action) http.HandlerFunc {
	return withHandlerTimeout(func(w http.ResponseWriter, r *http.Request) {
		body, err := dryRunResult(do(r))
		s.answer(w, body, err)
	})
}

// onLeader returns a handler that runs the action if this host is the leader, and otherwise forwards the request to the leader.
func (s *Server) onLeader(do action) http.HandlerFunc {
	return withHandlerTimeout(func(w http.ResponseWriter, r *http.Request) {
		if !s.forwardToLeader(w, r) {
			s.onThisHost(do)(w, r)
		}
	})
}

// withHandlerTimeout wraps a handler so that the request's context is cancelled after handlerTimeout.
func withHandlerTimeout(serve http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), handlerTimeout)
		defer cancel()
		serve(w, r.WithContext(ctx))
	}
}

// withBody returns an action that decodes the request body with read (decodeStrict or decodeLenient) and passes it to do.
func withBody[Q any](read func(*http.Request, any) error, do func(*http.Request, Q) (any, error)) action {
	return func(r *http.Request) (any, error) {
		var q Q
		if err := read(r, &q); err != nil {
			return nil, err
		}
		return do(r, q)
	}
}

// noArgs returns the action for a method that takes no arguments from the request.
func noArgs[A any](do func(context.Context) (A, error)) action {
	return func(r *http.Request) (any, error) { return do(r.Context()) }
}

// byPath returns the action for a method whose argument is the named wildcard of the path.
func byPath[S ~string, A any](name string, do func(context.Context, S) (A, error)) action {
	return func(r *http.Request) (any, error) { return do(r.Context(), S(r.PathValue(name))) }
}

// byBody returns the action for a method whose argument is the decoded request body.
func byBody[Q, A any](read func(*http.Request, any) error, do func(context.Context, Q) (A, error)) action {
	return withBody(read, func(r *http.Request, q Q) (any, error) { return do(r.Context(), q) })
}

// noResult adapts a method that returns only an error, so that its response is empty.
func noResult[Q any](do func(context.Context, Q) error) func(context.Context, Q) (any, error) {
	return func(ctx context.Context, q Q) (any, error) { return nil, do(ctx, q) }
}

// checkSameName returns an error if the name in a request's body differs from the name in its path.
func checkSameName(what, inBody, inPath string) error {
	if inBody != inPath {
		return inputFault("%s %q does not match %q in the request's path", what, inBody, inPath)
	}
	return nil
}
