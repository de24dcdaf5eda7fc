package api

import (
	"context"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Backend implements the API of an agent. Its methods are grouped by who calls them. The server only checks that arguments are
// well-formed JSON, so the backend must validate them. Each request type in package wire explains its request in detail.
//
// The server converts errors to faults. A *ft.Fault is sent unchanged, a *ft.Refusal gets the code ft.FaultRefused, and most
// other errors get ft.FaultFailed.
type Backend interface {
	Local
	Operator
	FromLeader
	FromHost
	Selftest
	Restores
	RestoringHost
}

// Local has the requests that each agent handles itself, without a leader. They come from operators, or from agents that act
// for an operator.
type Local interface {
	Version(ctx context.Context) wire.VersionInfo
	// LastStatus returns what this agent remembers of the cluster's guests.
	LastStatus(ctx context.Context) (wire.LastStatus, error)
	// Checkup checks this agent's host, and its connections to the given hosts. Checkups collects the checkups of all hosts.
	Checkup(ctx context.Context, to []ft.HostID) (wire.Checkup, error)
	Checkups(ctx context.Context) (wire.Round, error)
	// Audit returns this agent's audit records from the given period before now, or all stored records if since is 0.
	// AuditRound collects the records of all hosts.
	Audit(ctx context.Context, since time.Duration) (wire.Audit, error)
	AuditRound(ctx context.Context, since time.Duration) (wire.Audit, error)
	// Keys returns this host's certificate data. KeyRound collects the data of all hosts.
	Keys(ctx context.Context) (wire.HostKeys, error)
	KeyRound(ctx context.Context) (wire.KeyRound, error)
	// TakeCertificate installs a certificate for this host, or forwards one for another host.
	TakeCertificate(ctx context.Context, c wire.HostCertificate) error
	// TakeTrust installs a signed trust list on this host and all others, and returns the hosts that do not have it yet.
	TakeTrust(ctx context.Context, t wire.SignedTrust) (wire.KeyRound, error)
	// Recovery describes what Recover would do. Recover makes this host the only voter.
	Recovery(ctx context.Context) (wire.Recovery, error)
	Recover(ctx context.Context) error
	// StandaloneView describes the replica for which a mirrored guest on this host is waiting. Standalone lets the guest
	// continue without that replica.
	StandaloneView(ctx context.Context, guest string) (wire.StandaloneView, error)
	Standalone(ctx context.Context, r wire.StandaloneRequest) (wire.StandaloneView, error)
	// RetiredCopy describes the copy of a guest that a failover has left on this host. FreeCopy turns that copy into an
	// ordinary guest.
	RetiredCopy(ctx context.Context, guest string) (wire.RetiredCopy, error)
	FreeCopy(ctx context.Context, r wire.FreeRequest) (wire.RetiredCopy, error)
	// PrepareShutdown makes sure that the other hosts can continue without this one.
	PrepareShutdown(ctx context.Context) error
	Guest(ctx context.Context, uuid string) (ft.Guest, error)
	// GuestHardware returns the hardware of a guest on any host. The agent queries that host.
	GuestHardware(ctx context.Context, at ft.HostID, uuid string) (wire.GuestHardware, error)
}

// FromLeader has the requests that the leader sends to a host. The server has authenticated peer and has checked that it is the
// sender named in the request. The backend must check that peer is the leader.
type FromLeader interface {
	// TakeOrder accepts an order to execute one move of a plan, such as creating a replica. After any error other than a
	// refusal, the caller does not know whether the host has accepted the order.
	TakeOrder(ctx context.Context, peer ft.HostID, o ft.Order) (ft.OrderStatus, error)
	AbortOrder(ctx context.Context, peer ft.HostID, a wire.OrderAbort) (ft.OrderStatus, error)
	// CheckOrder runs the checks for an order and returns all results, without changing anything.
	CheckOrder(ctx context.Context, peer ft.HostID, o ft.Order) ([]ft.Check, error)
	// SetVoter starts or stops this host's Raft server.
	SetVoter(ctx context.Context, peer ft.HostID, o wire.VoterOrder) (wire.VoterAnswer, error)
	// RunFence starts to fence (power off) a host, or reports the progress. It returns without waiting for the fence.
	RunFence(ctx context.Context, peer ft.HostID, o wire.FenceOrder) (wire.FenceOutcome, error)
	// ReadGuest returns the properties of a guest's definition that matter for its protection.
	ReadGuest(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) (ft.GuestSpec, error)
	// PausePrimary pauses a primary for a drill, or switches it over.
	PausePrimary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error
	CancelSwitchover(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error
	// PromoteSecondary promotes a secondary to primary. When it returns nil, the secondary is serving.
	PromoteSecondary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error
	// WithdrawSecondary permanently refuses to promote a secondary, unless this host may already have started the guest.
	WithdrawSecondary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error
	// SuspendGuest suspends a guest's mirroring, or extends or ends a suspension.
	SuspendGuest(ctx context.Context, peer ft.HostID, r wire.SuspendReplication) error
	GrowDisk(ctx context.Context, peer ft.HostID, r wire.GrowDisk) (wire.Resized, error)
	VerifyGuest(ctx context.Context, peer ft.HostID, o wire.VerifyOrder) (ft.Verification, error)
	PowerGuest(ctx context.Context, peer ft.HostID, o wire.PowerOrder) error
	BootReplica(ctx context.Context, peer ft.HostID, o wire.TestBootOrder) (wire.TestBoot, error)
	// Deliver sends a notification to a receiver that is configured on this host. A failed delivery is reported in the result,
	// not as an error.
	Deliver(ctx context.Context, peer ft.HostID, d wire.Delivery) (wire.NotifyResult, error)
	// SetGuestPair and SetGuestGroup write the live and the persistent metadata of a guest on this host. If metadata is nil,
	// they remove it.
	SetGuestPair(ctx context.Context, peer ft.HostID, domain string, metadata *ft.PairMetadata) error
	SetGuestGroup(ctx context.Context, peer ft.HostID, uuid string, metadata *ft.GroupMetadata) error
	SetGuestSettings(ctx context.Context, peer ft.HostID, uuid string, s ft.PairSettings) error
}

// FromHost has the requests that any host may send to the leader or to another host. The server has authenticated peer and has
// checked that it is the sender named in the request. The backend must check that peer is a member of the cluster.
type FromHost interface {
	// TakeReport and MayServe are sent to the leader. TakeReport accepts a host's report of its guests. MayServe asks for a
	// lease, which is the permission to run a guest.
	TakeReport(ctx context.Context, peer ft.HostID, r ft.Report) (wire.ReportAnswer, error)
	MayServe(ctx context.Context, peer ft.HostID, a wire.LeaseRequest) (wire.LeaseAnswer, error)
	// PassOnLease is a lease request about a lost replica. It is sent to the leader, or to any other host, which forwards it to the leader.
	PassOnLease(ctx context.Context, peer ft.HostID, r wire.PassedLease) (wire.LeaseAnswer, error)

	// CheckArrival, Reserve, Release and Autostart are sent to the destination of a move. CheckArrival runs the checks of
	// Reserve and returns all results, without changing anything.
	CheckArrival(ctx context.Context, peer ft.HostID, r wire.ReservationRequest) ([]ft.Check, error)
	Reserve(ctx context.Context, peer ft.HostID, r wire.ReservationRequest) (wire.Reservation, error)
	Release(ctx context.Context, peer ft.HostID, orderID string) error
	// Autostart enables autostart for a guest that has moved to this host.
	Autostart(ctx context.Context, peer ft.HostID, uuid string) error

	// The requests from BuildSecondary to ReplicaSums are exchanged between the host of a protected guest (the primary) and the
	// hosts of its replicas (the secondaries).
	//
	// BuildSecondary creates a secondary that waits for its primary to connect. This takes seconds. If the call times out,
	// repeating it returns the secondary that was created.
	BuildSecondary(ctx context.Context, peer ft.HostID, b wire.CreateSecondary) (wire.Endpoint, error)
	DropSecondary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error
	// OutdateSecondary marks a secondary as outdated, so that its host never promotes it.
	OutdateSecondary(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error
	// Heartbeat grants the same lease as a heartbeat through the relay. ft.RefusedOutdated means that the replica has declared
	// itself outdated.
	Heartbeat(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error
	// Promise returns how long this host waits without heartbeats before it starts the guest from its replica.
	Promise(ctx context.Context, peer ft.HostID, r wire.PromiseRequest) (wire.Promise, error)
	// ReopenReplica prepares a replica for a new connection from the relay. ft.RefusedOutdated means the same as for Heartbeat.
	ReopenReplica(ctx context.Context, peer ft.HostID, r wire.ReopenRequest) error
	GrowReplica(ctx context.Context, peer ft.HostID, r wire.GrowReplica) (wire.Grown, error)
	// RotateRecent starts or ends the periods in which a replica tracks its recent writes. MarkCompared records that a replica
	// that has caught up is identical to the guest's disks.
	RotateRecent(ctx context.Context, peer ft.HostID, r wire.RecentRequest) (wire.RecentAnswer, error)
	MarkCompared(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error
	// LogAttestation sets, withdraws or returns the attestation with which a replica's host confirms that an activity log is
	// valid.
	LogAttestation(ctx context.Context, peer ft.HostID, r wire.AttestationRequest) (wire.LogAttestation, error)
	// DropReplica makes a mirrored guest stop using the replica on peer. It returns when the guest continues without that replica.
	DropReplica(ctx context.Context, peer ft.HostID, r wire.SecondaryRef) error
	// ReceiveGuest prepares the replica's host to take over the running guest in a switchover.
	ReceiveGuest(ctx context.Context, peer ft.HostID, r wire.SwitchoverRequest) (wire.SwitchoverTarget, error)
	StoreTPM(ctx context.Context, peer ft.HostID, s wire.TPMState) error
	// Medium returns information about one of the guest's read-only images.
	Medium(ctx context.Context, peer ft.HostID, r wire.MediumRequest) (wire.MediumPart, error)
	ImageSums(ctx context.Context, peer ft.HostID, r wire.DigestRequest) ([]byte, error)
	// ReplicaMap returns the ranges of a replica's image that contain data.
	ReplicaMap(ctx context.Context, peer ft.HostID, r wire.MapRequest) (wire.DataMap, error)
	// BudgetShare returns the bandwidth that this host allows for a resync or verification of the replica.
	BudgetShare(ctx context.Context, peer ft.HostID, r wire.ShareRequest) (wire.Share, error)
	// ReplicaSums returns a digest of each block in a part of a replica that is in sync.
	ReplicaSums(ctx context.Context, peer ft.HostID, r wire.SumsRequest) (wire.Digests, error)

	// TakeProbe briefly opens a port, so that peer can test whether a migration could reach this host.
	TakeProbe(ctx context.Context, peer ft.HostID, r wire.ProbeRequest) (wire.ProbeAnswer, error)
	// ReportsLeaderless returns whether this host notifies a given receiver when the cluster has no leader.
	ReportsLeaderless(ctx context.Context, peer ft.HostID, q wire.LeaderlessQuery) (wire.LeaderlessAnswer, error)
	// ShareKeys merges the key and trust settings from peer into this host's, keeping whichever is newer, and returns the
	// result.
	ShareKeys(ctx context.Context, peer ft.HostID, k wire.SharedKeys) (wire.SharedKeys, error)
}
