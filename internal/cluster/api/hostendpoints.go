package api

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// HostEndpoint is one row of the table of requests between hosts. The request's body is the argument of a method of Backend, and
// names its sender, which the server verifies against the caller's certificate. The route and the methods of Client and Peers are all
// derived from the row.
type HostEndpoint struct {
	// Path is the path to which the request is posted.
	Path string
	// Method is the name of the method of Backend that answers the request.
	Method string
	// ClientMethod is the name of the generated methods. It is empty if hosts_client.go has the method of Client.
	ClientMethod string
	// Sender is the Go expression for the client that sends the request, in terms of the Client c.
	Sender string

	action func(Backend) action
}

// asked returns the endpoint for a method with a result. from extracts the sending host from the body.
func asked[Q, A any](path string, method func(Backend, context.Context, ft.HostID, Q) (A, error), from func(Q) ft.HostID) HostEndpoint {
	e := HostEndpoint{Path: path, Method: methodName(method), ClientMethod: methodName(method), Sender: "c"}
	e.action = func(b Backend) action {
		return sentBy(func(ctx context.Context, peer ft.HostID, q Q) (A, error) { return method(b, ctx, peer, q) }, from)
	}
	return e
}

// told is like asked, for a method that returns only an error. Its response is empty.
func told[Q any](path string, method func(Backend, context.Context, ft.HostID, Q) error, from func(Q) ft.HostID) HostEndpoint {
	e := asked(path, func(b Backend, ctx context.Context, peer ft.HostID, q Q) (any, error) {
		return nil, method(b, ctx, peer, q)
	}, from)
	e.Method = methodName(method)
	return e.sentWith(e.Method)
}

// sentWith returns the endpoint with another name for its generated methods.
func (e HostEndpoint) sentWith(clientMethod string) HostEndpoint {
	e.ClientMethod = clientMethod
	return e
}

// withOwnClient returns the endpoint without generated methods.
func (e HostEndpoint) withOwnClient() HostEndpoint { return e.sentWith("") }

// withDeadlineOfCaller returns the endpoint for a slow request. See Client.withDeadlineOf.
func (e HostEndpoint) withDeadlineOfCaller() HostEndpoint {
	e.Sender += ".withDeadlineOf(ctx)"
	return e
}

// withExpectContinue returns the endpoint for a request that must not arrive unless its response can return. See
// Client.withExpectContinue.
func (e HostEndpoint) withExpectContinue() HostEndpoint {
	e.Sender += ".withExpectContinue()"
	return e
}

// LeaderEndpoints returns the table of the requests that the leader sends to a host. Run go generate after a change.
func LeaderEndpoints() []HostEndpoint {
	leader := func(q ft.Order) ft.HostID { return q.Leader }
	power := func(q wire.PowerOrder) ft.HostID { return q.By }
	return []HostEndpoint{
		asked("/v1/orders", Backend.TakeOrder, leader).sentWith("Order"),
		asked("/v1/checks/order", Backend.CheckOrder, leader),
		asked("/v1/seat", Backend.SetVoter, func(q wire.VoterOrder) ft.HostID { return q.Leader }),
		asked("/v1/fences/run", Backend.RunFence, func(q wire.FenceOrder) ft.HostID { return q.By }),
		asked("/v1/colo/read", Backend.ReadGuest, senderOfRef),
		told("/v1/colo/halt", Backend.PausePrimary, senderOfRef),
		told("/v1/colo/promote", Backend.PromoteSecondary, senderOfRef),
		told("/v1/replicas/withdraw", Backend.WithdrawSecondary, senderOfRef),
		told("/v1/switchovers/cancel", Backend.CancelSwitchover, senderOfRef),
		told("/v1/replicas/power", Backend.PowerGuest, power),
		told("/v1/replicas/reboot", Backend.PowerGuest, power).sentWith("RebootGuest"), // for the action wire.PowerReboot
		told("/v1/colo/suspend", Backend.SuspendGuest, func(q wire.SuspendReplication) ft.HostID { return q.By }),
		asked("/v1/disks/grow", Backend.GrowDisk, func(q wire.GrowDisk) ft.HostID { return q.By }),
		asked("/v1/replicas/verify", Backend.VerifyGuest, func(q wire.VerifyOrder) ft.HostID { return q.By }),
		asked("/v1/replicas/testboot", Backend.BootReplica, func(q wire.TestBootOrder) ft.HostID { return q.By }),
		asked("/v1/notify/deliver", Backend.Deliver, func(q wire.Delivery) ft.HostID { return q.By }).withDeadlineOfCaller(),
		told("/v1/restores/order", Backend.RestoreGuest, func(q wire.RestoreOrder) ft.HostID { return q.Leader }),
	}
}

// PeerEndpoints returns the table of the requests that any host may send. They also have a method of Peers. Run go generate after a
// change.
func PeerEndpoints() []HostEndpoint {
	source := func(q wire.ReservationRequest) ft.HostID { return q.Source }
	switchover := func(q wire.SwitchoverRequest) ft.HostID { return q.By }
	return []HostEndpoint{
		asked(reportsPath, Backend.TakeReport, func(q ft.Report) ft.HostID { return q.Availability.Host }).sentWith("Report"),
		asked(leasePath, Backend.MayServe, func(q wire.LeaseRequest) ft.HostID { return q.Instance.Host }).withOwnClient(),
		asked("/v1/leases/pass-on", Backend.PassOnLease, func(q wire.PassedLease) ft.HostID { return q.By }).withExpectContinue(),
		asked("/v1/checks/arrival", Backend.CheckArrival, source).withDeadlineOfCaller(),
		asked("/v1/reservations", Backend.Reserve, source).withDeadlineOfCaller(),

		asked("/v1/colo/build", Backend.BuildSecondary, func(q wire.CreateSecondary) ft.HostID { return q.Order.ExecutingHost() }),
		told("/v1/colo/drop", Backend.DropSecondary, senderOfRef),
		told("/v1/colo/fence", Backend.OutdateSecondary, senderOfRef).withExpectContinue(),
		told("/v1/replicas/beat", Backend.Heartbeat, senderOfRef),
		asked("/v1/replicas/promise", Backend.Promise, func(q wire.PromiseRequest) ft.HostID { return q.By }),
		told("/v1/replicas/reopen", Backend.ReopenReplica, func(q wire.ReopenRequest) ft.HostID { return q.By }),
		asked("/v1/replicas/grow", Backend.GrowReplica, func(q wire.GrowReplica) ft.HostID { return q.By }),
		asked("/v1/replicas/recent", Backend.RotateRecent, func(q wire.RecentRequest) ft.HostID { return q.By }),
		asked("/v1/replicas/word", Backend.LogAttestation, func(q wire.AttestationRequest) ft.HostID { return q.By }),
		told("/v1/replicas/compared", Backend.MarkCompared, senderOfRef),
		told("/v1/replicas/release", Backend.DropReplica, senderOfRef),
		asked(receivePath, Backend.ReceiveGuest, switchover).withOwnClient(),
		asked(receiveAttachingPath, Backend.ReceiveGuest, switchover).withOwnClient(),
		told("/v1/colo/tpm", Backend.StoreTPM, func(q wire.TPMState) ft.HostID { return q.By }),
		asked("/v1/colo/medium", Backend.Medium, func(q wire.MediumRequest) ft.HostID { return q.By }),
		asked("/v1/replicas/sums", Backend.ReplicaSums, func(q wire.SumsRequest) ft.HostID { return q.By }),
		asked("/v1/replicas/map", Backend.ReplicaMap, func(q wire.MapRequest) ft.HostID { return q.By }),
		asked("/v1/replicas/share", Backend.BudgetShare, func(q wire.ShareRequest) ft.HostID { return q.By }),
		told(freezePath, Backend.FreezeGuest, func(q wire.FreezeRequest) ft.HostID { return q.By }).withOwnClient(),
		asked("/v1/replicas/capture", Backend.AssistCapture, func(q wire.CaptureRequest) ft.HostID { return q.By }),
		asked("/v1/replicas/pending", Backend.PendingChange, func(q wire.PendingChangeRequest) ft.HostID { return q.By }),

		asked("/v1/visits", Backend.TakeProbe, func(q wire.ProbeRequest) ft.HostID { return q.From }).sentWith("Probe"),
		asked("/v1/notify/leaderless", Backend.ReportsLeaderless, func(q wire.LeaderlessQuery) ft.HostID { return q.By }),
	}
}

func senderOfRef(q wire.SecondaryRef) ft.HostID { return q.By }
