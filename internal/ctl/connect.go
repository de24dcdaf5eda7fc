package ctl

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"time"

	"ftagent/internal/base/text"
	"ftagent/internal/cluster/api"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
)

// DefaultSocket is the Unix socket on which the local agent listens.
const DefaultSocket = "/run/ftagent/ftagent.sock"

// apiPort is the TCP port on which agents accept requests from other agents and from ftctl --host.
const apiPort = "7947"

// Target specifies which agent ftctl connects to, and how.
type Target struct {
	Socket        string // Socket is the Unix socket of the local agent.
	Host          string // Host is NAME[:port]. If it is set, TCP is used instead of Socket.
	CA, Cert, Key string // These are the TLS files for Host. Empty ones are taken from ftagent.toml.
	Timeout       time.Duration
	Reason        string // Reason is the value of --reason, which the agent writes to its audit log.

	configFile string // configFile is the path of ftagent.toml.
}

// address returns the TCP address and the host name from Host. The port defaults to apiPort.
func (t Target) address() (addr string, host ft.HostID) {
	name, port, err := net.SplitHostPort(t.Host)
	if err != nil {
		name, port = strings.Trim(t.Host, "[]"), apiPort
	}
	return net.JoinHostPort(name, port), ft.HostID(name)
}

// tlsFiles returns the TLS files to use. Flags take precedence over the settings in ftagent.toml.
func (t Target) tlsFiles() (config.TLS, error) {
	f := config.TLS{CA: t.CA, Cert: t.Cert, Key: t.Key}
	// All three files were given as flags.
	if f.On() {
		return f, nil
	}
	data, err := text.ReadFile(t.configFile)
	if err != nil {
		if f == (config.TLS{}) && errors.Is(err, fs.ErrNotExist) {
			return f, nil
		}
		return f, fmt.Errorf("the certificates for --host were not found: %w", err)
	}
	c, err := config.Parse(t.configFile, data)
	if err != nil {
		return f, fmt.Errorf("the certificates for --host were not found: %w", err)
	}
	for _, own := range []struct {
		flag *string
		file string
	}{{&f.CA, c.TLS.CA}, {&f.Cert, c.TLS.Cert}, {&f.Key, c.TLS.Key}} {
		if *own.flag == "" {
			*own.flag = own.file
		}
	}
	return f, nil
}

const certificatesHint = "give --tls-ca, --tls-cert and --tls-key, or run on a host whose ftagent.toml has [tls], as root"

// connect returns a client for the target's agent. It does not connect yet.
func connect(t Target) (Cluster, error) {
	o := api.Options{Socket: t.Socket, Timeout: t.Timeout, Reason: t.Reason}
	if t.Host != "" {
		o.Socket = ""
		o.Addr, o.Host = t.address()
		var err error
		if o.TLS, err = t.tlsConfig(string(o.Host)); err != nil {
			return nil, err
		}
	}
	return api.NewClient(o)
}

// tlsConfig returns the client configuration for mutual TLS. It returns nil if there are no certificates and host is a loopback
// address, because only there can an agent be reached without TLS.
func (t Target) tlsConfig(host string) (*tls.Config, error) {
	f, err := t.tlsFiles()
	if err != nil {
		return nil, exit.New(exit.Usage, err.Error(), certificatesHint)
	}
	if f == (config.TLS{}) && isLoopback(host) {
		return nil, nil
	}
	if !f.On() {
		return nil, exit.New(exit.Usage, "--host "+t.Host+": certificates are missing", certificatesHint)
	}
	_, c, err := api.LoadTLS(f.CA, f.Cert, f.Key, "")
	if err != nil {
		return nil, exit.New(exit.Usage, err.Error(), certificatesHint)
	}
	return c, nil
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
