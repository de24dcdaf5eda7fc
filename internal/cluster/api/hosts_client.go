package api

import (
	"context"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// These are the requests between hosts whose methods cannot be generated from the table in hostendpoints.go.

// AbortOrder asks the host that executes an order to abort it, and returns when the host has accepted the request. The order's
// final outcome appears in the host's report.
func (c *Client) AbortOrder(ctx context.Context, a wire.OrderAbort) (ft.OrderStatus, error) {
	return post[ft.OrderStatus](ctx, c, "/v1/orders/"+segment(a.ID)+"/abort", a)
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
	return post[wire.LeaseAnswer](ctx, c, leasePath, a)
}

// Release releases the reservation of an order.
func (c *Client) Release(ctx context.Context, orderID string) error {
	return c.call(ctx, http.MethodDelete, "/v1/reservations/"+segment(orderID), nil, nil)
}

// Autostart enables autostart for a guest that has moved to the host.
func (c *Client) Autostart(ctx context.Context, uuid string) error {
	return c.call(ctx, http.MethodPut, "/v1/guests/"+segment(uuid)+"/autostart", nil, nil)
}

// ReceiveGuest asks the host of a mirrored guest's replica to take over the running guest.
func (c *Client) ReceiveGuest(ctx context.Context, a wire.SwitchoverRequest) (wire.SwitchoverTarget, error) {
	if len(a.Attach) == 0 {
		return post[wire.SwitchoverTarget](ctx, c, receivePath, a)
	}
	return post[wire.SwitchoverTarget](ctx, c, receiveAttachingPath, a)
}

// ImageSums returns a digest of each block in a part of an old image.
func (c *Client) ImageSums(ctx context.Context, r wire.DigestRequest) ([]byte, error) {
	var d wire.Digests
	err := c.call(ctx, http.MethodPost, "/v1/colo/sums", r, &d)
	return d.Sums, err
}

// ShareKeys sends this host's copy of the shared key and trust settings to another host, and returns that host's copy.
func (c *Client) ShareKeys(ctx context.Context, k wire.SharedKeys) (wire.SharedKeys, error) {
	return post[wire.SharedKeys](ctx, c, "/v1/keys/shared", k)
}
