package api

import (
	"context"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// VerifyGuest sends the leader's request for a verification to the guest's host.
func (c *Client) VerifyGuest(ctx context.Context, o wire.VerifyOrder) (ft.Verification, error) {
	return post[ft.Verification](ctx, c, "/v1/replicas/verify", o)
}

// BootReplica sends the leader's request about a test boot to the replica's host.
func (c *Client) BootReplica(ctx context.Context, o wire.TestBootOrder) (wire.TestBoot, error) {
	return post[wire.TestBoot](ctx, c, "/v1/replicas/testboot", o)
}

// ReplicaSums returns a digest of each block in a part of a replica that is in sync.
func (c *Client) ReplicaSums(ctx context.Context, r wire.SumsRequest) (wire.Digests, error) {
	return post[wire.Digests](ctx, c, "/v1/replicas/sums", r)
}
