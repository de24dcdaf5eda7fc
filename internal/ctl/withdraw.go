package ctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/pki"
	"ftagent/internal/text"
	"ftagent/internal/wire"
)

func (a *app) caWithdrawCommand() *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use:   "withdraw HOST",
		Short: "Withdraw all certificates of a host",
		Long: `Use this if a host was stolen, or if its key may be known to others. Within an hour, no
host accepts the certificates that were issued to it until now. libvirt and QEMU still
do.

To return, the host needs a new certificate: "ftctl ca issue", or "ftctl join" after you
have stopped its agent and deleted its old files.`,
		Example: "  ftctl ca withdraw host-b",
		Args:    oneArg("HOST"),
	}
	authorityFlag(c, &dir)
	return a.runs(c, func(ctx context.Context, args []string) error {
		ca, err := a.authority(dir)
		if err != nil {
			return err
		}
		if err := a.hasCertificate(ctx, ca, args[0]); err != nil {
			return err
		}
		if err := a.withdraw(ctx, ca, ft.HostID(args[0])); err != nil {
			return err
		}
		fmt.Fprintf(a.o.Stdout, "the certificates that %s has until now are withdrawn\n", args[0])
		return nil
	})
}

func authorityFlag(c *cobra.Command, dir *string) {
	c.Flags().StringVar(dir, "authority", "", "`DIR` with the CA (default: ca next to the configuration)")
}

func (a *app) authority(dir string) (*pki.CA, error) {
	if dir == "" {
		dir = newClusterDir(a.o.ConfigFile).ca()
	}
	return pki.OpenCA(dir)
}

// hasCertificate returns an error if nobody with this name was ever given a certificate: it is probably misspelt, and
// the certificate that was meant would stay valid.
func (a *app) hasCertificate(ctx context.Context, ca *pki.CA, name string) error {
	had, sure, err := ca.HasIssued(ft.HostID(name))
	if err != nil || had {
		return err
	}
	c, err := a.cluster()
	if err != nil {
		return err
	}
	r, err := c.KeyRound(ctx)
	if err != nil {
		return err
	}
	known, err := ca.Names(time.Time{})
	if err != nil {
		return err
	}
	for _, k := range r.Hosts {
		known = append(known, string(k.Host))
	}
	meant := text.Suggest(name, known, "")
	switch {
	case slices.Contains(known, name):
		return nil
	case sure:
		return &failure{exitUsage, fmt.Sprintf("%q never had a certificate: nothing was withdrawn", name), cmp.Or(meant, "these have: "+someOf(inOrder(known)))}
	}
	// This authority is of the first version, which did not record the names. It may be that of an operator.
	text := fmt.Sprintf("no host is named %q, and this CA has no list of the operators: check the name", name)
	if meant != "" {
		text += "; " + meant
	}
	return tellf(a.o.Stderr, "%s\n", text)
}

// withdraw revokes the earlier certificates of a host on all hosts.
func (a *app) withdraw(ctx context.Context, ca *pki.CA, h ft.HostID) error {
	c, err := a.cluster()
	if err != nil {
		return err
	}
	r, err := c.KeyRound(ctx)
	if err != nil {
		return err
	}
	now, err := pki.ReadTrust(r.Trust, ca.PEM())
	if err != nil {
		return err
	}
	next, err := ca.Withdraw(now, h)
	if err != nil {
		return err
	}
	missing, err := c.GiveTrust(ctx, next)
	if err != nil {
		return err
	}
	for _, m := range missing.Hosts {
		if m.Host == h {
			continue
		}
		why := "learns of it when it is back"
		if m.TooOld {
			why = "accepts them until it is upgraded"
		}
		_ = tellf(a.o.Stderr, "%s %s: %s\n", m.Host, why, m.Error)
	}
	return nil
}

// takesThePlace makes sure that only one host has valid certificates for a name: no live host has the name, and the
// certificates of an earlier host are revoked.
func (a *app) takesThePlace(ctx context.Context, ca *pki.CA, h ft.HostID) error {
	had, sure, err := ca.HasIssued(h)
	if err != nil || sure && !had {
		return err
	}
	c, err := a.cluster()
	if err != nil {
		return err
	}
	r, err := c.KeyRound(ctx)
	if err != nil && !sure {
		return nil // this authority is of the first version, which did not record the names
	}
	if err != nil {
		return fmt.Errorf("a host named %s has a certificate, which can be withdrawn only while ftagent runs here: %w", h, err)
	}
	if slices.ContainsFunc(r.Hosts, func(k wire.KeyAnswer) bool { return k.Host == h && k.State != ft.StateDead }) {
		return fmt.Errorf("a host named %s is in the cluster: give the new one another name, with --name, or stop the agent of the old one", h)
	}
	return a.withdraw(ctx, ca, h)
}
