// Package setup writes a host's keys, certificates and configuration. It implements the ftctl commands that create or join a
// cluster and prepare libvirt for it, that issue, renew or revoke certificates, and that rotate the certificate authority (CA) or the gossip key.
package setup

import (
	"context"
	"io"

	"ftagent/internal/ctl/ui"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

// Cluster is the part of an agent's API that manages keys and certificates. Only ChangeKeyring needs a leader.
type Cluster interface {
	Version(ctx context.Context) (wire.VersionInfo, error)
	// KeyRound makes the agent ask every host for its current certificate, and for a signing request for the next one.
	// GiveCertificate sends a host its new certificate.
	KeyRound(ctx context.Context) (wire.KeyRound, error)
	GiveCertificate(ctx context.Context, h wire.HostCertificate) error
	// GiveTrust sends a signed list of trusted CAs and revoked certificates to all hosts, and returns the hosts that it could
	// not reach.
	GiveTrust(ctx context.Context, t wire.SignedTrust) (missing wire.KeyRound, err error)
	// ChangeKeyring begins or continues a change of the gossip key.
	ChangeKeyring(ctx context.Context, r wire.KeyringRequest) (wire.KeyringChange, error)
}

// Machine is the machine on which ftctl runs.
type Machine struct {
	ConfigFile     string // ConfigFile is the agent's configuration file. The keys and certificates are in the same directory.
	Root           string // Root is the directory below which libvirt's certificates are written. Empty means /.
	Version        string // Version is the version of ftctl.
	Stdout, Stderr io.Writer
	DryRun         bool // DryRun makes operations print what they would do, and return before their first change.
	Connect        func() (Cluster, error)
	// Confirm asks the operator a question, and returns an error that includes declined unless the answer is yes.
	Confirm func(ctx context.Context, question, declined string) error
	// CanConfirm is set if Confirm can succeed, because there is a terminal or the operator has given --yes.
	CanConfirm bool
	// Run runs a program, like RunProgram. If it is nil, libvirt is not prepared.
	Run func(ctx context.Context, name string, args ...string) (string, error)
	// Start starts the agent as a service. If it is nil, the operator is shown the command instead.
	Start func(context.Context) error
	// ReloadLibvirt makes libvirt reload its certificates, and disconnect the given hosts. If it is nil, libvirt is not reloaded.
	ReloadLibvirt func(ctx context.Context, disconnect []ft.HostID) error
}

// CheckNotInCluster returns an error if this machine is already in a cluster.
func (m *Machine) CheckNotInCluster() error { return m.dir().checkNotInCluster() }

func (m *Machine) dir() clusterDir { return newClusterDir(m.ConfigFile) }

func (m *Machine) say(format string, args ...any)  { ui.Tellf(m.Stdout, format+"\n", args...) }
func (m *Machine) warn(format string, args ...any) { ui.Tellf(m.Stderr, format+"\n", args...) }

// dryRun reports whether this is a dry run. If so, it prints the message, which says what would be done, and the closing line
// of a dry run.
func (m *Machine) dryRun(format string, args ...any) bool {
	if m.DryRun {
		m.say(format, args...)
	}
	m.endDryRun()
	return m.DryRun
}

func (m *Machine) endDryRun() {
	if m.DryRun {
		m.say(ui.DryRun)
	}
}

// queryKeys connects to the agent, and asks all hosts for their certificates and signing requests.
func (m *Machine) queryKeys(ctx context.Context) (Cluster, wire.KeyRound, error) {
	c, err := m.Connect()
	if err != nil {
		return nil, wire.KeyRound{}, err
	}
	r, err := c.KeyRound(ctx)
	return c, r, err
}
