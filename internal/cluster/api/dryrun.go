package api

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"ftagent/internal/ft/wire"
)

// A dry run executes the real request with all its checks, and stops before the first change. It uses a separate path, so that
// an agent that does not support dry runs responds with ft.CauseNoEndpoint instead of making the change.
const (
	rootPath   = "/v1/"
	dryRunPath = "/v1/dry-run/"
)

type dryRunKey struct{}

// DryRun returns a context in which an operator's request is only checked, not executed. The request fails with the same error
// as the real one would.
//
// The responses of Operate, FinishUpgrade and ChangeProtection say whether anything would change. Those of Resize, Unprotect,
// ChangeRules, ChangeGuests, ChangeConfig and Failback say what would change. Propose returns the complete plan, which is not stored and
// therefore cannot be applied. All other responses are meaningless.
func DryRun(ctx context.Context) context.Context { return context.WithValue(ctx, dryRunKey{}, true) }

// IsDryRun reports whether ctx belongs to a dry run.
func IsDryRun(ctx context.Context) bool { return ctx.Value(dryRunKey{}) != nil }

var errWouldChange = errors.New("dry run: nothing was changed")

// StopDryRun returns an error in a dry run, and nil otherwise. A backend calls it before making a change and returns the error,
// which the server turns into a successful response.
func StopDryRun(ctx context.Context) error {
	if IsDryRun(ctx) {
		return errWouldChange
	}
	return nil
}

// addDryRun adds the dry-run route for the route with the given pattern, whose backend method must call StopDryRun before it
// changes anything. The dry run requires the same role as the real route, but is not audited.
func addDryRun(all map[string]route, pattern string) {
	realRoute := all[pattern]
	all[strings.Replace(pattern, rootPath, dryRunPath, 1)] = route{role: realRoute.role, serve: func(w http.ResponseWriter, r *http.Request) {
		realRoute.serve(w, r.WithContext(DryRun(r.Context())))
	}}
}

// realPattern returns the pattern of the route that a dry-run route checks. It returns any other pattern unchanged.
func realPattern(pattern string) string { return strings.Replace(pattern, dryRunPath, rootPath, 1) }

// dryRunResult replaces the error from StopDryRun with a response saying that something would change. It returns any other result
// unchanged.
func dryRunResult(body any, err error) (any, error) {
	if errors.Is(err, errWouldChange) {
		return wire.OperationResponse{Changed: true}, nil
	}
	return body, err
}

// requestPath returns the dry-run path if ctx belongs to a dry run, and otherwise path. GET requests always use the real path. So do
// requests from agents, which query their peers in order to check a dry run.
func (c *Client) requestPath(ctx context.Context, method, path string) string {
	if StopDryRun(ctx) == nil || c.o.Self != "" || method == http.MethodGet {
		return path
	}
	return strings.Replace(path, rootPath, dryRunPath, 1)
}

// Real returns a context that does not belong to a dry run, for the checks of a request that use dry runs only where they need them.
func Real(ctx context.Context) context.Context { return context.WithValue(ctx, dryRunKey{}, nil) }
