package api

import (
	"context"
	"net/http"

	"ftagent/internal/wire"
)

// keyRoutes are used by ftctl ca, and by agents that forward its requests; most need no leader. Certificates and trusts
// need no further authentication: a certificate works only on the host that requested it, and a trust is signed.
func (s *Server) keyRoutes() {
	b := s.o.Backend
	s.handle("GET /v1/keys", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.Keys(r.Context())
	})
	s.handle("GET /v1/keys/hosts", func(_ http.ResponseWriter, r *http.Request) (any, error) {
		return b.KeyRound(r.Context())
	})
	s.handle("PUT /v1/keys/certificate", func(w http.ResponseWriter, r *http.Request) (any, error) {
		c, err := decodeKnown[wire.HostCertificate](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		return nil, b.TakeCertificate(r.Context(), c)
	})
	s.handle("PUT /v1/keys/trust", func(w http.ResponseWriter, r *http.Request) (any, error) {
		t, err := decodeKnown[wire.SignedTrust](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		return b.TakeTrust(r.Context(), t)
	})
	s.leaders("POST /v1/keys/ring", func(w http.ResponseWriter, r *http.Request) (any, error) {
		q, err := decodeKnown[wire.KeyringRequest](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		return b.ChangeKeyring(r.Context(), q)
	})
	s.handle("POST /v1/keys/shared", func(w http.ResponseWriter, r *http.Request) (any, error) {
		peer, err := callerFrom(r.Context()).host()
		if err != nil {
			return nil, err
		}
		k, err := decodeKnown[wire.SharedKeys](w, r, bodyMax)
		if err != nil {
			return nil, err
		}
		return b.ShareKeys(r.Context(), peer, k)
	})
}

// Keys asks an agent for its host's certificate, with a request for the next one.
func (c *Client) Keys(ctx context.Context) (k wire.HostKeys, err error) {
	return k, c.call(ctx, http.MethodGet, "/v1/keys", nil, &k)
}

// KeyRound makes an agent ask all hosts that it knows for theirs.
func (c *Client) KeyRound(ctx context.Context) (r wire.KeyRound, err error) {
	return r, c.call(ctx, http.MethodGet, "/v1/keys/hosts", nil, &r)
}

// GiveCertificate sends a host the certificate that it has requested, through any agent.
func (c *Client) GiveCertificate(ctx context.Context, h wire.HostCertificate) error {
	return c.call(ctx, http.MethodPut, "/v1/keys/certificate", h, nil)
}

// GiveTrust makes all hosts trust what an authority has signed, and returns those that do not have it yet.
func (c *Client) GiveTrust(ctx context.Context, t wire.SignedTrust) (missing wire.KeyRound, err error) {
	return missing, c.call(ctx, http.MethodPut, "/v1/keys/trust", t, &missing)
}

// ChangeKeyring changes the gossip key, and returns the hosts for which the change waits.
func (c *Client) ChangeKeyring(ctx context.Context, r wire.KeyringRequest) (is wire.KeyringChange, err error) {
	return is, c.call(ctx, http.MethodPost, "/v1/keys/ring", r, &is)
}

// ShareKeys sends a host our copy of the shared settings, and returns the host's.
func (c *Client) ShareKeys(ctx context.Context, k wire.SharedKeys) (is wire.SharedKeys, err error) {
	return is, c.call(ctx, http.MethodPost, "/v1/keys/shared", k, &is)
}
