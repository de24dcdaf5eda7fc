package setup

import (
	"net"

	"ftagent/internal/cluster/pki"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/ft/wire"
)

// openIssuingCA returns the certificate authority (CA) that signs new certificates. It returns an error during a CA rotation: a
// certificate from the old CA would prevent its removal, and not all hosts may trust the new CA yet. action describes what the
// operator wants to do, for the hint.
func openIssuingCA(d clusterDir, action string) (*pki.CA, error) {
	ca, err := pki.OpenCA(d.ca())
	if err != nil {
		return nil, err
	}
	next, err := ca.Successor()
	if err != nil {
		return nil, err
	}
	if next != nil {
		return nil, exit.New(exit.Refused, "the CA is being replaced", "finish that with ftctl ca rotate, then "+action)
	}
	return ca, nil
}

// IssueRole writes a key and a certificate with the given role to the directory out, for a user or a program.
func (m *Machine) IssueRole(name string, role wire.Access, out string) error {
	d := m.dir()
	ca, err := openIssuingCA(d, "issue the certificate")
	if err != nil {
		return err
	}
	key, request, err := pki.NewKey(ft.HostID(name))
	if err != nil {
		return exit.New(exit.Usage, err.Error(), "")
	}
	if err := ft.CheckName(name); err != nil {
		return exit.New(exit.Usage, "certificate: "+err.Error(), "")
	}
	if m.dryRun("%s would get a key and a certificate with the role %v in %s", name, role, out) {
		return nil
	}
	cert, err := ca.IssueRole(name, role, request)
	if err != nil {
		return exit.New(exit.Usage, err.Error(), "")
	}
	return m.writeIssued(out, []pki.File{publicFile("ca.pem", cert.CA), publicFile(name+".pem", cert.Cert), {Path: name + ".key", Content: key, Readers: pki.Nobody}})
}

func (m *Machine) writeIssued(out string, files []pki.File) error {
	for _, f := range underDir(out, files) {
		if err := writeFile(f); err != nil {
			return err
		}
		m.say("%s", f.Path)
	}
	return nil
}

// Issue writes a host's key and certificate below the directory out. If libvirt is set, it writes the files for libvirt and
// QEMU, and otherwise those for the agent.
func (m *Machine) Issue(host ft.HostID, ips []net.IP, out string, libvirt bool) error {
	d := m.dir()
	ca, err := openIssuingCA(d, "issue the certificate")
	if err != nil {
		return err
	}
	if err := ft.CheckName(string(host)); err != nil {
		return exit.New(exit.Usage, "certificate: "+err.Error(), "")
	}
	if m.dryRun("%s would get a key and a certificate under %s", host, out) {
		return nil
	}
	creds, err := issueCredentials(ca, host, ips)
	if err != nil {
		return exit.New(exit.Usage, err.Error(), "")
	}
	if !libvirt {
		return m.writeIssued(out, creds.agentFiles())
	}
	files, err := m.libvirtFiles(creds)
	if err != nil {
		return err
	}
	return m.writeIssued(out, append(files, dhParams()))
}

// issueCredentials creates a key and a certificate for a host.
func issueCredentials(ca *pki.CA, host ft.HostID, ips []net.IP) (credentials, error) {
	key, request, err := pki.NewHostKey(host)
	if err != nil {
		return credentials{}, err
	}
	c, err := ca.Issue(host, request, ips)
	return credentialsOf(c, key), err
}
