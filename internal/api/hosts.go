package api

import (
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// hostRoutes are the endpoints between agents. A body claims to come from a host, and the connection must prove it
// before the backend gets the request.
func (s *Server) hostRoutes() {
	b := s.o.Backend
	s.handle("POST /v1/reports", func(w http.ResponseWriter, r *http.Request) (any, error) {
		rep, err := decodeKnown[ft.Report](w, r, reportMax)
		if err != nil {
			return nil, err
		}
		peer := rep.Availability.Host
		if err := callerFrom(r.Context()).prove(peer); err != nil {
			return nil, err
		}
		return nil, b.TakeReport(r.Context(), peer, rep)
	})
	s.handle("POST /v1/orders", func(w http.ResponseWriter, r *http.Request) (any, error) {
		o, err := decodeKnown[ft.Order](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(o.Leader); err != nil {
			return nil, err
		}
		return b.TakeOrder(r.Context(), o.Leader, o)
	})
	s.handle("POST /v1/orders/{id}/abort", func(w http.ResponseWriter, r *http.Request) (any, error) {
		a, err := decodeKnown[wire.OrderAbort](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if id := r.PathValue("id"); a.ID != id {
			return nil, inputFault("the abort of order %q is sent to the address of %q", a.ID, id)
		}
		if err := callerFrom(r.Context()).prove(a.Leader); err != nil {
			return nil, err
		}
		return b.AbortOrder(r.Context(), a.Leader, a)
	})
	s.handle("POST /v1/checks/order", func(w http.ResponseWriter, r *http.Request) (any, error) {
		o, err := decodeKnown[ft.Order](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(o.Leader); err != nil {
			return nil, err
		}
		return b.CheckOrder(r.Context(), o.Leader, o)
	})
	s.handle("POST /v1/checks/arrival", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.ReservationRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(req.Source); err != nil {
			return nil, err
		}
		return b.CheckArrival(r.Context(), req.Source, req)
	})
	s.handle("POST /v1/reservations", func(w http.ResponseWriter, r *http.Request) (any, error) {
		req, err := decodeKnown[wire.ReservationRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		if err := callerFrom(r.Context()).prove(req.Source); err != nil {
			return nil, err
		}
		return b.Reserve(r.Context(), req.Source, req)
	})
	s.handle("DELETE /v1/reservations/{id...}", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		peer, err := callerFrom(r.Context()).host()
		if err != nil {
			return nil, err
		}
		return nil, b.Release(r.Context(), peer, r.PathValue("id"))
	})
	s.coloRoutes()
	s.failoverRoutes()
	s.suspendRoutes()
	s.handle("GET /v1/guests/{uuid}", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Guest(r.Context(), r.PathValue("uuid"))
	})
	s.handle("GET /v1/colo/hung", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Hung(r.Context())
	})
	s.handle("PUT /v1/guests/{uuid}/autostart", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		peer, err := callerFrom(r.Context()).host()
		if err != nil {
			return nil, err
		}
		return nil, b.Autostart(r.Context(), peer, r.PathValue("uuid"))
	})
	s.handle("PUT /v1/guests/{domain}/pair", func(w http.ResponseWriter, r *http.Request) (any, error) {
		peer, err := callerFrom(r.Context()).host()
		if err != nil {
			return nil, err
		}
		mark, err := decodeKnown[*ft.PairMark](w, r, bodyMax) // null: no mark
		if err != nil {
			return nil, err
		}
		if mark != nil && (mark.Name == "" || mark.Role == ft.RoleUnset) {
			return nil, inputFault("pair mark of %s: name and role are needed; null removes the mark", r.PathValue("domain"))
		}
		return nil, b.SetGuestPair(r.Context(), peer, r.PathValue("domain"), mark)
	})
}
