package api

import (
	"context"
	"io"
	"net/http"

	"ftagent/internal/ft/wire"
)

// withRoleHeader makes a route return the caller's role in headerRole.
func withRoleHeader(wrapped route) route {
	serve := wrapped.serve
	wrapped.serve = func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(headerRole, callerFrom(r.Context()).role.String())
		serve(w, r)
	}
	return wrapped
}

// OwnRole returns the role that the agent grants this client, or wire.AccessNone if the agent does not report it. It works
// without a leader.
func (c *Client) OwnRole(ctx context.Context) (wire.Access, error) {
	ctx, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	resp, err := c.send(ctx, http.MethodGet, "/v1/version", nil)
	if err != nil {
		return wire.AccessNone, err
	}
	defer func() { _ = resp.Body.Close() }() // only read from
	if resp.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(io.LimitReader(resp.Body, answerMax)) // If the body cannot be read, the error has only the status.
		return wire.AccessNone, faultFromResponse(c.name, resp.StatusCode, body)
	}
	if role := resp.Header.Get(headerRole); role != "" {
		return wire.ReadAccess(role), nil
	}
	return wire.AccessNone, nil
}
