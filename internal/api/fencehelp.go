package api

import (
	"context"
	"net/http"

	"ftagent/internal/wire"
)

// fenceRoutes let the leader use other voters' fence devices.
func (s *Server) fenceRoutes() {
	s.handle("POST /v1/fences/run", func(w http.ResponseWriter, r *http.Request) (any, error) {
		o, err := decodeKnown[wire.FenceOrder](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(o.By); err != nil {
			return nil, err
		}
		return s.o.Backend.RunFence(r.Context(), o.By, o)
	})
}

// RunFence makes a voter switch a host off, or asks for the progress.
func (c *Client) RunFence(ctx context.Context, o wire.FenceOrder) (is wire.FenceOutcome, err error) {
	return is, c.call(ctx, http.MethodPost, "/v1/fences/run", o, &is)
}
