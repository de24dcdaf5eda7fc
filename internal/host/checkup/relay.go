package checkup

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"io/fs"

	"ftagent/internal/ft"
	"ftagent/internal/host/protect"
)

// qemuCA is the path of the CA certificate that a replica's QEMU trusts.
const qemuCA = protect.CertificatesDir + "/ca-cert.pem"

// relayError returns why this host's relay, the process that forwards guests' writes to their replicas, does not answer. It
// returns an empty string if the relay answers, or if the host needs none.
func (b *Collector) relayError(ctx context.Context) string {
	if b.Relay == nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := b.Relay.Guests(ctx); err != nil {
		return err.Error()
	}
	return ""
}

// qemuDistrustReason returns why QEMU's CA does not trust the agent's certificate, which the relay presents to replicas. It returns an
// empty string if the certificate is trusted, or if either certificate is missing, which other checks report.
func qemuDistrustReason(root fs.FS, agentCert []byte) string {
	// a path in an fs.FS has no leading slash
	authority, err := fs.ReadFile(root, qemuCA[1:])
	block, chain := pem.Decode(agentCert)
	if err != nil || block == nil {
		return ""
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return ""
	}
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	o.Roots.AppendCertsFromPEM(authority)
	o.Intermediates.AppendCertsFromPEM(chain)
	if _, err := cert.Verify(o); err != nil {
		return qemuCA + ": " + err.Error()
	}
	return ""
}

// needsFencing reports whether a mirrored guest fails over automatically only after a watchdog or a fence device has stopped
// its host.
func (b *Collector) needsFencing(m *ft.PairMetadata) bool {
	if b.config().Failover.RequireWatchdog {
		return true
	}
	r := m.Replication
	return r != nil && (r.RequireWatchdog || len(r.Shared) > 0)
}
