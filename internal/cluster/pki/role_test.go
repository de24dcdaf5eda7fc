package pki

import (
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// libvirt and QEMU trust the same authority, and know nothing of roles: they must refuse the certificate of a person.
func TestOnlyWhoKnowsRolesAcceptsThem(t *testing.T) {
	ca := newCA(t)
	_, request, err := NewKey("ann")
	if err != nil {
		t.Fatal(err)
	}
	verify := func(is Certificate, err error) error {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		c, err := parseCert(is.Cert)
		if err != nil {
			t.Fatal(err)
		}
		roots := x509.NewCertPool()
		roots.AddCert(ca.cert)
		_, err = c.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		return err
	}
	if err := verify(ca.Issue("host-a", request, nil)); err != nil {
		t.Errorf("a host: %v", err)
	}
	if err := verify(ca.IssueRole("ann", wire.AccessViewer, request)); !errors.As(err, new(x509.UnhandledCriticalExtension)) {
		t.Errorf("a viewer: %v", err)
	}
}

// The certificate of a person can be revoked too, although it has no DNS name.
func TestWithdrawAPerson(t *testing.T) {
	ca := newCA(t)
	_, request, err := NewKey("ann")
	if err != nil {
		t.Fatal(err)
	}
	is, err := ca.IssueRole("ann", wire.AccessViewer, request)
	if err != nil {
		t.Fatal(err)
	}
	c, err := parseCert(is.Cert)
	if err != nil {
		t.Fatal(err)
	}
	later := c.NotBefore.Add(time.Second)
	if !(Trust{Since: map[ft.HostID]time.Time{"ann": later}}).Withdraws(c) {
		t.Error("it still counts")
	}
	if (Trust{Since: map[ft.HostID]time.Time{"berta": later}}).Withdraws(c) {
		t.Error("another's was withdrawn, and this one does not count")
	}
	if names, err := ca.Names(time.Now()); err != nil || len(names) != 1 || names[0] != "ann" {
		t.Errorf("issued to %v, %v", names, err)
	}
}
