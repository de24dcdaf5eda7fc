package cluster

import (
	"context"
	"errors"
	"time"

	"ftagent/internal/base/clock"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/sim/netsim"
)

// peers sends the requests of a host over the simulated network (host.Peers).
type peers struct{ a *agent }

const (
	// callTimeout limits an ordinary request to another agent, and peerTimeout a long one (api.Client).
	callTimeout = 10 * time.Second
	peerTimeout = 3 * time.Minute
)

// errNotSimulated answers a request for what no simulated guest has.
var errNotSimulated = errors.New("simulator: guests have no media and no TPM, and their images are not compared")

// served returns a handler that runs work in a thread of the receiving agent. The work completes even if the caller has stopped
// waiting.
func served[T any](what string, work func(context.Context, *agent) (T, error)) func(*agent, func(T, error)) {
	return func(b *agent, reply func(T, error)) {
		b.run(context.Background(), what, func(ctx context.Context) { reply(work(ctx, b)) })
	}
}

// tell sends a request whose only answer is an error.
func (p peers) tell(ctx context.Context, at ft.HostID, what string, within time.Duration, work func(context.Context, *agent) error) error {
	_, err := request(ctx, p.a, at, what, within, served(what, func(ctx context.Context, b *agent) (struct{}, error) { return struct{}{}, work(ctx, b) }))
	return err
}

func (p peers) BuildSecondary(ctx context.Context, at ft.HostID, r wire.CreateSecondary) (wire.Endpoint, error) {
	var c *carried // nil: it is for no order, or for one that has ended
	if t := p.a.replacements[r.Order.GuestUUID()]; t != nil {
		c = t.c
	}
	return request(ctx, p.a, at, "build", peerTimeout, served("build", func(ctx context.Context, b *agent) (wire.Endpoint, error) {
		b.building[r.Order.GuestUUID()] = c
		place, err := b.product.BuildSecondary(ctx, p.a.name, r)
		if err == nil && r.Restarted && place.Since > 0 {
			b.s.fig.count(countNoted)
		}
		if b.s.o.Mutants.Without == SiblingRecentAreSent {
			place.Recent = nil
		}
		return place, err
	}))
}

func (p peers) DropSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.tell(ctx, at, "drop", peerTimeout, func(ctx context.Context, b *agent) error { return b.product.DropSecondary(ctx, p.a.name, r) })
}

func (p peers) OutdateSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.tell(ctx, at, "outdate", peerTimeout, func(ctx context.Context, b *agent) error { return b.product.OutdateSecondary(ctx, p.a.name, r) })
}

func (p peers) Heartbeat(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.tell(ctx, at, "beat", callTimeout, func(ctx context.Context, b *agent) error { return b.product.Heartbeat(ctx, p.a.name, r) })
}

func (p peers) ReopenReplica(ctx context.Context, at ft.HostID, r wire.ReopenRequest) error {
	return p.tell(ctx, at, "reopen", peerTimeout, func(ctx context.Context, b *agent) error {
		b.s.o.Mutants.Without.beforeReopen(ctx, b, r.UUID)
		return b.product.ReopenReplica(ctx, p.a.name, r)
	})
}

func (p peers) GrowReplica(ctx context.Context, at ft.HostID, r wire.GrowReplica) (wire.Grown, error) {
	return request(ctx, p.a, at, "grow", callTimeout, served("grow", func(ctx context.Context, b *agent) (wire.Grown, error) {
		return b.product.GrowReplica(ctx, p.a.name, r)
	}))
}

func (p peers) LogAttestation(ctx context.Context, at ft.HostID, r wire.AttestationRequest) (wire.LogAttestation, error) {
	return request(ctx, p.a, at, "word", callTimeout, served("word", func(ctx context.Context, b *agent) (wire.LogAttestation, error) {
		return b.product.LogAttestation(ctx, r.By, r)
	}))
}

func (p peers) RotateRecent(ctx context.Context, at ft.HostID, r wire.RecentRequest) (wire.RecentAnswer, error) {
	return request(ctx, p.a, at, "recent", callTimeout, served("recent", func(ctx context.Context, b *agent) (wire.RecentAnswer, error) {
		return b.rotateRecent(ctx, r)
	}))
}

func (p peers) MarkCompared(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	return p.tell(ctx, at, "compared", callTimeout, func(ctx context.Context, b *agent) error { return b.product.MarkCompared(ctx, p.a.name, r) })
}

func (p peers) ReceiveGuest(ctx context.Context, at ft.HostID, r wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	there, err := request(ctx, p.a, at, "receive", callTimeout, served("receive", func(ctx context.Context, b *agent) (wire.SwitchoverTarget, error) {
		worksOn(ctx, b.s.guest(r.UUID))
		return b.product.ReceiveGuest(ctx, p.a.name, r)
	}))
	switch {
	case errors.Is(err, netsim.ErrTimeout):
		return wire.SwitchoverTarget{}, &ft.Fault{Code: ft.FaultUnavailable, Text: err.Error()}
	case err != nil:
		return wire.SwitchoverTarget{}, err // an error carries no other data
	}
	return there, nil
}

func (p peers) Promise(ctx context.Context, at ft.HostID) (ft.Tolerance, error) {
	return request(ctx, p.a, at, "promise", callTimeout, served("promise", func(ctx context.Context, b *agent) (ft.Tolerance, error) {
		given, err := b.product.Promise(ctx, p.a.name, wire.PromiseRequest{})
		if given.Tolerance.Extra() > 0 {
			b.s.fig.count(countPromised)
		}
		return given.Tolerance, err
	}))
}

func (p peers) AgentIsUp(at ft.HostID) bool {
	m, known := p.a.Member(at)
	return known && m.State == ft.StateAlive && !m.Left
}

// ReplicaSums simulates only the round trip, because the simulated relay needs no digests.
func (p peers) ReplicaSums(ctx context.Context, at ft.HostID, _ wire.SumsRequest) ([]byte, error) {
	return nil, p.tell(ctx, at, "sums", callTimeout, func(context.Context, *agent) error { return nil })
}

func (peers) ImageSums(context.Context, ft.HostID, wire.DigestRequest) ([]byte, error) {
	return nil, errNotSimulated
}

func (peers) ReplicaMap(context.Context, ft.HostID, wire.MapRequest) (wire.DataMap, error) {
	return wire.DataMap{}, errNotSimulated
}

func (p peers) BudgetShare(ctx context.Context, at ft.HostID, r wire.ShareRequest) (wire.Share, error) {
	return request(ctx, p.a, at, "share", callTimeout, served("share", func(ctx context.Context, b *agent) (wire.Share, error) {
		return b.product.BudgetShare(ctx, p.a.name, r)
	}))
}

func (peers) StoreTPM(context.Context, ft.HostID, wire.TPMState) error { return errNotSimulated }

func (peers) Medium(context.Context, ft.HostID, wire.MediumRequest) (wire.MediumPart, error) {
	return wire.MediumPart{}, errNotSimulated
}

func (p peers) Guest(ctx context.Context, at ft.HostID, uuid string) (ft.Guest, error) {
	return request(ctx, p.a, at, "guest", callTimeout, func(b *agent, reply func(ft.Guest, error)) { reply(b.lookFor(uuid)) })
}

func (p peers) Silent(_ context.Context, at ft.HostID) bool {
	if at == "" {
		return false
	}
	a, h := p.a, p.a.s.host(at)
	m, known := a.member(h)
	return known && m.State != ft.StateAlive && !m.Left && !a.s.net.Link(a.host, h)
}

// probeWithin is how long an agent waits for the kernel of another host.
const probeWithin = 700 * time.Millisecond

func (p peers) KernelSilent(ctx context.Context, at ft.HostID) (bool, error) {
	if a, h := p.a, p.a.s.host(at); a.s.net.Link(a.host, h) && (h.Talks() || a.s.o.Mutants.Without != KernelIsSilent) {
		return false, clock.Sleep(ctx, time.Millisecond)
	}
	err := clock.Sleep(ctx, probeWithin)
	return err == nil, err
}
