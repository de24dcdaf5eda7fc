package api

import (
	"context"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// These are the requests that agents send to each other. A protected guest is the primary, and each of its replicas is a
// secondary. A lease is the time-limited permission to run a primary. The relay is the process that forwards a guest's writes
// to its replicas. ARCHITECTURE.md explains how they work together.

// Report sends this host's report to the leader.
func (c *Client) Report(ctx context.Context, r ft.Report) (wire.ReportAnswer, error) {
	return post[wire.ReportAnswer](ctx, c, reportsPath, r)
}

// Order sends an order to the host that must execute it. After any error other than a refusal, it is unknown whether the host
// has accepted the order.
func (c *Client) Order(ctx context.Context, o ft.Order) (ft.OrderStatus, error) {
	return post[ft.OrderStatus](ctx, c, "/v1/orders", o)
}

// AbortOrder asks the host that executes an order to abort it, and returns when the host has accepted the request. The order's
// final outcome appears in the host's report.
func (c *Client) AbortOrder(ctx context.Context, a wire.OrderAbort) (ft.OrderStatus, error) {
	return post[ft.OrderStatus](ctx, c, "/v1/orders/"+segment(a.ID)+"/abort", a)
}

// CheckOrder asks a source host to run the checks for an order without executing it.
func (c *Client) CheckOrder(ctx context.Context, o ft.Order) ([]ft.Check, error) {
	return post[[]ft.Check](ctx, c, "/v1/checks/order", o)
}

// SetVoter tells a host on the leader's behalf to start or stop being a voter.
func (c *Client) SetVoter(ctx context.Context, o wire.VoterOrder) (wire.VoterAnswer, error) {
	return post[wire.VoterAnswer](ctx, c, "/v1/seat", o)
}

// RunFence asks a voter to power off a host, or to report the progress of doing so.
func (c *Client) RunFence(ctx context.Context, o wire.FenceOrder) (wire.FenceOutcome, error) {
	return post[wire.FenceOutcome](ctx, c, "/v1/fences/run", o)
}

// ReadGuest asks a host for the properties of a guest's definition that matter for its protection.
func (c *Client) ReadGuest(ctx context.Context, r wire.SecondaryRef) (ft.GuestSpec, error) {
	return post[ft.GuestSpec](ctx, c, "/v1/colo/read", r)
}

// PausePrimary makes a host pause a primary for a drill.
func (c *Client) PausePrimary(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/halt", r, nil)
}

// CancelSwitchover asks a guest's host to cancel a switchover.
func (c *Client) CancelSwitchover(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/switchovers/cancel", r, nil)
}

// PromoteSecondary promotes a secondary to primary. When it returns nil, the secondary is serving.
func (c *Client) PromoteSecondary(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/promote", r, nil)
}

// WithdrawSecondary makes a host permanently refuse to promote a secondary, unless the host may already have started the guest.
func (c *Client) WithdrawSecondary(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/replicas/withdraw", r, nil)
}

// PowerGuest asks a guest's host to start or stop it.
func (c *Client) PowerGuest(ctx context.Context, o wire.PowerOrder) error {
	return c.call(ctx, http.MethodPost, "/v1/replicas/power", o, nil)
}

// SuspendGuest asks a guest's host to suspend the guest's mirroring, or to extend or end a suspension.
func (c *Client) SuspendGuest(ctx context.Context, r wire.SuspendReplication) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/suspend", r, nil)
}

// GrowDisk asks a guest's host to grow one of its disks.
func (c *Client) GrowDisk(ctx context.Context, r wire.GrowDisk) (wire.Resized, error) {
	return post[wire.Resized](ctx, c, "/v1/disks/grow", r)
}

// SetGuestPair makes a host write the pair metadata of one of its guests. If metadata is nil, the host removes it.
func (c *Client) SetGuestPair(ctx context.Context, domain string, metadata *ft.PairMetadata) error {
	return c.call(ctx, http.MethodPut, "/v1/guests/"+segment(domain)+"/pair", &metadata, nil)
}

// SetGuestGroup makes a host write the group metadata of one of its guests. If metadata is nil, the host removes it.
func (c *Client) SetGuestGroup(ctx context.Context, uuid string, metadata *ft.GroupMetadata) error {
	return c.call(ctx, http.MethodPut, "/v1/guests/"+segment(uuid)+"/group", &metadata, nil)
}

// SetGuestSettings changes the separation and the watchdog in the metadata of a protected guest or its replica.
func (c *Client) SetGuestSettings(ctx context.Context, uuid string, s ft.PairSettings) error {
	return c.call(ctx, http.MethodPut, "/v1/guests/"+segment(uuid)+"/settings", s, nil)
}

// MayServe asks the leader for a primary's lease. With a.Standalone, the primary asks to continue without its replica.
func (c *Client) MayServe(ctx context.Context, a wire.LeaseRequest) (wire.LeaseAnswer, error) {
	if a.Standalone {
		c = c.withExpectContinue()
	}
	return post[wire.LeaseAnswer](ctx, c, "/v1/colo/may", a)
}

// PassOnLease sends a lease request about a lost replica indirectly. A guest's host sends it to any other host, which sends it
// on to the leader.
func (c *Client) PassOnLease(ctx context.Context, r wire.PassedLease) (wire.LeaseAnswer, error) {
	return post[wire.LeaseAnswer](ctx, c.withExpectContinue(), "/v1/leases/pass-on", r)
}

// CheckArrival asks the destination of a move to run the checks for a reservation without making it.
func (c *Client) CheckArrival(ctx context.Context, r wire.ReservationRequest) ([]ft.Check, error) {
	return post[[]ft.Check](ctx, c.withDeadlineOf(ctx), "/v1/checks/arrival", r)
}

// Reserve asks the destination of a move to reserve capacity for the guest.
func (c *Client) Reserve(ctx context.Context, r wire.ReservationRequest) (wire.Reservation, error) {
	return post[wire.Reservation](ctx, c.withDeadlineOf(ctx), "/v1/reservations", r)
}

// Release releases the reservation of an order.
func (c *Client) Release(ctx context.Context, orderID string) error {
	return c.call(ctx, http.MethodDelete, "/v1/reservations/"+segment(orderID), nil, nil)
}

// Autostart enables autostart for a guest that has moved to the host.
func (c *Client) Autostart(ctx context.Context, uuid string) error {
	return c.call(ctx, http.MethodPut, "/v1/guests/"+segment(uuid)+"/autostart", nil, nil)
}

// BuildSecondary asks a host to create a secondary that waits for its primary to connect. This takes seconds. If the call times
// out, repeating it returns the secondary that was created.
func (c *Client) BuildSecondary(ctx context.Context, b wire.CreateSecondary) (wire.Endpoint, error) {
	return post[wire.Endpoint](ctx, c, "/v1/colo/build", b)
}

// DropSecondary makes a host remove one of its secondaries.
func (c *Client) DropSecondary(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/drop", r, nil)
}

// OutdateSecondary marks a secondary as outdated, so that its host never promotes it.
func (c *Client) OutdateSecondary(ctx context.Context, r wire.SecondaryRef) error {
	return c.withExpectContinue().call(ctx, http.MethodPost, "/v1/colo/fence", r, nil)
}

// Heartbeat asks a replica's host for the same lease that a heartbeat through the relay grants. ft.RefusedOutdated means that
// the replica has declared itself outdated.
func (c *Client) Heartbeat(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/replicas/beat", r, nil)
}

// Promise asks a host how long it waits without heartbeats before it starts a guest from its replica.
func (c *Client) Promise(ctx context.Context, r wire.PromiseRequest) (p wire.Promise, err error) {
	err = c.call(ctx, http.MethodPost, "/v1/replicas/promise", r, &p)
	return p, err
}

// LogAttestation sets, withdraws or returns the attestation with which a replica's host confirms that an activity log is valid.
func (c *Client) LogAttestation(ctx context.Context, r wire.AttestationRequest) (wire.LogAttestation, error) {
	return post[wire.LogAttestation](ctx, c, "/v1/replicas/word", r)
}

// RotateRecent starts or ends the periods in which a replica tracks its recent writes.
func (c *Client) RotateRecent(ctx context.Context, r wire.RecentRequest) (wire.RecentAnswer, error) {
	return post[wire.RecentAnswer](ctx, c, "/v1/replicas/recent", r)
}

// MarkCompared records that a replica that has caught up is identical to its guest's disks.
func (c *Client) MarkCompared(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/replicas/compared", r, nil)
}

// ReopenReplica prepares a replica for a new connection from the relay. ft.RefusedOutdated means that the replica has declared
// itself outdated.
func (c *Client) ReopenReplica(ctx context.Context, r wire.ReopenRequest) error {
	return c.call(ctx, http.MethodPost, "/v1/replicas/reopen", r, nil)
}

// GrowReplica asks the host of a replica to grow one of its images.
func (c *Client) GrowReplica(ctx context.Context, r wire.GrowReplica) (wire.Grown, error) {
	return post[wire.Grown](ctx, c, "/v1/replicas/grow", r)
}

// DropReplica asks the host of a mirrored guest to stop using the replica on the calling host. It returns when the guest
// continues without that replica.
func (c *Client) DropReplica(ctx context.Context, r wire.SecondaryRef) error {
	return c.call(ctx, http.MethodPost, "/v1/replicas/release", r, nil)
}

// ReceiveGuest asks the host of a mirrored guest's replica to take over the running guest.
func (c *Client) ReceiveGuest(ctx context.Context, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	if len(a.Attach) == 0 {
		return post[wire.SwitchoverTarget](ctx, c, receivePath, a)
	}
	return post[wire.SwitchoverTarget](ctx, c, receiveAttachingPath, a)
}

// StoreTPM gives the host of a mirrored guest's replica the state of the guest's TPM.
func (c *Client) StoreTPM(ctx context.Context, s wire.TPMState) error {
	return c.call(ctx, http.MethodPost, "/v1/colo/tpm", s, nil)
}

// Medium asks the host of a mirrored guest about one of its read-only images.
func (c *Client) Medium(ctx context.Context, r wire.MediumRequest) (wire.MediumPart, error) {
	return post[wire.MediumPart](ctx, c, "/v1/colo/medium", r)
}

// ReplicaMap returns the ranges of a replica's image that contain data.
func (c *Client) ReplicaMap(ctx context.Context, r wire.MapRequest) (wire.DataMap, error) {
	return post[wire.DataMap](ctx, c, "/v1/replicas/map", r)
}

// BudgetShare returns the bandwidth that a replica's host allows for the replica's resync or verification.
func (c *Client) BudgetShare(ctx context.Context, r wire.ShareRequest) (wire.Share, error) {
	return post[wire.Share](ctx, c, "/v1/replicas/share", r)
}

// ImageSums returns a digest of each block in a part of an old image.
func (c *Client) ImageSums(ctx context.Context, r wire.DigestRequest) ([]byte, error) {
	var d wire.Digests
	err := c.call(ctx, http.MethodPost, "/v1/colo/sums", r, &d)
	return d.Sums, err
}

// Probe asks a host for what the caller needs to test whether a migration could reach that host.
func (c *Client) Probe(ctx context.Context, r wire.ProbeRequest) (wire.ProbeAnswer, error) {
	return post[wire.ProbeAnswer](ctx, c, "/v1/visits", r)
}

// ShareKeys sends this host's copy of the shared key and trust settings to another host, and returns that host's copy.
func (c *Client) ShareKeys(ctx context.Context, k wire.SharedKeys) (wire.SharedKeys, error) {
	return post[wire.SharedKeys](ctx, c, "/v1/keys/shared", k)
}

// RebootGuest sends a power order with the action wire.PowerReboot.
func (c *Client) RebootGuest(ctx context.Context, o wire.PowerOrder) error {
	return c.call(ctx, http.MethodPost, "/v1/replicas/reboot", o, nil)
}

// Deliver asks a host to send a notification to one of its receivers. It waits until the deadline of ctx.
func (c *Client) Deliver(ctx context.Context, d wire.Delivery) (wire.NotifyResult, error) {
	return post[wire.NotifyResult](ctx, c.withDeadlineOf(ctx), "/v1/notify/deliver", d)
}

// ReportsLeaderless asks a host whether it notifies a given receiver when the cluster has no leader.
func (c *Client) ReportsLeaderless(ctx context.Context, q wire.LeaderlessQuery) (wire.LeaderlessAnswer, error) {
	return post[wire.LeaderlessAnswer](ctx, c, "/v1/notify/leaderless", q)
}
