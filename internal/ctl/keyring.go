package ctl

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/api"
	"ftagent/internal/config"
	"ftagent/internal/ft"
	"ftagent/internal/pki"
	"ftagent/internal/wire"
)

// keysTimeout is the timeout for a request that asks every host several times.
const keysTimeout = 30 * time.Second

func (a *app) keyringCommand() *cobra.Command {
	c := a.group(&cobra.Command{
		Use:   "keyring",
		Short: "Change the key that encrypts gossip",
		Long: `All hosts share a key that encrypts their gossip. It is in gossip.key_file, and after a
change also in the agent's data directory.`,
		Example: "  ftctl keyring rotate",
	})
	c.AddCommand(a.keyringRotateCommand())
	return c
}

func (a *app) keyringRotateCommand() *cobra.Command {
	var without []string
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Replace the gossip key, without a restart",
		Long: `Makes a new key and sends it to all hosts over authenticated connections. All hosts
accept both keys before one uses the new one. The old key is dropped when nobody needs
it.

While a host is away, the old key stays valid. The host is named here and in "ftctl
status". The change finishes within a minute of its return, or a day after it was last
seen. A host that was not waited for gets the new key with its certificate when it
returns. Nothing changes until all agents are new enough.`,
		Example: `  ftctl keyring rotate
  ftctl keyring rotate --without host-f   end it now, whether host-f is back or not`,
		Args: noArgs,
	}
	c.Flags().StringSliceVar(&without, "without", nil, "do not wait for these `HOSTS`")
	return a.runs(c, func(ctx context.Context, _ []string) error {
		a.target.Timeout = max(a.target.Timeout, keysTimeout)
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		var r wire.KeyringRequest
		for _, h := range without {
			r.Without = append(r.Without, ft.HostID(h))
		}
		is, err := cl.ChangeKeyring(ctx, r)
		if err != nil {
			return tooOld(err)
		}
		if is.Step == wire.KeySettled {
			fmt.Fprintln(a.o.Stdout, "All hosts use the new gossip key, and the old one is no longer accepted.")
			return nil
		}
		fmt.Fprintln(a.o.Stdout, "The new gossip key is in use. The old one stays valid until these hosts have the new one:")
		for _, h := range is.Waits {
			_ = tellf(a.o.Stdout, "  %s: %s\n", h.Host, h.Error)
		}
		return nil
	})
}

// tooOld explains the error of an agent that does not know a request.
func tooOld(err error) error {
	if api.IsTooOld(err) {
		return &failure{exitRefused, "the agent on this host or on the leader is too old: nothing was changed", "upgrade all agents first; ftctl hosts -o wide"}
	}
	return err
}

// gossipKeys returns the keys that this host uses.
func gossipKeys(c *config.Config, s *pki.Store) ([][]byte, error) {
	b, err := os.ReadFile(c.Gossip.KeyFile)
	var keys [][]byte
	if err == nil {
		keys, err = config.Keyring(b)
	}
	if err != nil {
		return nil, fmt.Errorf("gossip.key_file: %w", err)
	}
	return s.Ring(keys).Keys, nil
}

// keyFile returns the content of gossip.key_file for these keys.
func keyFile(keys [][]byte) []byte {
	var b []byte
	for _, k := range keys {
		b = append(base64.StdEncoding.AppendEncode(b, k), '\n')
	}
	return b
}
