package api

import (
	"context"
	"net/http"

	"ftagent/internal/ft"
	"ftagent/internal/ft/overview"
	"ftagent/internal/ft/wire"
)

// Selftest has the requests that only ftctl selftest sends. If a request names a host, the backend forwards it directly to that
// host, without involving the leader.
type Selftest interface {
	SelftestHost(ctx context.Context, host ft.HostID) (wire.SelftestHost, error)
	// ChangeSelftest makes a host create, terminate or remove a test guest. CommandSelftest sends a command to the program that
	// runs in the test guest.
	ChangeSelftest(ctx context.Context, o wire.SelftestOrder) error
	CommandSelftest(ctx context.Context, o wire.SelftestOrder) error
	ReadSelftest(ctx context.Context, host ft.HostID, uuid string) (wire.SelftestReading, error)

	// SelftestStatus returns the cluster status including test guests, which Status omits.
	SelftestStatus(ctx context.Context) (overview.Status, error)
	// ForgetSelftests removes the ledger's records of test guests that no longer exist on any host.
	ForgetSelftests(ctx context.Context) error
}

func (s *Server) selftestRoutes(b Selftest) map[string]route {
	read := func(r *http.Request) (any, error) {
		return b.ReadSelftest(r.Context(), ft.HostID(r.PathValue("host")), r.PathValue("uuid"))
	}
	forget := func(r *http.Request) (any, error) { return nil, b.ForgetSelftests(r.Context()) }
	// Each route has the required role, the name in the audit log (empty if it is not audited) and the handler.
	return map[string]route{
		"GET /v1/selftest/hosts/{host}":        {wire.AccessViewer, "", s.onThisHost(byPath("host", b.SelftestHost))},
		"GET /v1/selftest/hosts/{host}/{uuid}": {wire.AccessViewer, "", s.onThisHost(read)},
		"GET /v1/selftest/status":              {wire.AccessViewer, "", s.onLeader(noArgs(b.SelftestStatus))},
		"POST /v1/selftest/guests":             {wire.AccessAdmin, "selftest", s.onThisHost(byBody(decodeStrict, noResult(b.ChangeSelftest)))},
		"POST /v1/selftest/commands":           {wire.AccessAdmin, "", s.onThisHost(byBody(decodeStrict, noResult(b.CommandSelftest)))},
		"DELETE /v1/selftest/records":          {wire.AccessAdmin, "forget the guests of self-tests", s.onLeader(forget)},
	}
}

// SelftestHost returns what a host can provide for a self-test, and what earlier self-tests have left on it.
func (c *Client) SelftestHost(ctx context.Context, host ft.HostID) (wire.SelftestHost, error) {
	return get[wire.SelftestHost](ctx, c, "/v1/selftest/hosts/"+segment(string(host)))
}

// ChangeSelftest makes a host create, terminate or remove the guest of a self-test.
func (c *Client) ChangeSelftest(ctx context.Context, o wire.SelftestOrder) error {
	return c.call(ctx, http.MethodPost, "/v1/selftest/guests", o, nil)
}

// CommandSelftest sends a command to the program that runs in the guest of a self-test.
func (c *Client) CommandSelftest(ctx context.Context, o wire.SelftestOrder) error {
	return c.call(ctx, http.MethodPost, "/v1/selftest/commands", o, nil)
}

// ReadSelftest returns the counters of the program that runs in the guest of a self-test.
func (c *Client) ReadSelftest(ctx context.Context, host ft.HostID, uuid string) (wire.SelftestReading, error) {
	return get[wire.SelftestReading](ctx, c, "/v1/selftest/hosts/"+segment(string(host))+"/"+segment(uuid))
}

// SelftestStatus returns the cluster status including test guests, which Status omits.
func (c *Client) SelftestStatus(ctx context.Context) (overview.Status, error) {
	return get[overview.Status](ctx, c, "/v1/selftest/status")
}

// ForgetSelftests removes the ledger's records of test guests that no longer exist on any host.
func (c *Client) ForgetSelftests(ctx context.Context) error {
	return c.call(ctx, http.MethodDelete, "/v1/selftest/records", nil, nil)
}
