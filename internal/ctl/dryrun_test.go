package ctl

import (
	"context"

	"ftagent/internal/cluster/api"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// withDryRuns accepts every dry run, so that a fake cluster sees only real requests.
type withDryRuns struct{ Cluster }

func isDry(ctx context.Context) bool { return api.IsDryRun(ctx) }

func (c withDryRuns) Apply(ctx context.Context, id string, r wire.ApplyRequest) error {
	if isDry(ctx) {
		return nil
	}
	return c.Cluster.Apply(ctx, id, r)
}

func (c withDryRuns) Operate(ctx context.Context, r wire.Operation) (wire.OperationResponse, error) {
	if isDry(ctx) {
		return wire.OperationResponse{}, nil
	}
	return c.Cluster.Operate(ctx, r)
}

func (c withDryRuns) StartFailover(ctx context.Context, r wire.FailoverRequest) (wire.FailoverView, error) {
	if isDry(ctx) {
		return wire.FailoverView{}, nil
	}
	return c.Cluster.StartFailover(ctx, r)
}

func (c withDryRuns) Suspend(ctx context.Context, r wire.SuspendRequest) (ft.Suspension, error) {
	if isDry(ctx) {
		return ft.Suspension{}, nil
	}
	return c.Cluster.Suspend(ctx, r)
}

func (c withDryRuns) Transfer(ctx context.Context, r wire.TransferRequest) (wire.LeaderInfo, error) {
	if isDry(ctx) {
		return wire.LeaderInfo{}, nil
	}
	return c.Cluster.Transfer(ctx, r)
}

func (c withDryRuns) Fence(ctx context.Context, r wire.FenceRequest) (wire.FenceView, error) {
	if isDry(ctx) {
		return wire.FenceView{}, nil
	}
	return c.Cluster.Fence(ctx, r)
}

func (c withDryRuns) Protect(ctx context.Context, r wire.ProtectRequest) (wire.Protecting, error) {
	if isDry(ctx) {
		return wire.Protecting{}, nil
	}
	return c.Cluster.Protect(ctx, r)
}

func (c withDryRuns) ChangeVoters(ctx context.Context, r wire.VotersChange) (wire.Voters, error) {
	if isDry(ctx) {
		return wire.Voters{}, nil
	}
	return c.Cluster.ChangeVoters(ctx, r)
}

func (c withDryRuns) ChangeKeyring(ctx context.Context, r wire.KeyringRequest) (wire.KeyringChange, error) {
	if isDry(ctx) {
		return wire.KeyringChange{}, nil
	}
	return c.Cluster.ChangeKeyring(ctx, r)
}

func (c withDryRuns) SetPair(ctx context.Context, r wire.PairSet) error {
	if isDry(ctx) {
		return nil
	}
	return c.Cluster.SetPair(ctx, r)
}

func (c withDryRuns) UnsetPair(ctx context.Context, name string) error {
	if isDry(ctx) {
		return nil
	}
	return c.Cluster.UnsetPair(ctx, name)
}

func (c withDryRuns) SetGroup(ctx context.Context, r ft.GroupSet) error {
	if isDry(ctx) {
		return nil
	}
	return c.Cluster.SetGroup(ctx, r)
}

func (c withDryRuns) UnsetGroup(ctx context.Context, name string) error {
	if isDry(ctx) {
		return nil
	}
	return c.Cluster.UnsetGroup(ctx, name)
}
