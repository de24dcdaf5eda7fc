package pki

import (
	"bytes"
	"crypto/x509"
	"io/fs"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/ft"
)

// libvirt and QEMU read their TLS credentials from fixed paths under /etc/pki. This file computes what those files should
// contain for a host, either for a first installation (Files) or after its certificates have changed (Updates). It writes
// nothing itself. QEMU normally gets a separate key and CA; see qemu.go.

// These are the files from which libvirt and QEMU read their trusted CAs, relative to the root directory.
const (
	LibvirtCA = "etc/pki/CA/cacert.pem"
	QEMUCA    = "etc/pki/qemu/ca-cert.pem"
)

// Ends returns the names of the two ends of a connection. libvirt and QEMU have a certificate and a key for each.
func Ends() []string { return []string{"server", "client"} }

// LibvirtFiles returns the files of libvirt for one of the Ends.
func LibvirtFiles(end string) (cert, key string) {
	return "etc/pki/libvirt/" + end + "cert.pem", "etc/pki/libvirt/private/" + end + "key.pem"
}

// QEMUFiles returns the files of QEMU for one of the Ends.
func QEMUFiles(end string) (cert, key string) {
	return "etc/pki/qemu/" + end + "-cert.pem", "etc/pki/qemu/" + end + "-key.pem"
}

// Readers says who may read a file, in addition to root.
type Readers uint8

// The readers of a file.
const (
	Nobody Readers = iota
	Agent
	QEMU
	Everybody
)

// File is a file with credentials.
type File struct {
	Path    string
	Content []byte
	Readers Readers
}

// Credentials are a host's certificate and key and the CAs that it trusts, in PEM format.
type Credentials struct {
	CA, Cert, Key []byte
	// QEMUCert is the separate certificate for QEMU. It is nil if the CA does not serve QEMU, or the host's certificate was
	// requested without one. QEMU then has to use the host's key.
	QEMUCert []byte
}

// Files returns all credential files for libvirt and QEMU, in the order in which to write them. Each key comes before its
// certificate.
func (c Credentials) Files() ([]File, error) {
	all := append(c.forLibvirt(), File{QEMUCA, c.qemuTrusts(), Everybody})
	for _, end := range Ends() {
		pair, err := c.forQEMU(end, c.QEMUCert != nil)
		if err != nil {
			return nil, err
		}
		all = append(all, pair...)
	}
	return all, nil
}

func (c Credentials) forLibvirt() []File {
	all := []File{{LibvirtCA, c.CA, Everybody}}
	for _, end := range Ends() {
		cert, key := LibvirtFiles(end)
		all = append(all, File{key, c.Key, Nobody}, File{cert, c.Cert, Everybody})
	}
	return all
}

// qemuTrusts returns the CAs that QEMU must trust: the cluster's for relays, and QEMU's own for other QEMU processes.
func (c Credentials) qemuTrusts() []byte { return slices.Concat(c.CA, QEMUAuthorities(c.CA)) }

// forQEMU returns QEMU's key and certificate files for one end. They have QEMU's own credentials if separateKey is true, and
// otherwise the host's.
func (c Credentials) forQEMU(end string, separateKey bool) (_ []File, err error) {
	if separateKey {
		c.Cert = c.QEMUCert
		c.Key, err = deriveQEMUKeyPEM(c.Key)
	}
	cert, key := QEMUFiles(end)
	return []File{{key, c.Key, QEMU}, {cert, c.Cert, Everybody}}, err
}

// Updates returns the new content for the credential files of libvirt and QEMU below root. It includes only files that already
// exist and belong to this cluster.
func (c Credentials) Updates(root fs.FS, host ft.HostID) (libvirt, qemu []File, err error) {
	hasOurCert := func(end string) bool {
		cert, _ := LibvirtFiles(end)
		return IsFor(readOrNil(root, cert), host, c.CA)
	}
	if slices.ContainsFunc(Ends(), hasOurCert) {
		libvirt = c.forLibvirt()
	}
	qemu, err = c.qemuUpdates(root, host)
	missing := func(f File) bool { _, err := fs.Stat(root, f.Path); return err != nil }
	return slices.DeleteFunc(libvirt, missing), slices.DeleteFunc(qemu, missing), err
}

// qemuUpdates returns the new content for QEMU's credential files below root, starting with its CA file. It returns nil if QEMU
// neither trusts this cluster's CA nor has one of its certificates.
func (c Credentials) qemuUpdates(root fs.FS, host ft.HostID) (all []File, err error) {
	installedCAs := ParseCertificates(readOrNil(root, QEMUCA))
	newCAs := c.qemuTrusts()
	trustsCluster := slices.ContainsFunc(ParseCertificates(c.CA), func(ca *x509.Certificate) bool { return slices.ContainsFunc(installedCAs, ca.Equal) })
	issuedByCluster := func(cert []byte) bool {
		return IsFor(cert, host, c.qemuTrusts()) || trustsCluster && IsOurs(cert)
	}
	for _, end := range Ends() {
		file, _ := QEMUFiles(end)
		installed := readOrNil(root, file)
		var pair []File
		switch sharesHostKey := IsFor(installed, host, c.CA); {
		// A host key that QEMU has been given stays valid for as long as its CA is trusted. Until the CA is replaced, giving QEMU
		// its own key would only hide that exposure.
		case sharesHostKey && (c.QEMUCert == nil || sameIssuer(installed, c.Cert)):
			// QEMU keeps using the host's key.
			pair, err = c.forQEMU(end, false)
		case c.QEMUCert != nil && issuedByCluster(installed):
			// QEMU gets its own key.
			pair, err = c.forQEMU(end, true)
		default: // The installed certificate stays, so QEMU must continue to trust its CA.
			for _, ca := range installedCAs {
				if b := encode("CERTIFICATE", ca.Raw); IsFor(installed, host, b) && !IsFor(installed, host, newCAs) {
					newCAs = append(newCAs, b...)
				}
			}
		}
		if err != nil {
			return nil, err
		}
		all = append(all, pair...)
	}
	if !trustsCluster && all == nil {
		return nil, nil
	}
	return slices.Insert(all, 0, File{QEMUCA, newCAs, Everybody}), nil
}

// IsIn reports whether the file below root has this content.
func (f File) IsIn(root fs.FS) bool { return bytes.Equal(readOrNil(root, f.Path), f.Content) }

// QEMUTrusts returns the CAs that QEMU below root trusts, or soon will, given the cluster's CAs. Relays and agents accept
// certificates from these CAs only when they connect to QEMU's NBD server.
func QEMUTrusts(root fs.FS, cluster []byte) []byte {
	return bytes.Join([][]byte{cluster, QEMUAuthorities(cluster), readOrNil(root, QEMUCA)}, []byte("\n"))
}

// readOrNil returns the content of a file, or nil if it cannot be read.
func readOrNil(root fs.FS, name string) []byte {
	b, err := text.ReadFileIn(root, name)
	if err != nil {
		return nil
	}
	return b
}

// sameIssuer reports whether two PEM certificates were issued by the same CA.
func sameIssuer(a, b []byte) bool {
	x, err := parseCert(a)
	y, err2 := parseCert(b)
	if err != nil || err2 != nil {
		return false
	}
	return bytes.Equal(x.RawIssuer, y.RawIssuer) && bytes.Equal(x.AuthorityKeyId, y.AuthorityKeyId)
}
