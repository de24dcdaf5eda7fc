package ctl

import (
	"context"
	"io"

	"ftagent/internal/wire"
)

// keyAPI is the part of an agent's API that is about keys. Only ChangeKeyring needs a leader.
type keyAPI interface {
	Version(ctx context.Context) (wire.VersionInfo, error)
	// KeyRound makes the agent ask every host for its certificate and a request for the next one. GiveCertificate sends
	// the new certificate.
	KeyRound(ctx context.Context) (wire.KeyRound, error)
	GiveCertificate(ctx context.Context, h wire.HostCertificate) error
	// GiveTrust makes all hosts trust what an authority has signed, and returns those that were not reached.
	GiveTrust(ctx context.Context, t wire.SignedTrust) (missing wire.KeyRound, err error)
	// ChangeKeyring begins a change of the gossip key, or continues it.
	ChangeKeyring(ctx context.Context, r wire.KeyringRequest) (wire.KeyringChange, error)
}

// machine is the machine on which ftctl runs.
type machine struct {
	ConfigFile     string // the agent's; its keys and certificates are beside it
	Root           string // the directory under which libvirt's certificates are written; empty: /
	Version        string // of ftctl
	Stdout, Stderr io.Writer
	Connect        func() (keyAPI, error)
	// Start starts the agent as a service; nil: the operator is told how to.
	Start func(context.Context) error
	// ReloadLibvirt makes libvirt read its certificates again; nil: it is left alone.
	ReloadLibvirt func(context.Context)
}

// Free returns an error if this machine is in a cluster already.
func (m *machine) Free() error { return m.dir().free() }

func (m *machine) dir() clusterDir { return newClusterDir(m.ConfigFile) }

func (m *machine) say(format string, args ...any)  { tellf(m.Stdout, format+"\n", args...) }
func (m *machine) warn(format string, args ...any) { tellf(m.Stderr, format+"\n", args...) }
