package mirror

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"ftagent/internal/protect"
)

// IDs of the objects that hold the certificates of a replica's server, and the name of the peer that may connect.
const (
	serverCredentials = "ftagent-tls"
	serverPeer        = "ftagent-peer"
)

// nameIn returns the name in an agent's own certificate.
func nameIn(agent *tls.Config) (string, error) {
	c, err := agent.GetClientCertificate(&tls.CertificateRequestInfo{})
	if err != nil {
		return "", err
	}
	leaf, err := x509.ParseCertificate(c.Certificate[0])
	if err != nil {
		return "", err
	}
	return leaf.Subject.String(), nil
}

// restrictPeers extends the arguments that start an NBD server, so that only these peers may connect. Without any,
// everybody may.
func restrictPeers(ctx context.Context, q protect.QEMU, start protect.Args, peers ...string) (protect.Args, error) {
	const creds, authz = serverCredentials, serverPeer
	if len(peers) == 0 {
		return start, nil
	}
	if err := q.Credentials(ctx, creds, "server"); err != nil {
		return nil, err
	}
	if err := q.May(ctx, "object-del", protect.Args{"id": authz}); err != nil {
		return nil, err
	}
	who := protect.Args{"qom-type": "authz-simple", "id": authz, "identity": peers[0]}
	if len(peers) > 1 {
		rules := []protect.Args{}
		for _, peer := range peers {
			rules = append(rules, protect.Args{"match": peer, "policy": "allow", "format": "exact"})
		}
		who = protect.Args{"qom-type": "authz-list", "id": authz, "policy": "deny", "rules": rules}
	}
	if err := q.Do(ctx, "object-add", who); err != nil {
		return nil, fmt.Errorf("who may connect: %w", err)
	}
	start["tls-creds"], start["tls-authz"] = creds, authz
	return start, nil
}
