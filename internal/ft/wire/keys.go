package wire

import "ftagent/internal/ft"

// This file has the messages for renewing the hosts' TLS certificates and for sharing the cluster's trust settings. One agent
// collects a signing request from every host (a KeyRound), and each host is then sent its new certificate.

// HostKeys is a host's current certificate together with a signing request for its next one.
type HostKeys struct {
	Host ft.HostID `json:"host"`
	// Certificate is the current certificate, and Request is the signing request for the next one. Both are PEM-encoded.
	// Request also contains a second signing request, for QEMU's certificate.
	Certificate []byte `json:"certificate"`
	Request     []byte `json:"request"`
	// Proof is a signature over Request, made with the key of Certificate.
	Proof []byte `json:"proof"`
	// Trust is the number of the trust settings in effect on that host.
	Trust uint64 `json:"trust,omitempty"`
	// Behind describes the files, daemons or replicas that still use an older certificate of this host or trust other CAs. It
	// is empty if there are none.
	Behind string `json:"behind,omitempty"`
}

// KeyRound contains the keys that one agent has collected from all hosts that it knows.
type KeyRound struct {
	Hosts []KeyAnswer `json:"hosts"`
	Trust SignedTrust `json:"trust,omitzero"` // the trust settings of the agent that was queried
}

// SignedTrust defines which certificates are valid in a cluster. It is encoded by package pki and signed by the cluster's CA.
// The zero value means that all certificates are valid.
type SignedTrust struct {
	Trust     []byte `json:"trust,omitempty"`
	Signature []byte `json:"signature,omitempty"`
}

// KeyAnswer is one host's response in a KeyRound.
type KeyAnswer struct {
	Host  ft.HostID    `json:"host"`
	State ft.HostState `json:"state"`
	Keys  *HostKeys    `json:"keys,omitempty"`
	Error string       `json:"error,omitempty"` // why there are no keys
}

// SharedKeys is the key material that all hosts share. A host sends its own, and receives the newer
// version of each part.
type SharedKeys struct {
	Trust SignedTrust `json:"trust,omitzero"`
	Ring  Keyring     `json:"ring,omitzero"`
	// Newest contains DER-encoded certificates that have replaced earlier certificates with the same name. It includes the most
	// recent ones and a sample of older ones.
	Newest [][]byte `json:"newest,omitempty"`
}

// HostCertificate is the certificate that was issued for a host's signing request.
type HostCertificate struct {
	Host ft.HostID `json:"host"`
	// Certificate is PEM-encoded. QEMU's certificate follows the host's if it was requested and the CA issues such
	// certificates.
	Certificate []byte `json:"certificate"`
}
