package api

import (
	"cmp"
	"context"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// This file has the routes that only hosts may call. Each route maps a path to a Backend method, and says where the request
// names its sender: in the body (sentBy) or in a header (hostOnly). The server verifies that name against the caller's
// certificate. The paths under /v1/colo also serve mirrored guests.
const (
	reportsPath = "/v1/reports"
	receivePath = "/v1/colo/receive"
	// receiveAttachingPath is used for a switchover that has disks to attach.
	receiveAttachingPath = "/v1/colo/receive-attaching"
)

// leaderRoutes returns the endpoints for the methods of FromLeader.
func leaderRoutes(b FromLeader) map[string]action {
	leader := func(q ft.Order) ft.HostID { return q.Leader }
	return map[string]action{
		"POST /v1/orders":         sentBy(b.TakeOrder, leader),
		"POST /v1/checks/order":   sentBy(b.CheckOrder, leader),
		"POST /v1/seat":           sentBy(b.SetVoter, func(q wire.VoterOrder) ft.HostID { return q.Leader }),
		"POST /v1/fences/run":     sentBy(b.RunFence, func(q wire.FenceOrder) ft.HostID { return q.By }),
		"POST /v1/colo/read":      sentBy(b.ReadGuest, senderOfRef),
		"POST /v1/colo/halt":      sentBy(noAnswer(b.PausePrimary), senderOfRef),
		"POST /v1/colo/promote":   sentBy(noAnswer(b.PromoteSecondary), senderOfRef),
		"POST /v1/replicas/power": sentBy(noAnswer(b.PowerGuest), func(q wire.PowerOrder) ft.HostID { return q.By }),
		"POST /v1/colo/suspend":   sentBy(noAnswer(b.SuspendGuest), func(q wire.SuspendReplication) ft.HostID { return q.By }),
		"POST /v1/disks/grow":     sentBy(b.GrowDisk, func(q wire.GrowDisk) ft.HostID { return q.By }),

		"POST /v1/replicas/withdraw": sentBy(noAnswer(b.WithdrawSecondary), senderOfRef),
		"POST /v1/replicas/verify":   sentBy(b.VerifyGuest, func(q wire.VerifyOrder) ft.HostID { return q.By }),
		"POST /v1/replicas/testboot": sentBy(b.BootReplica, func(q wire.TestBootOrder) ft.HostID { return q.By }),
		"POST /v1/replicas/reboot":   sentBy(noAnswer(b.PowerGuest), func(q wire.PowerOrder) ft.HostID { return q.By }),
		"POST /v1/notify/deliver":    sentBy(b.Deliver, func(q wire.Delivery) ft.HostID { return q.By }),

		"POST /v1/switchovers/cancel": sentBy(noAnswer(b.CancelSwitchover), senderOfRef),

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
	}
}

// hostRoutes returns the endpoints for the methods of FromHost.
func hostRoutes(b FromHost) map[string]action {
	source := func(q wire.ReservationRequest) ft.HostID { return q.Source }
	receive := sentBy(b.ReceiveGuest, func(q wire.SwitchoverRequest) ft.HostID { return q.By })
	digests := func(ctx context.Context, peer ft.HostID, q wire.DigestRequest) (wire.Digests, error) {
		sums, err := b.ImageSums(ctx, peer, q)
		return wire.Digests{Sums: sums}, err
	}
	return map[string]action{
		"POST " + reportsPath:          sentBy(b.TakeReport, func(q ft.Report) ft.HostID { return q.Availability.Host }),
		"POST /v1/colo/may":            sentBy(b.MayServe, func(q wire.LeaseRequest) ft.HostID { return q.Instance.Host }),
		"POST /v1/leases/pass-on":      sentBy(b.PassOnLease, func(q wire.PassedLease) ft.HostID { return q.By }),
		"POST /v1/checks/arrival":      sentBy(b.CheckArrival, source),
		"POST /v1/reservations":        sentBy(b.Reserve, source),
		"POST /v1/colo/build":          sentBy(b.BuildSecondary, func(q wire.CreateSecondary) ft.HostID { return q.Order.ExecutingHost() }),
		"POST /v1/colo/drop":           sentBy(noAnswer(b.DropSecondary), senderOfRef),
		"POST /v1/colo/fence":          sentBy(noAnswer(b.OutdateSecondary), senderOfRef),
		"POST /v1/replicas/beat":       sentBy(noAnswer(b.Heartbeat), senderOfRef),
		"POST /v1/replicas/promise":    sentBy(b.Promise, func(q wire.PromiseRequest) ft.HostID { return q.By }),
		"POST /v1/replicas/reopen":     sentBy(noAnswer(b.ReopenReplica), func(q wire.ReopenRequest) ft.HostID { return q.By }),
		"POST /v1/replicas/grow":       sentBy(b.GrowReplica, func(q wire.GrowReplica) ft.HostID { return q.By }),
		"POST /v1/replicas/recent":     sentBy(b.RotateRecent, func(q wire.RecentRequest) ft.HostID { return q.By }),
		"POST /v1/replicas/word":       sentBy(b.LogAttestation, func(q wire.AttestationRequest) ft.HostID { return q.By }),
		"POST /v1/replicas/compared":   sentBy(noAnswer(b.MarkCompared), senderOfRef),
		"POST " + receivePath:          receive,
		"POST " + receiveAttachingPath: receive,
		"POST /v1/colo/tpm":            sentBy(noAnswer(b.StoreTPM), func(q wire.TPMState) ft.HostID { return q.By }),
		"POST /v1/colo/medium":         sentBy(b.Medium, func(q wire.MediumRequest) ft.HostID { return q.By }),
		"POST /v1/colo/sums":           sentBy(digests, func(q wire.DigestRequest) ft.HostID { return q.By }),
		"POST /v1/replicas/release":    sentBy(noAnswer(b.DropReplica), senderOfRef),
		"POST /v1/replicas/sums":       sentBy(b.ReplicaSums, func(q wire.SumsRequest) ft.HostID { return q.By }),
		"POST /v1/replicas/map":        sentBy(b.ReplicaMap, func(q wire.MapRequest) ft.HostID { return q.By }),
		"POST /v1/replicas/share":      sentBy(b.BudgetShare, func(q wire.ShareRequest) ft.HostID { return q.By }),
		"POST /v1/visits":              sentBy(b.TakeProbe, func(q wire.ProbeRequest) ft.HostID { return q.From }),
		"POST /v1/notify/leaderless":   sentBy(b.ReportsLeaderless, func(q wire.LeaderlessQuery) ft.HostID { return q.By }),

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

func senderOfRef(q wire.SecondaryRef) ft.HostID { return q.By }

// noAnswer adapts a method for hosts that returns only an error, so that its response is empty.
func noAnswer[Q any](do func(context.Context, ft.HostID, Q) error) func(context.Context, ft.HostID, Q) (any, error) {
	return func(ctx context.Context, peer ft.HostID, q Q) (any, error) { return nil, do(ctx, peer, q) }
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
