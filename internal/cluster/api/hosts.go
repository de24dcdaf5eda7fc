package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file has the routes that only hosts may call. Each route maps a path to a Backend method, and says where the request
// names its sender: in the body (sentBy) or in a header (hostOnly). The server verifies that name against the caller's
// certificate. The paths under /v1/colo also serve mirrored guests.
const (
	reportsPath = "/v1/reports"
	leasePath   = "/v1/colo/may"
	freezePath  = "/v1/replicas/freeze"
	receivePath = "/v1/colo/receive"
	// receiveAttachingPath is used for a switchover that has disks to attach.
	receiveAttachingPath = "/v1/colo/receive-attaching"
)

// hostRoutes returns the actions of all requests between hosts, by pattern.
func hostRoutes(b Backend) map[string]action {
	all := irregularHostRoutes(b)
	for _, e := range slices.Concat(LeaderEndpoints(), PeerEndpoints()) {
		all["POST "+e.Path] = e.action(b)
	}
	return all
}

// irregularHostRoutes returns the requests that do not fit into the table in hostendpoints.go, such as those with an argument in
// their path.
func irregularHostRoutes(b Backend) map[string]action {
	digests := func(ctx context.Context, peer ft.HostID, q wire.DigestRequest) (wire.Digests, error) {
		sums, err := b.ImageSums(ctx, peer, q)
		return wire.Digests{Sums: sums}, err
	}
	return map[string]action{
		"POST /v1/colo/sums": sentBy(digests, func(q wire.DigestRequest) ft.HostID { return q.By }),
		"POST /v1/orders/{id}/abort": withBody(decodeLenient, func(r *http.Request, q wire.OrderAbort) (any, error) {
			if err := cmp.Or(checkSameName("the abort of order", q.ID, r.PathValue("id")), callerFrom(r.Context()).verifyHost(q.Leader)); err != nil {
				return nil, err
			}
			return b.AbortOrder(r.Context(), q.Leader, q)
		}),
		"PUT /v1/guests/{domain}/pair": hostOnly(withBody(decodeLenient, func(r *http.Request, q *ft.PairMetadata) (any, error) {
			if q != nil && (q.Name == "" || q.Role == ft.RoleUnset) {
				return nil, inputFault("pair metadata of %s: name and role are required; null removes the metadata", r.PathValue("domain"))
			}
			return nil, b.SetGuestPair(r.Context(), sender(r), r.PathValue("domain"), q)
		})),
		"PUT /v1/guests/{uuid}/settings": hostOnly(withBody(decodeLenient, func(r *http.Request, q ft.PairSettings) (any, error) {
			return nil, b.SetGuestSettings(r.Context(), sender(r), r.PathValue("uuid"), q)
		})),
		"PUT /v1/guests/{uuid}/group": hostOnly(withBody(decodeLenient, func(r *http.Request, q *ft.GroupMetadata) (any, error) {
			return nil, b.SetGuestGroup(r.Context(), sender(r), r.PathValue("uuid"), q)
		})),
		"DELETE /v1/reservations/{id...}": hostOnly(func(r *http.Request) (any, error) {
			return nil, b.Release(r.Context(), sender(r), r.PathValue("id"))
		}),
		"PUT /v1/guests/{uuid}/autostart": hostOnly(func(r *http.Request) (any, error) {
			return nil, b.Autostart(r.Context(), sender(r), r.PathValue("uuid"))
		}),
		"POST /v1/keys/shared": hostOnly(withBody(decodeLenient, func(r *http.Request, q wire.SharedKeys) (any, error) {
			return b.ShareKeys(r.Context(), sender(r), q)
		})),
	}
}

// sentBy returns the action for a request whose body names the sending host, which from extracts. The action refuses the
// request unless the caller is authenticated as that host.
func sentBy[Q, A any](do func(context.Context, ft.HostID, Q) (A, error), from func(Q) ft.HostID) action {
	return withBody(decodeLenient, func(r *http.Request, q Q) (any, error) {
		if err := callerFrom(r.Context()).verifyHost(from(q)); err != nil {
			return nil, err
		}
		return do(r.Context(), from(q), q)
	})
}

// hostOnly wraps the action for a request that names its sender only in headerHost. It refuses the request unless the caller is
// authenticated as that host.
func hostOnly(do action) action {
	return func(r *http.Request) (any, error) {
		if _, err := callerFrom(r.Context()).verifiedHost(); err != nil {
			return nil, err
		}
		return do(r)
	}
}

// sender returns the host that sent a request. It may be used only inside hostOnly, which authenticates the name.
func sender(r *http.Request) ft.HostID { return callerFrom(r.Context()).claimedHost }
