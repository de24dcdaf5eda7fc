package api

import (
	"context"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// failoverRoutes are the operator's endpoints for COLO pairs, and those between primaries and the leader.
func (s *Server) failoverRoutes() {
	b := s.o.Backend
	s.leaders("POST /v1/failovers", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decode[wire.FailoverRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		c := callerFrom(r.Context())
		if req.Force {
			if err := c.needs(wire.AccessAdmin, "to force a failover"); err != nil {
				return nil, err
			}
		}
		req.By = c.by(req.By)
		is, err := b.StartFailover(r.Context(), req)
		return begun{is}, err
	})
	s.leaders("GET /v1/failovers/{pair}", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.FailoverStatus(r.Context(), r.PathValue("pair"))
	})
	s.leaders("POST /v1/protections", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decode[wire.ProtectRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		req.By = callerFrom(r.Context()).by(req.By)
		return b.Protect(r.Context(), req)
	})
	s.leaders("POST /v1/protections/all", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decode[wire.ProtectAllRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		return b.ProtectAll(r.Context(), req)
	})
	s.handle("POST /v1/colo/may", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.LeaseRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(req.Half.Host); err != nil {
			return nil, err
		}
		return b.MayServe(r.Context(), req.Half.Host, req)
	})
	s.handle("POST /v1/colo/halt", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.SecondaryRef](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(req.By); err != nil {
			return nil, err
		}
		return nil, b.HaltPrimary(r.Context(), req.By, req)
	})
	s.handle("POST /v1/colo/read", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.SecondaryRef](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(req.By); err != nil {
			return nil, err
		}
		return b.ReadGuest(r.Context(), req.By, req)
	})
}

// StartFailover begins a failover. FailoverStatus returns its progress.
func (c *Client) StartFailover(ctx context.Context, r wire.FailoverRequest) (v wire.FailoverView, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/failovers", r, &v)
	addReleasedRefusal(v.Record.Failover)
	return v, err
}

// FailoverStatus returns whether a COLO pair can be failed over, and the progress of a failover.
func (c *Client) FailoverStatus(ctx context.Context, pair string) (v wire.FailoverView, err error) {
	err = c.call(ctx, http.MethodGet, "/v1/failovers/"+segment(pair), nil, &v)
	addReleasedRefusal(v.Record.Failover)
	return v, err
}

// Protect makes a guest the primary of a pair; a plan then makes the secondary. A leader of the released version knows
// only COLO pairs, and refuses the keys for the kind and for the destination.
func (c *Client) Protect(ctx context.Context, r wire.ProtectRequest) (p wire.Protecting, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/protections", r, &p)
	for {
		switch key := ft.UnknownField(err); {
		case key == "to" && r.To != "":
			r.To = ""
		case key == "kind" && r.Kind == ft.MechanismCOLO:
			r.Kind = ft.MechanismReplicated
		default:
			return p, err
		}
		err = c.call(ctx, http.MethodPost, "/v1/protections", r, &p)
	}
}

// ProtectAll asks which guests can be protected, and where. Nothing is changed.
func (c *Client) ProtectAll(ctx context.Context, r wire.ProtectAllRequest) (all wire.ProtectAll, err error) {
	return all, c.call(ctx, http.MethodPost, "/v1/protections/all", r, &all)
}

// MayServe asks the leader whether a primary may serve, according to the ledger.
func (c *Client) MayServe(ctx context.Context, a wire.LeaseRequest) (v wire.LeaseAnswer, err error) {
	return v, c.call(ctx, http.MethodPost, "/v1/colo/may", a, &v)
}

// HaltPrimary makes a host halt a primary for a drill. It is paused when this returns.
func (c *Client) HaltPrimary(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/halt", r, nil)
}

// ReadGuest asks a host what a guest's definition means for COLO.
func (c *Client) ReadGuest(ctx context.Context, r wire.SecondaryRef) (g ft.GuestSpec, err error) {
	return g, c.call(ctx, http.MethodPost, "/v1/colo/read", r, &g)
}
