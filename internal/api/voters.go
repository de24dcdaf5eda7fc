package api

import (
	"context"
	"net/http"

	"ftagent/internal/wire"
)

// voterRoutes are the endpoints for voters: the operator's, and the leader's requests to a host.
func (s *Server) voterRoutes() {
	b := s.o.Backend
	s.leaders("GET /v1/voters", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Voters(r.Context())
	})
	s.leaders("POST /v1/voters", func(w http.ResponseWriter, r *http.Request) (any, error) {
		c, err := decode[wire.VotersChange](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		c.By = callerFrom(r.Context()).by(c.By)
		return b.ChangeVoters(r.Context(), c)
	})
	s.handle("GET /v1/recovery", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Recovery(r.Context())
	})
	s.handle("POST /v1/recovery", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		if !callerFrom(r.Context()).local {
			return nil, forbidden("run this on the host that continues, through its own socket")
		}
		return nil, b.Recover(r.Context())
	})
	s.handle("POST /v1/seat", func(w http.ResponseWriter, r *http.Request) (any, error) {
		o, err := decodeKnown[wire.SeatOrder](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(o.Leader); err != nil {
			return nil, err
		}
		return b.TakeSeat(r.Context(), o.Leader, o)
	})
}

// Voters returns who votes, and which change is under way.
func (c *Client) Voters(ctx context.Context) (v wire.Voters, err error) {
	return v, c.call(ctx, http.MethodGet, "/v1/voters", nil, &v)
}

// ChangeVoters makes the leader change who votes. It returns when the change is in the ledger; the leader then carries
// it out.
func (c *Client) ChangeVoters(ctx context.Context, r wire.VotersChange) (v wire.Voters, err error) {
	return v, c.call(ctx, http.MethodPost, "/v1/voters", r, &v)
}

// Recovery says what Recover would do.
func (c *Client) Recovery(ctx context.Context) (r wire.Recovery, err error) {
	return r, c.call(ctx, http.MethodGet, "/v1/recovery", nil, &r)
}

// Recover makes the agent's host the only voter, after the majority was lost for good.
func (c *Client) Recover(ctx context.Context) error {
	return c.call(ctx, http.MethodPost, "/v1/recovery", nil, nil)
}

// TakeSeat gives a host a vote, or takes it away, for the leader.
func (c *Client) TakeSeat(ctx context.Context, o wire.SeatOrder) (a wire.SeatAnswer, err error) {
	return a, c.call(ctx, http.MethodPost, "/v1/seat", o, &a)
}
