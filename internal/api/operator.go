package api

import (
	"iter"
	"net/http"
	"slices"
	"strconv"

	"ftagent/internal/ft"
	"ftagent/internal/ledger"
	"ftagent/internal/wire"
)

// operatorRoutes are the endpoints for operators: over the unix socket, or over TCP with any certificate of the
// cluster's CA. Requests that are not about the agent itself are answered by the leader.
func (s *Server) operatorRoutes() {
	b := s.o.Backend
	s.handle("GET /v1/version", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Version(r.Context()), nil
	})
	s.checkupRoutes()
	s.keyRoutes()
	s.leaders("GET /v1/status", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Status(r.Context())
	})
	s.leaders("GET /v1/snapshot", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		snap, err := b.Snapshot(r.Context())
		if err != nil {
			return nil, err
		}
		return snap.Canonical(), nil
	})
	s.leaders("POST /v1/plans", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decode[wire.PlanRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		c := callerFrom(r.Context())
		if req.Protect != nil || len(req.ProtectAll) > 0 || req.Unprotect != "" || req.Migrate != nil {
			if err := c.needs(wire.AccessAdmin, "a plan that changes which guests are protected"); err != nil {
				return nil, err
			}
		}
		req.By = c.by(req.By)
		return b.Propose(r.Context(), req)
	})
	s.leaders("POST /v1/plans/{id}/apply", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decode[wire.ApplyRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		c := callerFrom(r.Context())
		if c.role < wire.AccessAdmin {
			p, err := b.Plan(r.Context(), r.PathValue("id"))
			if err == nil && slices.ContainsFunc(p.Moves, func(m ft.Move) bool { return m.Kind == ft.KindUnprotect || m.ForProtection() }) {
				err = c.needs(wire.AccessAdmin, "a plan that changes which guests are protected")
			}
			if err != nil {
				return nil, err
			}
		}
		req.By = c.by(req.By)
		return accepted{}, b.Apply(r.Context(), r.PathValue("id"), req)
	})
	s.leaders("GET /v1/plans/{id}", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Run(r.Context(), r.PathValue("id"))
	})
	s.leaders("GET /v1/plans/{id}/proposal", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Plan(r.Context(), r.PathValue("id"))
	})
	s.leaders("POST /v1/preflight", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decode[wire.PreflightRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		return b.Preflight(r.Context(), req)
	})
	s.leaders("PUT /v1/pairs/{name}", func(w http.ResponseWriter, r *http.Request) (any, error) {
		p, err := decode[wire.PairSet](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if name := r.PathValue("name"); p.Name != name {
			return nil, inputFault("pair %q is sent to the address of %q", p.Name, name)
		}
		return nil, b.SetPair(r.Context(), p)
	})
	s.leaders("DELETE /v1/pairs/{name}", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return nil, b.UnsetPair(r.Context(), r.PathValue("name"))
	})
	s.leaders("GET /v1/plans", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Plans(r.Context())
	})
	s.leaders("POST /v1/operations", func(w http.ResponseWriter, r *http.Request) (any, error) {
		o, err := decode[wire.Operation](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		c := callerFrom(r.Context())
		if o.Do == ledger.EntryForgetHost {
			if err := c.needs(wire.AccessAdmin, "to say that a host is gone for good"); err != nil {
				return nil, err
			}
		}
		o.By = c.by(o.By)
		return b.Operate(r.Context(), o)
	})
	s.leaders("POST /v1/fences", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decode[wire.FenceRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		req.By = callerFrom(r.Context()).by(req.By)
		is, err := b.Fence(r.Context(), req)
		if req.Test || err != nil {
			return is, err
		}
		return begun{is}, nil
	})
	s.leaders("POST /v1/notify/test", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decode[wire.NotifyTest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		req.By = callerFrom(r.Context()).by(req.By)
		return b.TestNotify(r.Context(), req)
	})
	s.leaders("GET /v1/fences/{host}", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Fencing(r.Context(), ft.HostID(r.PathValue("host")))
	})
	s.leaders("GET /v1/history", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.History(r.Context())
	})
	s.leaders("GET /v1/leader", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Leader(r.Context())
	})
	s.leaders("POST /v1/leader", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decode[wire.TransferRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		req.By = callerFrom(r.Context()).by(req.By)
		return b.Transfer(r.Context(), req)
	})
	s.on("GET /v1/plans/{id}/events", func(w http.ResponseWriter, r *http.Request) {
		serveStream(s, w, r, func(r *http.Request) (iter.Seq2[wire.RunView, error], error) {
			return b.Follow(r.Context(), r.PathValue("id")), nil
		}, func(wire.RunView) string { return "" })
	})
	s.on("GET /v1/events", func(w http.ResponseWriter, r *http.Request) {
		serveStream(s, w, r, func(r *http.Request) (iter.Seq2[ft.Event, error], error) {
			f, err := filterOf(r)
			return b.Events(r.Context(), f), err
		}, func(e ft.Event) string { return strconv.FormatUint(e.Seq, 10) })
	})
}
