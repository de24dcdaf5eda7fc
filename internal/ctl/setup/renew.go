package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// Renew gives new certificates to the named hosts, or to all hosts if none is named. It collects a signing request from each
// agent, signs it with the certificate authority (CA), and sends the certificate back. If onlyDue is set, it renews only the
// certificates that are due for renewal. dir is the CA's directory, or empty for the default.
func (m *Machine) Renew(ctx context.Context, dir string, onlyDue bool, named []string) error {
	ca, err := m.openCA(dir)
	if onlyDue && errors.Is(err, fs.ErrNotExist) {
		return nil // This host has no CA, so another host renews the certificates.
	}
	if err != nil {
		return err
	}
	next, err := ca.Successor()
	if err != nil {
		return err
	}
	if next != nil { // A CA rotation is in progress, and it gives every host a certificate.
		r := rotation{Machine: m, oldCA: ca, newCA: next, forceRenew: named}
		return r.run(ctx)
	}
	return m.renewHosts(ctx, ca, onlyDue, named)
}

// renewHosts is Renew when no CA rotation is in progress. It tries every host, even if some fail.
func (m *Machine) renewHosts(ctx context.Context, ca *pki.CA, onlyDue bool, named []string) error {
	cluster, answers, err := m.queryKeys(ctx)
	if err != nil {
		return err
	}
	if err := checkHostNames(named, answers); err != nil {
		return err
	}
	trust, err := pki.ReadTrust(answers.Trust, ca.PEM())
	if err != nil {
		return err
	}
	failed := 0
	for _, h := range answers.Hosts {
		if len(named) > 0 && !slices.Contains(named, string(h.Host)) {
			continue
		}
		until, err := m.renewHost(ctx, cluster, ca, trust, h, onlyDue)
		switch {
		case err != nil:
			failed++
			m.warn("%s: %v", h.Host, err)
		case !until.IsZero():
			m.say("%s: new certificate, valid until %s", h.Host, until.Format(time.DateOnly))
		}
	}
	if failed > 0 {
		return exit.New(exit.Failed, phrase.Count(failed, "host")+" without a new certificate", "solve the problems above, then run this again")
	}
	m.endDryRun()
	return nil
}

// checkHostNames returns an error if one of the names is not a host of the cluster.
func checkHostNames(names []string, r wire.KeyRound) error {
	for _, h := range names {
		if !slices.ContainsFunc(r.Hosts, func(k wire.KeyAnswer) bool { return string(k.Host) == h }) {
			return exit.New(exit.Usage, fmt.Sprintf("%q is not a host", h), "ftctl hosts lists them")
		}
	}
	return nil
}

// renewHost gives a host a new certificate, and returns its expiry time. It returns the zero time if no certificate was issued.
// If onlyDue is set, it skips a host whose certificate is not due, or that is dead.
func (m *Machine) renewHost(ctx context.Context, cluster Cluster, ca *pki.CA, trust pki.Trust, h wire.KeyAnswer, onlyDue bool) (time.Time, error) {
	switch {
	// Keys is nil if the host has not answered.
	case h.Keys == nil && onlyDue && h.State == ft.StateDead:
		return time.Time{}, nil // The next daily run tries again.
	case h.Keys == nil:
		return time.Time{}, errors.New(h.Error)
	}
	old, err := pki.ParseCertificate(h.Keys.Certificate)
	if err != nil {
		return time.Time{}, err
	}
	if onlyDue && !pki.IsRenewalDue(old, time.Now()) {
		return time.Time{}, nil
	}
	if m.DryRun {
		m.say("%s would get a new certificate", h.Host)
		return time.Time{}, nil
	}
	cert, err := ca.Renew(*h.Keys, trust)
	if err != nil {
		return time.Time{}, err
	}
	if err := cluster.GiveCertificate(ctx, wire.HostCertificate{Host: h.Host, Certificate: cert.Cert}); err != nil {
		return time.Time{}, err
	}
	issued, err := pki.ParseCertificate(cert.Cert)
	if err != nil {
		return time.Time{}, err
	}
	return issued.NotAfter, nil
}
