package api

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// localRoutes returns the endpoints for the methods of Local. Certificates and trust lists need no further authentication,
// because a certificate works only on the host that requested it, and a trust list is signed.
func (s *Server) localRoutes(b Local) map[string]route {
	// A route of view needs the role viewer and is not audited. One of admin needs the role admin, and is audited under a name.
	view := func(do action) route { return route{wire.AccessViewer, "", s.onThisHost(do)} }
	admin := func(auditName string, do action) route { return route{wire.AccessAdmin, auditName, s.onThisHost(do)} }
	return map[string]route{
		"GET /v1/version":            withRoleHeader(view(func(r *http.Request) (any, error) { return b.Version(r.Context()), nil })),
		"GET /v1/clock":              view(func(*http.Request) (any, error) { return wire.Clock{Now: time.Now()}, nil }),
		"GET /v1/checkup":            view(checkupAction(b)),
		"GET /v1/last-status":        view(noArgs(b.LastStatus)),
		"GET /v1/checkups":           view(noArgs(b.Checkups)),
		"GET /v1/audit":              view(auditAction(b.Audit)),
		"GET /v1/audit/hosts":        view(auditAction(b.AuditRound)),
		"GET /v1/keys":               view(noArgs(b.Keys)),
		"GET /v1/keys/hosts":         view(noArgs(b.KeyRound)),
		"GET /v1/recovery":           view(noArgs(b.Recovery)),
		"GET /v1/guests/{uuid}":      view(byPath("uuid", b.Guest)),
		"GET /v1/standalone/{guest}": view(byPath("guest", b.StandaloneView)),
		"GET /v1/retired/{guest}":    view(byPath("guest", b.RetiredCopy)),

		"GET /v1/hardware/{host}/{uuid}": view(func(r *http.Request) (any, error) {
			return b.GuestHardware(r.Context(), ft.HostID(r.PathValue("host")), r.PathValue("uuid"))
		}),

		"PUT /v1/keys/certificate": admin("give a certificate", byBody(decodeLenient, noResult(b.TakeCertificate))),
		"PUT /v1/keys/trust":       admin("change whose certificates count", byBody(decodeLenient, b.TakeTrust)),
		"POST /v1/recovery":        admin("recover: continue as the only voter", socketOnly("is to become the only voter", b.Recover)),
		"POST /v1/standalone":      admin("standalone", withAuthor(b.Standalone)),
		"POST /v1/free":            admin("free", withAuthor(b.FreeCopy)),
		"POST /v1/shutdown":        admin("prepare the host's shutdown", socketOnly("is shutting down", b.PrepareShutdown)),
	}
}

// socketOnly returns an action that refuses all callers except those on the unix socket. hostDescription completes the error
// message "run this on the host that ...".
func socketOnly(hostDescription string, do func(context.Context) error) action {
	return func(r *http.Request) (any, error) {
		if !callerFrom(r.Context()).local {
			return nil, forbidden("run this on the host that %s, through its local socket", hostDescription)
		}
		return nil, do(r.Context())
	}
}

// probedHostsMax limits how many hosts one checkup probes.
const probedHostsMax = 64

// checkupAction returns the action for Local.Checkup, which reads the hosts to probe from the query ?to=HOST&to=HOST.
func checkupAction(b Local) action {
	return func(r *http.Request) (any, error) {
		var to []ft.HostID
		for _, h := range r.URL.Query()["to"] {
			if err := ft.CheckName(h); err != nil {
				return nil, inputFault("checkup: to: %v", err)
			}
			to = append(to, ft.HostID(h))
		}
		if len(to) > probedHostsMax {
			return nil, inputFault("checkup: cannot probe %d hosts; the limit is %d", len(to), probedHostsMax)
		}
		return b.Checkup(r.Context(), to)
	}
}

// auditAction returns the action for an audit method, which reads the period from the query ?since_s=N.
func auditAction(audit func(context.Context, time.Duration) (wire.Audit, error)) action {
	return func(r *http.Request) (any, error) {
		f, err := filterOf(r)
		if err != nil {
			return nil, err
		}
		return audit(r.Context(), f.Since)
	}
}

// Version asks for the version of the agent itself, not of the leader.
func (c *Client) Version(ctx context.Context) (wire.VersionInfo, error) {
	return get[wire.VersionInfo](ctx, c, "/v1/version")
}

// LastStatus asks an agent what it remembers of the cluster's guests.
func (c *Client) LastStatus(ctx context.Context) (wire.LastStatus, error) {
	return get[wire.LastStatus](ctx, c, "/v1/last-status")
}

// Clock returns how far the host's clock is ahead of the local one. maxError is the maximum error, which is half the round-trip
// time.
func (c *Client) Clock(ctx context.Context) (ahead, maxError time.Duration, err error) {
	var remote wire.Clock
	sent := time.Now()
	if err := c.call(ctx, http.MethodGet, "/v1/clock", nil, &remote); err != nil {
		return 0, 0, err
	}
	oneWay := time.Since(sent) / 2
	return remote.Now.Sub(sent.Add(oneWay)), oneWay, nil
}

// Checkup asks an agent to check its own host, and its connections to the given hosts.
func (c *Client) Checkup(ctx context.Context, to []ft.HostID) (wire.Checkup, error) {
	q := url.Values{}
	for _, h := range to {
		q.Add("to", string(h))
	}
	path := "/v1/checkup"
	if len(q) > 0 {
		path += "?" + q.Encode()
	}
	return get[wire.Checkup](ctx, c, path)
}

// Checkups asks an agent to collect the checkups of all hosts that it knows.
func (c *Client) Checkups(ctx context.Context) (wire.Round, error) {
	return get[wire.Round](ctx, c, "/v1/checkups")
}

// Audit returns the agent's audit records from the given period before now, or all stored records if since is 0.
func (c *Client) Audit(ctx context.Context, since time.Duration) (wire.Audit, error) {
	return get[wire.Audit](ctx, c, "/v1/audit?"+filterQuery(wire.EventFilter{Since: since}))
}

// AuditRound makes an agent ask all hosts for their audit logs.
func (c *Client) AuditRound(ctx context.Context, since time.Duration) (wire.Audit, error) {
	return get[wire.Audit](ctx, c, "/v1/audit/hosts?"+filterQuery(wire.EventFilter{Since: since}))
}

// Keys asks an agent for its host's certificate, and for a signing request for the next one.
func (c *Client) Keys(ctx context.Context) (wire.HostKeys, error) {
	return get[wire.HostKeys](ctx, c, "/v1/keys")
}

// KeyRound asks an agent to collect the certificate data of all hosts that it knows.
func (c *Client) KeyRound(ctx context.Context) (wire.KeyRound, error) {
	return get[wire.KeyRound](ctx, c, "/v1/keys/hosts")
}

// GiveCertificate sends a host the certificate that it has requested, through any agent.
func (c *Client) GiveCertificate(ctx context.Context, h wire.HostCertificate) error {
	return c.call(ctx, http.MethodPut, "/v1/keys/certificate", h, nil)
}

// GiveTrust distributes a trust list that the CA has signed to all hosts, and returns those that do not have it yet.
func (c *Client) GiveTrust(ctx context.Context, t wire.SignedTrust) (wire.KeyRound, error) {
	return ask[wire.KeyRound](ctx, c, http.MethodPut, "/v1/keys/trust", t)
}

// Recovery describes what Recover would do.
func (c *Client) Recovery(ctx context.Context) (wire.Recovery, error) {
	return get[wire.Recovery](ctx, c, "/v1/recovery")
}

// Recover makes the agent's host the only voter, after a majority of the voters has been lost permanently.
func (c *Client) Recover(ctx context.Context) error {
	return c.call(ctx, http.MethodPost, "/v1/recovery", nil, nil)
}

// StandaloneView describes the replica for which a mirrored guest on the agent's host is waiting.
func (c *Client) StandaloneView(ctx context.Context, guest string) (wire.StandaloneView, error) {
	return get[wire.StandaloneView](ctx, c, "/v1/standalone/"+segment(guest))
}

// Standalone lets a mirrored guest on the agent's host continue without the replica for which it is waiting.
func (c *Client) Standalone(ctx context.Context, r wire.StandaloneRequest) (wire.StandaloneView, error) {
	return post[wire.StandaloneView](ctx, c, "/v1/standalone", r)
}

// PrepareShutdown makes sure that the other hosts can continue without the agent's host.
func (c *Client) PrepareShutdown(ctx context.Context) error {
	return c.call(ctx, http.MethodPost, "/v1/shutdown", nil, nil)
}

// Guest asks a host for one of its guests.
func (c *Client) Guest(ctx context.Context, uuid string) (ft.Guest, error) {
	return get[ft.Guest](ctx, c, "/v1/guests/"+segment(uuid))
}

// GuestHardware returns the hardware of a guest on the given host. Any agent can handle the request.
func (c *Client) GuestHardware(ctx context.Context, at ft.HostID, uuid string) (wire.GuestHardware, error) {
	return get[wire.GuestHardware](ctx, c, "/v1/hardware/"+segment(string(at))+"/"+segment(uuid))
}

// RetiredCopy describes the copy of a guest that a failover has left on the agent's host.
func (c *Client) RetiredCopy(ctx context.Context, guest string) (wire.RetiredCopy, error) {
	return get[wire.RetiredCopy](ctx, c, "/v1/retired/"+segment(guest))
}

// FreeCopy turns the copy of a guest that a failover has left on the agent's host into an ordinary guest.
func (c *Client) FreeCopy(ctx context.Context, r wire.FreeRequest) (wire.RetiredCopy, error) {
	return post[wire.RetiredCopy](ctx, c, "/v1/free", r)
}
