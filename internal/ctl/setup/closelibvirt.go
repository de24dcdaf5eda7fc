package setup

import (
	"context"
	"fmt"
	"slices"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// closeLibvirtTo makes libvirt and QEMU refuse the withdrawn certificates of a name, by replacing each CA that has issued one that
// they accept. ca is the current CA, whose directory is dir.
func (m *Machine) closeLibvirtTo(ctx context.Context, dir string, ca *pki.CA, name string) error {
	rotations, err := m.rotationsNeeded(ctx, ca, name)
	if err != nil || rotations == 0 {
		return err
	}
	if m.DryRun {
		m.say("the CA would be replaced, so that libvirt and QEMU refuse them too; users and archives would need new certificates")
		return nil
	}
	if err := m.checkNotOwnHost(ctx, name); err != nil {
		return err
	}
	m.say("Replacing the CA, so that libvirt and QEMU refuse them too.")
	for left := rotations; left > 0; left-- {
		err := m.rotate(ctx, dir, rotation{withdrawn: name})
		if err == nil {
			continue
		}
		m.warn("libvirt and QEMU still accept the certificates of %s, until the CA has been replaced", name)
		if left > 1 {
			m.warn("%s also has a certificate from the new CA. When this rotation is complete, run ftctl ca withdraw %s again", name, text.Shell(name))
		}
		return err
	}
	m.say("libvirt and QEMU now refuse the certificates of %s.", name)
	return nil
}

// rotationsNeeded returns how often the CA must be replaced until libvirt and QEMU accept no certificate of a name. That is twice
// if an unfinished rotation has already given the host a certificate from the new CA.
func (m *Machine) rotationsNeeded(ctx context.Context, ca *pki.CA, name string) (int, error) {
	next, err := ca.Successor()
	if err != nil {
		return 0, err
	}
	if next != nil {
		if kind, err := next.KindOf(name); err != nil || kind > pki.KindClient {
			return 2, err
		}
	}
	kind, err := ca.KindOf(name)
	if err != nil || kind <= pki.KindClient {
		return 0, err
	}
	if kind == pki.KindUnknown {
		return 1, m.confirmIsHost(ctx, name)
	}
	return 1, nil
}

// confirmIsHost asks the operator whether a name was a host's, unless the cluster knows that host. A needless rotation for a
// user's certificate would lock out all other users, and stop the backups.
func (m *Machine) confirmIsHost(ctx context.Context, name string) error {
	_, round, err := m.queryKeys(ctx)
	isHost := slices.ContainsFunc(round.Hosts, func(h wire.KeyAnswer) bool { return string(h.Host) == name })
	if err != nil || isHost || m.DryRun {
		return err
	}
	return m.Confirm(ctx,
		fmt.Sprintf("The CA has not recorded whether %s is a host. A certificate with a role needs nothing more. Replace the CA?", name),
		"the agents refuse the certificates, but the CA was not replaced")
}

// checkNotOwnHost returns an error if ftctl talks to the agent of the withdrawn host. The other hosts refuse that agent, so a
// rotation could never finish, and would prevent ftctl ca issue from repairing the host.
func (m *Machine) checkNotOwnHost(ctx context.Context, name string) error {
	cluster, err := m.Connect()
	if err != nil {
		return err
	}
	agent, err := cluster.Version(ctx)
	if err != nil || string(agent.Host) != name {
		return err
	}
	return exit.New(exit.Failed, "libvirt and QEMU still accept the certificates, because "+name+" cannot replace the CA with a withdrawn certificate",
		"give it a new one with ftctl ca issue, and then run ftctl ca rotate")
}
