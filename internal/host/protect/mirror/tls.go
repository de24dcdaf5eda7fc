package mirror

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"

	"ftagent/internal/host/protect"
	"ftagent/internal/machine/qmp"
)

// IDs of the objects that hold the certificates of a replica's NBD server and the names of the peers that may connect, and of those for
// the guest's memory.
const (
	serverCredentials = "ftagent-tls"
	serverPeer        = "ftagent-peer"
	memoryCredentials = "ftagent-tls-memory"
	memoryPeer        = "ftagent-sender"
)

// NameIn returns the name in an agent's own certificate.
func NameIn(agent *tls.Config) (string, error) {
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

// startCopyServer is startNBDServer for a server through which whole disks may pass.
func startCopyServer(ctx context.Context, q protect.QEMU, at qmp.Address, peers ...string) error {
	if err := q.PrimeHeap(ctx); err != nil {
		return err
	}
	return startNBDServer(ctx, q, at, peers...)
}

// startNBDServer starts an NBD server to which only these peers may connect, with TLS. Without any, everybody may.
func startNBDServer(ctx context.Context, q protect.QEMU, at qmp.Address, peers ...string) error {
	if len(peers) == 0 {
		if err := checkAllPlain(ctx, q); err != nil {
			return err
		}
		return q.NBDServerStart(ctx, qmp.NBDServer{Address: at})
	}
	if err := q.Credentials(ctx, serverCredentials, "server"); err != nil {
		return err
	}
	if err := admit(ctx, q, peers); err != nil {
		return err
	}
	return q.NBDServerStart(ctx, qmp.NBDServer{Address: at, TLSCreds: serverCredentials, TLSAuthz: serverPeer})
}

// admit sets who may connect. QEMU looks the list up for each new connection, and refuses everybody while there is none.
func admit(ctx context.Context, q protect.QEMU, peers []string) error {
	return authorize(ctx, q, serverPeer, peers)
}

// admitSender prepares for a guest's memory from one QEMU, with the certificates of this moment.
func admitSender(ctx context.Context, q protect.QEMU, peer string) error {
	if err := q.Credentials(ctx, memoryCredentials, "server"); err != nil {
		return err
	}
	return authorize(ctx, q, memoryPeer, []string{peer})
}

func authorize(ctx context.Context, q protect.QEMU, id string, peers []string) error {
	if len(peers) == 0 {
		return nil
	}
	if err := qmp.IgnoreRefusal(q.ObjectDel(ctx, id)); err != nil {
		return err
	}
	if err := q.ObjectAdd(ctx, qmp.Authz{ID: id, Subjects: peers}); err != nil {
		return fmt.Errorf("the list of who may connect was not set: %w", err)
	}
	return nil
}
