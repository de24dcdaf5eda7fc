package api

import (
	"context"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/wire"
)

// Version asks for the version of the agent itself, not of the leader.
func (c *Client) Version(ctx context.Context) (v wire.VersionInfo, err error) {
	return v, c.call(ctx, http.MethodGet, "/v1/version", nil, &v)
}

// Status asks the leader for the cluster's status.
func (c *Client) Status(ctx context.Context) (s ft.Status, err error) {
	return s, c.call(ctx, http.MethodGet, "/v1/status", nil, &s)
}

// Snapshot asks the leader for everything on which decisions depend.
func (c *Client) Snapshot(ctx context.Context) (s ft.Snapshot, err error) {
	return s, c.call(ctx, http.MethodGet, "/v1/snapshot", nil, &s)
}

// Propose asks for a plan from the leader's present view. Nothing is moved yet.
func (c *Client) Propose(ctx context.Context, r wire.PlanRequest) (p ft.Plan, err error) {
	return p, c.call(ctx, http.MethodPost, "/v1/plans", r, &p)
}

// Plan returns a plan as it was proposed, whether it was applied or not.
func (c *Client) Plan(ctx context.Context, id string) (p ft.Plan, err error) {
	return p, c.call(ctx, http.MethodGet, "/v1/plans/"+segment(id)+"/proposal", nil, &p)
}

// Apply starts to carry out a proposed plan. It returns when the run has begun.
func (c *Client) Apply(ctx context.Context, id string, r wire.ApplyRequest) error {
	return c.call(ctx, http.MethodPost, "/v1/plans/"+segment(id)+"/apply", r, nil)
}

// Run returns a run; "current" means the running one, or else the last one.
func (c *Client) Run(ctx context.Context, id string) (v wire.RunView, err error) {
	return v, c.call(ctx, http.MethodGet, "/v1/plans/"+segment(id), nil, &v)
}

// Plans lists the plans that may be applied, and the runs.
func (c *Client) Plans(ctx context.Context) (l wire.PlanList, err error) {
	return l, c.call(ctx, http.MethodGet, "/v1/plans", nil, &l)
}

// Operate sends an operator's request. It returns when it is in effect.
func (c *Client) Operate(ctx context.Context, o wire.Operation) (is wire.Operated, err error) {
	return is, c.call(ctx, http.MethodPost, "/v1/operations", o, &is)
}

// Fence starts to switch a host off. Fencing returns the progress.
func (c *Client) Fence(ctx context.Context, r wire.FenceRequest) (v wire.FenceView, err error) {
	return v, c.call(ctx, http.MethodPost, "/v1/fences", r, &v)
}

// TestNotify makes the leader send a test notification.
func (c *Client) TestNotify(ctx context.Context, r wire.NotifyTest) (all []wire.NotifyResult, err error) {
	return all, c.call(ctx, http.MethodPost, "/v1/notify/test", r, &all)
}

// Fencing returns the fence devices of a host, and its last fence.
func (c *Client) Fencing(ctx context.Context, h ft.HostID) (v wire.FenceView, err error) {
	return v, c.call(ctx, http.MethodGet, "/v1/fences/"+segment(string(h)), nil, &v)
}

// History returns how well the pairs were protected.
func (c *Client) History(ctx context.Context) (h wire.History, err error) {
	return h, c.call(ctx, http.MethodGet, "/v1/history", nil, &h)
}

// Leader returns who leads and who could.
func (c *Client) Leader(ctx context.Context) (l wire.LeaderInfo, err error) {
	return l, c.call(ctx, http.MethodGet, "/v1/leader", nil, &l)
}

// Transfer makes the leader hand over, and returns who leads then.
func (c *Client) Transfer(ctx context.Context, r wire.TransferRequest) (l wire.LeaderInfo, err error) {
	return l, c.call(ctx, http.MethodPost, "/v1/leader", r, &l)
}

// Preflight asks the leader for objections to a move. Nothing is moved.
func (c *Client) Preflight(ctx context.Context, r wire.PreflightRequest) (p ft.Preflight, err error) {
	return p, c.call(ctx, http.MethodPost, "/v1/preflight", r, &p)
}

// SetPair makes two guests a pair.
func (c *Client) SetPair(ctx context.Context, p wire.PairSet) error {
	return c.call(ctx, http.MethodPut, "/v1/pairs/"+segment(p.Name), p, nil)
}

// UnsetPair makes the guests of a pair single guests.
func (c *Client) UnsetPair(ctx context.Context, name string) error {
	return c.call(ctx, http.MethodDelete, "/v1/pairs/"+segment(name), nil, nil)
}

// Order sends an order to its source host. After any error but a refusal, its result is unknown.
func (c *Client) Order(ctx context.Context, o ft.Order) (s ft.OrderStatus, err error) {
	return s, c.call(ctx, http.MethodPost, "/v1/orders", o, &s)
}

// AbortOrder aborts an order on its source host. It returns when the host has accepted that. How the order ended is in
// the host's report.
func (c *Client) AbortOrder(ctx context.Context, a wire.OrderAbort) (s ft.OrderStatus, err error) {
	return s, c.call(ctx, http.MethodPost, "/v1/orders/"+segment(a.ID)+"/abort", a, &s)
}

// CheckOrder asks a source host for objections to an order.
func (c *Client) CheckOrder(ctx context.Context, o ft.Order) (list []ft.Check, err error) {
	return list, c.call(ctx, http.MethodPost, "/v1/checks/order", o, &list)
}

// CheckArrival asks a destination for objections to a reservation.
func (c *Client) CheckArrival(ctx context.Context, r wire.ReservationRequest) (list []ft.Check, err error) {
	return list, c.askRoom(ctx, "/v1/checks/arrival", r, &list)
}

// Reserve asks a destination to reserve room.
func (c *Client) Reserve(ctx context.Context, r wire.ReservationRequest) (v wire.Reservation, err error) {
	return v, c.askRoom(ctx, "/v1/reservations", r, &v)
}

// Release releases the reservation of an order.
func (c *Client) Release(ctx context.Context, orderID string) error {
	return c.call(ctx, http.MethodDelete, "/v1/reservations/"+segment(orderID), nil, nil)
}

// Guest asks a host for one of its guests.
func (c *Client) Guest(ctx context.Context, uuid string) (g ft.Guest, err error) {
	return g, c.call(ctx, http.MethodGet, "/v1/guests/"+segment(uuid), nil, &g)
}

// Hung asks a host which of its guests have a QEMU that does not answer.
func (c *Client) Hung(ctx context.Context) (guests []string, err error) {
	return guests, c.call(ctx, http.MethodGet, "/v1/colo/hung", nil, &guests)
}

// Autostart makes a guest that has moved to a host start with it.
func (c *Client) Autostart(ctx context.Context, uuid string) error {
	return c.call(ctx, http.MethodPut, "/v1/guests/"+segment(uuid)+"/autostart", nil, nil)
}

// SetGuestPair makes a host write the metadata of one of its guests; nil removes it.
func (c *Client) SetGuestPair(ctx context.Context, domain string, mark *ft.PairMark) error {
	return c.call(ctx, http.MethodPut, "/v1/guests/"+segment(domain)+"/pair", &mark, nil)
}
