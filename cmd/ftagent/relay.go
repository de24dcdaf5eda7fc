package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"

	"github.com/coreos/go-systemd/v22/activation"
	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"ftagent/internal/base/atomicfile"
	"ftagent/internal/base/statefile"
	"ftagent/internal/cluster/api"
	"ftagent/internal/cluster/pki"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/machine/hostfs"
	"ftagent/internal/machine/virt"
	"ftagent/internal/machine/virt/storage"
	"ftagent/internal/relay"
	"ftagent/internal/relay/activity"
	"ftagent/internal/relay/server"
)

func relayCommand(stderr io.Writer) *cobra.Command {
	var path string
	var o server.Options
	cmd := &cobra.Command{
		Use: "relay", Short: "Run the relay, through which mirrored guests write to their replicas", Args: usageArgs(cobra.NoArgs),
		Long: "Runs the relay. While it is stopped, the writes of mirrored guests wait. After SIGTERM or SIGINT, they continue\nwhen the relay is started again.\n" +
			"It takes its sockets from systemd, or else opens them. It starts even if the configuration is invalid.\n" +
			"It presents the agent's certificate to replicas, and trusts the cluster's CA and those in /" + pki.QEMUCA + ".",
		RunE: func(cmd *cobra.Command, _ []string) error { return runRelay(cmd.Context(), path, o, stderr) },
	}
	cmd.Flags().StringVarP(&path, "config", "c", config.DefaultPath, "the agent's configuration `file`")
	cmd.Flags().StringVar(&o.Dir, "dir", "", "the `directory` for the state and the control socket (default: where the agent looks, "+relay.DefaultDir+")")
	cmd.Flags().StringVar(&o.Listen, "listen", server.DefaultListen, "the `address` for QEMU, on loopback")
	cmd.AddCommand(relayGuestsCommand())
	return cmd
}

// runRelay runs the relay until ctx is cancelled. An invalid configuration does not stop it, because the writes of mirrored
// guests block while no relay runs.
func runRelay(ctx context.Context, path string, o server.Options, stderr io.Writer) error {
	c, configErr := parse(path)
	if configErr != nil {
		c = config.Default()
	}
	if o.Dir == "" {
		o.Dir = relay.Dir(c.API.Socket)
	}
	o.Logs = activity.Dir(cmp.Or(os.Getenv("STATE_DIRECTORY"), filepath.Join(c.Cluster.DataDir, "activity"))) // systemd sets STATE_DIRECTORY
	o.State = statefile.Dir(cmp.Or(os.Getenv("STATE_DIRECTORY"), c.Cluster.DataDir))
	o.DeviceStat = hostfs.DeviceStat
	o.TPMStamp = storage.TPMStamp
	o.Log = logger(c.Log, stderr)
	if libvirt, err := virt.New(virt.Options{Socket: c.Libvirt.Socket, CallTimeout: c.Libvirt.Timeout, Log: o.Log}); err == nil {
		o.Libvirt = libvirt
	}
	if configErr != nil {
		o.Log.Error().Err(configErr).Msg("could not read the configuration: the relay uses the same certificates as last time")
	}
	o.TLS = func() (*tls.Config, error) { return relayTLS(path, o.Dir, o.Log) }
	inherited, err := activation.Listeners()
	if err != nil {
		return err
	}
	for _, ln := range inherited {
		switch ln.(type) {
		case *net.TCPListener:
			o.QEMU = ln
		case *net.UnixListener:
			o.Control = ln
		}
	}
	s, err := server.New(o)
	if err != nil {
		return usageError{err}
	}
	notifyDone := make(chan struct{})
	notifyCtx, stop := context.WithCancel(ctx)
	go func() { defer close(notifyDone); notify(notifyCtx, s, "writes of mirrored guests wait", o.Log) }()
	defer func() { stop(); <-notifyDone }()
	return s.Run(ctx)
}

// identity holds a host's name and the locations of its certificates.
type identity struct {
	Host    ft.HostID `json:"host"`
	Files   pki.Files `json:"files"`
	DataDir string    `json:"data_dir"`
}

// identityFile is the file in the relay's directory that stores the identity that the relay last used successfully.
const identityFile = "identity"

// relayTLS returns the TLS client configuration with which the relay connects to replicas, using the agent's current
// certificates. If the configuration file or its certificates cannot be used, it falls back to the identity that last worked.
// It never writes to the agent's certificate store.
func relayTLS(path, dir string, log zerolog.Logger) (*tls.Config, error) {
	file := filepath.Join(dir, identityFile)
	var id identity
	c, err := parse(path)
	if err == nil {
		id = identity{Host: c.Host.Name, Files: pki.Files{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key}, DataDir: c.Cluster.DataDir}
		var client *tls.Config
		if client, err = id.client(); err == nil {
			if err := id.store(file); err != nil {
				log.Warn().Err(err).Msg("could not save the paths of the certificates")
			}
			return client, nil
		}
	}
	if b, readErr := os.ReadFile(file); readErr != nil || json.Unmarshal(b, &id) != nil {
		return nil, fmt.Errorf("the relay's certificate: %w", err)
	}
	return id.client()
}

func (id identity) store(file string) error {
	b, err := json.Marshal(id)
	if err != nil {
		return err
	}
	return atomicfile.Write(file, b, 0o600)
}

func (id identity) client() (*tls.Config, error) {
	s, damaged := pki.OpenStore(id.Host, id.Files, id.DataDir) // if the store is damaged, the files in [tls] are used, as in the agent
	read := func() (c api.Credentials, err error) {
		if c.CA, err = s.Authorities(); err == nil {
			c.CA = pki.QEMUTrusts(os.DirFS("/"), c.CA)
			c.Cert, c.Key, err = s.Identity()
		}
		return c, err
	}
	_, client, err := api.NewTLS(api.TLSOptions{CA: id.Files.CA, Cert: id.Files.Cert, Key: id.Files.Key, Read: read, Host: id.Host, Withdrawn: s.Withdrawn})
	if err != nil {
		return nil, errors.Join(err, damaged)
	}
	return client, nil
}
