package api

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// visitsMax limits how many hosts one checkup probes.
const visitsMax = 64

// checkupRoutes are the endpoints for ftctl doctor. Each agent answers for itself.
func (s *Server) checkupRoutes() {
	b := s.o.Backend
	s.handle("GET /v1/clock", func(http.ResponseWriter, *http.Request) (any, error) {
		return wire.Clock{Now: time.Now()}, nil
	})
	s.handle("GET /v1/checkup", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		var to []ft.HostID
		for _, h := range r.URL.Query()["to"] {
			if err := ft.CheckName(h); err != nil {
				return nil, inputFault("checkup: to: %v", err)
			}
			to = append(to, ft.HostID(h))
		}
		if len(to) > visitsMax {
			return nil, inputFault("checkup: %d hosts to visit: want at most %d", len(to), visitsMax)
		}
		return b.Checkup(r.Context(), to)
	})
	s.handle("GET /v1/checkups", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Checkups(r.Context())
	})
	s.handle("POST /v1/visits", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.ProbeRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(req.From); err != nil {
			return nil, err
		}
		return b.TakeProbe(r.Context(), req.From, req)
	})
}

// Clock returns by how much the host's clock is ahead of ours, with an error of up to within, which is half the
// round-trip time.
func (c *Client) Clock(ctx context.Context) (ahead, within time.Duration, err error) {
	var is wire.Clock
	sent := time.Now()
	if err := c.call(ctx, http.MethodGet, "/v1/clock", nil, &is); err != nil {
		return 0, 0, err
	}
	half := time.Since(sent) / 2
	return is.Now.Sub(sent.Add(half)), half, nil
}

// Checkup asks an agent to check its own host, and the connections from it to each host in to.
func (c *Client) Checkup(ctx context.Context, to []ft.HostID) (is wire.Checkup, err error) {
	q := url.Values{}
	for _, h := range to {
		q.Add("to", string(h))
	}
	path := "/v1/checkup"
	if len(q) > 0 {
		path += "?" + q.Encode()
	}
	return is, c.call(ctx, http.MethodGet, path, nil, &is)
}

// Checkups makes an agent ask all hosts that it knows.
func (c *Client) Checkups(ctx context.Context) (r wire.Round, err error) {
	return r, c.call(ctx, http.MethodGet, "/v1/checkups", nil, &r)
}

// Probe asks a host for what a migration to it would need.
func (c *Client) Probe(ctx context.Context, r wire.ProbeRequest) (is wire.ProbeAnswer, err error) {
	return is, c.call(ctx, http.MethodPost, "/v1/visits", r, &is)
}
