package api

import (
	"context"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// suspendRoutes are the endpoints that suspend the mirroring of a guest: the operator's, and that of the guest's host.
func (s *Server) suspendRoutes() {
	b := s.o.Backend
	s.leaders("POST /v1/suspensions", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decode[wire.SuspendRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		req.By = callerFrom(r.Context()).by(req.By)
		return b.Suspend(r.Context(), req)
	})
	s.handle("POST /v1/colo/suspend", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.SuspendReplication](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(req.By); err != nil {
			return nil, err
		}
		return nil, b.SuspendGuest(r.Context(), req.By, req)
	})
}

// Suspend suspends the mirroring of a guest, extends that, or ends it. When it returns, libvirt can work on the guest's
// disks.
func (c *Client) Suspend(ctx context.Context, r wire.SuspendRequest) (s ft.Suspension, err error) {
	return s, c.call(ctx, http.MethodPost, "/v1/suspensions", r, &s)
}

// SuspendGuest asks the guest's host to do that.
func (c *Client) SuspendGuest(ctx context.Context, r wire.SuspendReplication) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/suspend", r, nil)
}
