package ctl

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ft"
	"ftagent/internal/pki"
	"ftagent/internal/wire"
)

func (a *app) caRenewCommand() *cobra.Command {
	var due bool
	var dir string
	c := &cobra.Command{
		Use:   "renew [HOST...]",
		Short: "Renew the certificates of all hosts, without a restart",
		Long: `Gives all hosts, or those that you name, new certificates. Each host makes its own new
key and uses the new certificate from the next connection on. No agent or guest is
restarted.

Run it as root on the machine that has the CA, either a host of the cluster or another
one with --host. The packages run "ftctl ca renew --due" daily. A host that is away gets
its certificate the day after it returns.`,
		Example: `  ftctl ca renew                        all hosts, now
  ftctl ca renew host-b                 this one
  ftctl ca renew --authority /media/ca  the authority is kept elsewhere`,
	}
	c.Flags().BoolVar(&due, "due", false, "renew only certificates past two thirds of their lifetime")
	authorityFlag(c, &dir)
	return a.runs(c, func(ctx context.Context, args []string) error {
		ca, err := a.authority(dir)
		if due && errors.Is(err, fs.ErrNotExist) {
			return nil // another host renews them
		}
		if err != nil {
			return err
		}
		next, err := ca.Successor()
		if err != nil {
			return err
		}
		if next != nil { // the rotation gives every host a certificate
			r := rotation{app: a, ca: ca, next: next, anew: args}
			return r.run(ctx)
		}
		return a.caRenew(ctx, ca, due, args)
	})
}

func (a *app) caRenew(ctx context.Context, ca *pki.CA, due bool, only []string) error {
	a.target.Timeout = max(a.target.Timeout, keysTimeout)
	c, err := a.cluster()
	if err != nil {
		return err
	}
	r, err := c.KeyRound(ctx)
	if err != nil {
		return err
	}
	if err := areHosts(only, r); err != nil {
		return err
	}
	t, err := pki.ReadTrust(r.Trust, ca.PEM())
	if err != nil {
		return err
	}
	left := 0
	for _, h := range r.Hosts {
		if len(only) > 0 && !slices.Contains(only, string(h.Host)) {
			continue
		}
		until, err := renew(ctx, c, ca, t, h, due)
		switch {
		case err != nil:
			left++
			_ = tellf(a.o.Stderr, "%s: %v\n", h.Host, err)
		case !until.IsZero():
			_ = tellf(a.o.Stdout, "%s: new certificate until %s\n", h.Host, until.Format(time.DateOnly))
		}
	}
	if left > 0 {
		return &failure{exitFailed, count(left, "host") + " without a new certificate", "solve the problems above, then run this again"}
	}
	return nil
}

func areHosts(names []string, r wire.KeyRound) error {
	for _, h := range names {
		if !slices.ContainsFunc(r.Hosts, func(k wire.KeyAnswer) bool { return string(k.Host) == h }) {
			return &failure{exitUsage, fmt.Sprintf("%q is not a host", h), "ftctl hosts lists them"}
		}
	}
	return nil
}

// renew gives a host a new certificate and returns when it expires; zero if the host needs none.
func renew(ctx context.Context, c Cluster, ca *pki.CA, t pki.Trust, h wire.KeyAnswer, due bool) (time.Time, error) {
	switch {
	case h.TooOld && due:
		return time.Time{}, nil // status warns about its certificate in time
	case h.TooOld:
		return time.Time{}, errors.New("its agent is too old: upgrade it, or use ftctl ca issue")
	case h.Keys == nil && due && h.State == ft.StateDead:
		return time.Time{}, nil // the next daily run will do it
	case h.Keys == nil:
		return time.Time{}, errors.New(h.Error)
	}
	old, err := pki.ParseCertificate(h.Keys.Certificate)
	if err != nil {
		return time.Time{}, err
	}
	if due && !pki.Due(old, time.Now()) {
		return time.Time{}, nil
	}
	cert, err := ca.Renew(*h.Keys, t)
	if err != nil {
		return time.Time{}, err
	}
	if err := c.GiveCertificate(ctx, wire.HostCertificate{Host: h.Host, Certificate: cert.Cert}); err != nil {
		return time.Time{}, err
	}
	is, err := pki.ParseCertificate(cert.Cert)
	if err != nil {
		return time.Time{}, err
	}
	return is.NotAfter, nil
}
