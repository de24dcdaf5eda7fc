package protecttest

import (
	"cmp"
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host"
	"ftagent/internal/host/lease"
	"ftagent/internal/host/protect"
	"ftagent/internal/host/protect/mirror"
	"ftagent/internal/machine/sockdiag"
)

// surroundings stands in for the kernel, the peers, the leader and the lease enforcer of an Agent.
type surroundings struct {
	*World
	a *Agent
	unasked
}

// unasked supplies, as nil interfaces, the methods that an Agent never calls.
type unasked struct {
	host.Peers
	host.Leader
	host.Local
}

// tap replaces the lease enforcer with the World (host.Options.Tap).
func (s surroundings) tap(v any) {
	h := s.a.on
	relayName := func() (string, error) { return "CN=agent " + string(h.Name), nil }
	switch o := v.(type) {
	case *protect.Engine:
		o.Leases = s
	case *mirror.ReplicaOptions:
		o.RelayName, o.ClaimArrival = relayName, s.Claim
		o.Wanted = func(context.Context, wire.SecondaryRef) (protect.Lease, error) { return Lease(), nil }
	case *mirror.Options:
		o.RelayName, o.Replicas = relayName, cmp.Or(h.Secondaries, o.Replicas)
	}
}

func (s surroundings) KillConnections(address string, ports ...int) error {
	return s.kill(address, ports...)
}

func (s surroundings) Unreachable(ctx context.Context, address string, port int) bool {
	return s.a.on.Unreachable(ctx, address, port)
}

func (s surroundings) CanListen(ctx context.Context, address string, port int) bool {
	return s.a.on.CanListen(ctx, address, port)
}

func (s surroundings) TrafficAt(port int) ([]sockdiag.Traffic, error) { return s.a.on.TrafficAt(port) }

func (s surroundings) TrafficOf(connection string) (sockdiag.Traffic, bool) {
	return s.a.on.TrafficOf(connection)
}

func (surroundings) ReserveCapacity(context.Context, ft.Order) error         { return nil }
func (surroundings) Lacks(context.Context, ft.Guest, string) (string, error) { return "", nil }
func (surroundings) IsOverloaded() bool                                      { return false }
func (surroundings) UnusedMemory(context.Context) (int64, bool)              { return 0, false }
func (surroundings) MayLeave(context.Context, string, ft.HostID) error       { return nil }
func (surroundings) CheckCPU(context.Context, string, ft.HostID) error       { return nil }
func (surroundings) KernelSilent(context.Context, ft.HostID) (bool, error)   { return false, errNoAnswer }
func (s surroundings) Highest() ft.Term                                      { return s.a.Term() }
func (surroundings) ReportSoon()                                             {}
func (surroundings) State(string) lease.State                                { return lease.Held }

func (surroundings) Medium(context.Context, ft.HostID, wire.MediumRequest) (wire.MediumPart, error) {
	return wire.MediumPart{}, nil
}

func (surroundings) AgentIsUp(ft.HostID) bool { return true }

func (s surroundings) RotateRecent(ctx context.Context, at ft.HostID, r wire.RecentRequest) (wire.RecentAnswer, error) {
	return s.newestOn(at).RotateRecent(ctx, r)
}

func (s surroundings) LogAttestation(ctx context.Context, at ft.HostID, r wire.AttestationRequest) (wire.LogAttestation, error) {
	return s.newestOn(at).LogAttestation(ctx, r)
}

func (s surroundings) newestOn(at ft.HostID) *Agent {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.Hosts[at].newest
}

func (s surroundings) Silent(_ context.Context, at ft.HostID) bool {
	return s.World.Silent[at] || s.a.watch.Silent != nil && s.a.watch.Silent()
}

func (s surroundings) ReceiveGuest(ctx context.Context, at ft.HostID, r wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	return s.a.Receive(ctx, at, r)
}

func (s surroundings) Guest(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error) {
	if !s.a.watch.PeerHealthy {
		return s.a.Replica(ctx, at, uuid)
	}
	g, err := s.Hosts[at].Guest(ctx, uuid)
	g.Health = &ft.ReplicationHealth{Protection: ft.ProtectionProtected}
	return g, err
}

// Ask gives the leader's answer to a guest whose own disk has failed, or that drops some of its replicas.
func (s surroundings) Ask(_ context.Context, q wire.LeaseRequest) (wire.LeaseAnswer, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.Diskless = s.Diskless || s.Freed == nil && q.Instance.Diskless && q.Instance.Generation > s.Over
	if q.Standalone && s.Freed == nil {
		s.Outdate(ft.OutdatedSet{UpTo: q.Instance.Generation, Keep: q.Instance.Keep})
	}
	return wire.LeaseAnswer{Decision: ft.LeaseGranted, Record: ft.FailoverRecord{OutdatedUpTo: s.Over, Kept: s.Kept, Diskless: s.Diskless}}, s.Freed
}

func (s surroundings) Claim(context.Context, string) (end func(resumed bool)) {
	h := s.a.on
	h.Claimed = true
	return func(resumed bool) { h.Claimed = !resumed }
}

func (s surroundings) Confirm(ctx context.Context, uuid string, m ft.PairMetadata, drop bool) error {
	if s.a.watch.Drop != nil {
		return s.a.watch.Drop(m)
	}
	return s.ConfirmForOrder(ctx, uuid, m, drop)
}

func (s surroundings) ConfirmForOrder(_ context.Context, _ string, m ft.PairMetadata, drop bool) error {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	s.Asked = append(s.Asked, "free")
	if drop {
		s.Asked[len(s.Asked)-1] = "free alone"
	}
	if drop && s.Freed == nil {
		s.Outdate(ft.OutdatedSet{UpTo: m.Replication.Generation})
	}
	return s.Freed
}
