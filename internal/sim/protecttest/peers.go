package protecttest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
	"ftagent/internal/host/protect/mirror"
)

func (w *World) reach(at ft.HostID, what string, generation int) (*mirror.Replicas, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.Asked = append(w.Asked, fmt.Sprintf("%s %s %d", what, at, generation))
	if err := w.route(at); err != nil {
		return nil, err
	}
	return w.Hosts[at].Secondaries, nil
}

func (w *World) route(at ft.HostID) error {
	if w.Cut[at] {
		return &ft.Fault{Code: ft.FaultUnavailable, Text: "no route to " + string(at), NotApplied: true}
	}
	return nil
}

// BuildSecondary implements protect.Peers, with the faults that the test has set.
func (w *World) BuildSecondary(ctx context.Context, at ft.HostID, b wire.CreateSecondary) (wire.Endpoint, error) {
	h, err := w.reach(at, "build", b.Metadata.Replication.Generation)
	if err != nil {
		return wire.Endpoint{}, err
	}
	if b, err = sent(b); err != nil {
		return wire.Endpoint{}, err
	}
	if w.Told != nil && b.Metadata.Replication.State == ft.ProtectionProtected {
		if err := w.Told(); err != nil {
			return wire.Endpoint{}, err
		}
	}
	place, err := h.Build(ctx, b)
	if w.Late > 0 && err == nil {
		w.Late--
		time.Sleep(10 * time.Second)
		return wire.Endpoint{}, &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer in time"}
	}
	return place, err
}

// sent returns a request as another agent would decode it.
func sent[T any](request T) (as T, err error) {
	b, err := json.Marshal(request)
	if err == nil {
		err = json.Unmarshal(b, &as)
	}
	return as, err
}

// DropSecondary implements protect.Peers.
func (w *World) DropSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	h, err := w.reach(at, "drop", r.Generation)
	if err != nil {
		return err
	}
	return h.Drop(ctx, r)
}

// OutdateSecondary implements protect.Peers.
func (w *World) OutdateSecondary(ctx context.Context, at ft.HostID, r wire.SecondaryRef) error {
	h, err := w.reach(at, "fence", r.Generation)
	if err != nil {
		return err
	}
	return h.Outdate(ctx, r)
}

// ReopenReplica implements protect.Peers.
func (w *World) ReopenReplica(ctx context.Context, at ft.HostID, r wire.ReopenRequest) error {
	h, err := w.reach(at, "reopen", r.Generation)
	if err != nil {
		return err
	}
	return h.Reopen(ctx, r)
}

// GrowReplica implements protect.Peers.
func (w *World) GrowReplica(ctx context.Context, at ft.HostID, r wire.GrowReplica) (wire.Grown, error) {
	h, err := w.reach(at, "grow", r.Generation)
	if err != nil {
		return wire.Grown{}, err
	}
	return h.Grow(ctx, r)
}

// RotateRecent implements protect.Peers, and always fails. These hosts keep no records of recent writes, so their replicas
// never catch up after a failover.
func (*World) RotateRecent(context.Context, ft.HostID, wire.RecentRequest) (wire.RecentAnswer, error) {
	return wire.RecentAnswer{}, errNoAnswer
}

// MarkCompared implements protect.Peers, and always fails because it is not simulated.
func (*World) MarkCompared(context.Context, ft.HostID, wire.SecondaryRef) error { return errNoAnswer }

// ReplicaMap implements protect.Peers.
func (*World) ReplicaMap(context.Context, ft.HostID, wire.MapRequest) (wire.DataMap, error) {
	return wire.DataMap{}, errors.New("simulated images have no blocks")
}

// BudgetShare implements protect.Peers.
func (w *World) BudgetShare(_ context.Context, at ft.HostID, _ wire.ShareRequest) (wire.Share, error) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return wire.Share{}, w.route(at)
}

// StoreTPM implements protect.Peers.
func (w *World) StoreTPM(ctx context.Context, at ft.HostID, s wire.TPMState) error {
	h, err := w.reach(at, "tpm", s.Generation)
	if err != nil {
		return err
	}
	if s, err = sent(s); err != nil {
		return err
	}
	return h.StoreTPM(ctx, s)
}

func (w *World) receive(ctx context.Context, t *testing.T, from *Agent, at ft.HostID, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	t.Helper()
	h, err := w.reach(at, "receive", a.Generation)
	if err != nil {
		return wire.SwitchoverTarget{}, err
	}
	if a, err = sent(a); err != nil {
		return wire.SwitchoverTarget{}, err
	}
	w.Keep(t, at) // resume a guest that the previous request left paused
	there, err := h.Receive(ctx, a)
	if a.Back == nil || err != nil { // otherwise the switchover ends before the replica monitor polls
		if ctx := context.WithoutCancel(ctx); Reconnect(ctx, from) != nil {
			_ = Reconnect(ctx, from) // a test may have failed one command
		}
	}
	if w.Slow != nil && w.Slow(a) {
		time.Sleep(10 * time.Second)
		return wire.SwitchoverTarget{}, &ft.Fault{Code: ft.FaultUnavailable, Text: "no answer in time"}
	}
	return there, err
}

// LogAttestation implements protect.Peers, and always fails because it is not simulated.
func (*World) LogAttestation(context.Context, ft.HostID, wire.AttestationRequest) (wire.LogAttestation, error) {
	return wire.LogAttestation{}, errNoAnswer
}
