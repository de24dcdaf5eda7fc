package protect

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"ftagent/internal/ft"
	"ftagent/internal/qmp"
)

// CertificatesDir is where QEMU looks for its certificates, also for migrations with TLS.
const CertificatesDir = "/etc/pki/qemu"

// Identity returns the name in the client certificate of this host's QEMUs.
func Identity() (string, error) {
	file := filepath.Join(CertificatesDir, "client-cert.pem")
	b, err := os.ReadFile(file)
	if err != nil {
		return "", refuse(ft.RefusedMechanism, "QEMU has no certificate here for a copy of the disks (%v): ftctl ca issue --libvirt makes one, protect.tls = false does without", err)
	}
	block, _ := pem.Decode(b)
	if block == nil {
		return "", refuse(ft.RefusedMechanism, "%s has no certificate in PEM", file)
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return "", refuse(ft.RefusedMechanism, "%s: %v", file, err)
	}
	return c.Subject.String(), nil
}

// credentials makes QEMU load its certificates for one end of a connection.
func (q qemu) credentials(ctx context.Context, id, endpoint string) error {
	if err := q.may(ctx, "object-del", args{"id": id}); err != nil {
		return err
	}
	err := q.do(ctx, "object-add", args{"qom-type": "tls-creds-x509", "id": id, "dir": CertificatesDir, "endpoint": endpoint, "verify-peer": true})
	if no := new(qmp.Error); errors.As(err, &no) {
		return refuse(ft.RefusedMechanism, "QEMU cannot use its certificates in %s: %s", CertificatesDir, no.Desc)
	}
	return err
}

// IDs of the objects that hold the certificates of a copy's server, and the name of the peer that may connect.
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

// guarded extends the arguments that start an NBD server, so that only these peers may connect. Without any,
// everybody may.
func (q qemu) guarded(ctx context.Context, start args, peers ...string) (args, error) {
	const creds, authz = serverCredentials, serverPeer
	if len(peers) == 0 {
		return start, nil
	}
	if err := q.credentials(ctx, creds, "server"); err != nil {
		return nil, err
	}
	if err := q.may(ctx, "object-del", args{"id": authz}); err != nil {
		return nil, err
	}
	who := args{"qom-type": "authz-simple", "id": authz, "identity": peers[0]}
	if len(peers) > 1 {
		rules := []args{}
		for _, peer := range peers {
			rules = append(rules, args{"match": peer, "policy": "allow", "format": "exact"})
		}
		who = args{"qom-type": "authz-list", "id": authz, "policy": "deny", "rules": rules}
	}
	if err := q.do(ctx, "object-add", who); err != nil {
		return nil, fmt.Errorf("who may connect: %w", err)
	}
	start["tls-creds"], start["tls-authz"] = creds, authz
	return start, nil
}
