package pki

import (
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"strings"

	"ftagent/internal/ft/wire"
)

// Kind says whether libvirt and QEMU accept the certificates that a CA has issued for a name. A higher value includes the lower
// ones.
type Kind int

// The kinds of certificate holders.
const (
	KindNone    Kind = iota // The CA has issued no certificate for the name.
	KindClient              // The holder is a user or an archive, whose certificates only ftagent accepts.
	KindUnknown             // The CA has no list, or the entry was written by version 0.7 or earlier.
	KindHost                // The holder has a certificate that libvirt and QEMU accept.
)

// These words are the fifth field of a line in issuedFile.
const (
	hostWord   = "host"
	clientWord = "client"
)

func kindWord(c *x509.Certificate) string {
	if len(c.DNSNames) == 0 {
		return clientWord
	}
	return hostWord
}

// KindOf returns the highest kind among the certificates that this CA has issued for a name.
func (c *CA) KindOf(name string) (Kind, error) {
	unrecorded := KindUnknown
	if strings.HasPrefix(name, wire.ArchivePrefix) {
		unrecorded = KindClient
	}
	list, err := os.ReadFile(c.issuedPath())
	if errors.Is(err, fs.ErrNotExist) {
		return unrecorded, nil
	}
	kind := KindNone
	for line := range strings.Lines(string(list)) {
		switch fields := strings.Fields(line); {
		case len(fields) < 3 || fields[0] != name:
		case len(fields) < 5:
			kind = max(kind, unrecorded)
		case fields[4] == clientWord:
			kind = max(kind, KindClient)
		default:
			kind = KindHost
		}
	}
	return kind, err
}
