package setup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/phrase"
	"ftagent/internal/ft/wire"
)

// openCA opens the CA in dir, or the default one if dir is empty.
func (m *Machine) openCA(dir string) (*pki.CA, error) {
	if dir == "" {
		dir = m.dir().ca()
	}
	return pki.OpenCA(dir)
}

// Withdraw revokes all existing certificates of a host, a user or an archive. dir is the CA's directory, or empty for the default.
// The agents learn of that from the trust list. libvirt and QEMU know only CAs, so for a host Withdraw also replaces the CA.
func (m *Machine) Withdraw(ctx context.Context, dir, name string) error {
	ca, err := m.openCA(dir)
	if err != nil {
		return err
	}
	if err := m.checkHadCertificate(ctx, ca, name); err != nil {
		return err
	}
	if err := m.withdraw(ctx, ca, ft.HostID(name)); err != nil {
		return err
	}
	defer m.endDryRun()
	if m.DryRun {
		m.say("the existing certificates of %s would be withdrawn", name)
	} else {
		m.say("the existing certificates of %s have been withdrawn", name)
	}
	return m.closeLibvirtTo(ctx, dir, ca, name)
}

// checkHadCertificate returns an error if no certificate was ever issued for this name. The name is then probably misspelt, and
// the certificate that the operator meant to revoke would stay valid.
func (m *Machine) checkHadCertificate(ctx context.Context, ca *pki.CA, name string) error {
	wasIssued, hasRecords, err := ca.HasIssued(ft.HostID(name))
	if err != nil || wasIssued {
		return err
	}
	_, r, err := m.queryKeys(ctx)
	if err != nil {
		return err
	}
	trust, _, err := readTrust(r, ca)
	if _, wasWithdrawn := trust.Since[ft.HostID(name)]; err != nil || wasWithdrawn { // The CA that issued it has been replaced.
		return err
	}
	known, err := ca.Names(time.Time{})
	if err != nil {
		return err
	}
	for _, k := range r.Hosts {
		known = append(known, string(k.Host))
	}
	suggestion := text.Suggest(name, known, "")
	switch {
	case slices.Contains(known, name):
		return nil
	case hasRecords:
		return exit.New(exit.Usage, fmt.Sprintf("%q never had a certificate: nothing was withdrawn", name), cmp.Or(suggestion, "certificates were issued to: "+phrase.SomeOf(phrase.InOrder(known))))
	}
	// The first version of the CA did not record names, so this name may belong to an operator.
	text := fmt.Sprintf("no host is named %q, and this CA has no list of the operators: check the name", name)
	if suggestion != "" {
		text += "; " + suggestion
	}
	m.warn("%s", text)
	return nil
}

// withdraw revokes the existing certificates of h, and sends the revocation to all hosts. It warns about hosts that it cannot
// reach.
func (m *Machine) withdraw(ctx context.Context, ca *pki.CA, h ft.HostID) error {
	c, r, err := m.queryKeys(ctx)
	if err != nil {
		return err
	}
	current, signer, err := readTrust(r, ca)
	if err != nil || m.DryRun {
		return err
	}
	next, err := signer.Withdraw(current, h)
	if err != nil {
		return err
	}
	missing, err := c.GiveTrust(ctx, next)
	if err != nil {
		return err
	}
	for _, unreached := range missing.Hosts {
		if unreached.Host == h {
			continue
		}
		m.warn("%s learns of the withdrawal when it is online again: %s", unreached.Host, unreached.Error)
	}
	return nil
}

// readTrust returns the cluster's trust list, and the CA that can sign the next one. In the last step of a rotation, that is the
// successor of ca.
func readTrust(r wire.KeyRound, ca *pki.CA) (trust pki.Trust, signer *pki.CA, err error) {
	next, err := ca.Successor()
	if err != nil {
		return trust, nil, err
	}
	if next == nil {
		trust, err = pki.ReadTrust(r.Trust, ca.PEM())
		return trust, ca, err
	}
	trust, err = pki.ReadTrust(r.Trust, slices.Concat(ca.PEM(), next.PEM()))
	if trust.Knows(next) && !trust.Knows(ca) {
		return trust, next, err
	}
	return trust, ca, err
}

// claimName ensures that only one host has valid certificates for the name h, before a host joins with it. It returns an error
// if a live host has the name, and revokes the certificates of any earlier host with that name.
func (m *Machine) claimName(ctx context.Context, ca *pki.CA, h ft.HostID) error {
	wasIssued, hasRecords, err := ca.HasIssued(h)
	if err != nil || hasRecords && !wasIssued {
		return err
	}
	c, err := m.Connect()
	if err != nil {
		return err
	}
	r, err := c.KeyRound(ctx)
	if err != nil && !hasRecords {
		return nil // The first version of the CA did not record names, so there may be nothing to revoke.
	}
	if err != nil {
		return fmt.Errorf("a host named %s has a certificate, which can be withdrawn only while ftagent runs here: %w", h, err)
	}
	if slices.ContainsFunc(r.Hosts, func(k wire.KeyAnswer) bool { return k.Host == h && k.State != ft.StateDead }) {
		return fmt.Errorf("a host named %s is in the cluster; give the new one another name, with --name, or stop the agent of the old one", h)
	}
	return m.withdraw(ctx, ca, h)
}
