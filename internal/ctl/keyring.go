package ctl

import (
	"context"
	"time"

	"github.com/spf13/cobra"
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
	return a.runs(c, func(ctx context.Context, _ []string) error { return a.patientMachine().RotateGossipKey(ctx, without) })
}

// patientMachine is machine for a command that asks every host several times.
func (a *app) patientMachine() *machine {
	a.target.Timeout = max(a.target.Timeout, keysTimeout)
	return a.machine()
}
