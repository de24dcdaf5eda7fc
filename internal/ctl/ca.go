package ctl

import (
	"context"
	"net"
	"time"

	"github.com/spf13/cobra"

	"ftagent/internal/ctl/setup"
	"ftagent/internal/ft"
	"ftagent/internal/ft/wire"
)

func (a *app) caCommand() *cobra.Command {
	c := a.commandGroup(&cobra.Command{
		Use:   "ca",
		Short: "Renew the hosts' certificates, or issue one manually",
		Long: `Manages the cluster's certificate authority (CA). The CA is in the directory ca/ next to the
configuration, on the host where "ftctl cluster init" was run. That host uses it to let other hosts
join ("ftctl cluster invite"), to renew certificates before they expire, and to issue certificate
files for manual installation.`,
		Example: `  ftctl ca renew
  ftctl ca issue host-b --address 10.0.0.12 --out /root/host-b`,
	})
	a.configFlag(c)
	c.AddCommand(a.caRenewCommand(), a.caRotateCommand(), a.caWithdrawCommand(), a.caIssueCommand(), a.caInstallCommand())
	return c
}

func (a *app) caRenewCommand() *cobra.Command {
	var onlyDue bool
	var dir string
	c := &cobra.Command{
		Use:   "renew [HOST...]",
		Short: "Renew the certificates of all hosts, without a restart",
		Long: `Issues new certificates to all hosts, or to the hosts that you name. Each host generates its own new
key, and uses the new certificate from its next connection on. No agent or guest is restarted.

Run the command as root on the machine that has the certificate authority (CA). If that machine is
not a host of the cluster, add --host. The packages run "ftctl ca renew --due" daily, so a host that
is offline gets its certificate the day after it is online again.`,
		Example: `  ftctl ca renew                        renew all hosts now
  ftctl ca renew host-b                 renew one host
  ftctl ca renew --authority /media/ca  use a CA that is stored elsewhere`,
	}
	c.Flags().BoolVar(&onlyDue, "due", false, "renew only certificates past two thirds of their lifetime")
	authorityFlag(c, &dir)
	return a.setAction(a.changeFlags(c), func(ctx context.Context, args []string) error {
		return a.machineWithLongTimeout().Renew(ctx, dir, onlyDue, args)
	})
}

func (a *app) caRotateCommand() *cobra.Command {
	var dir string
	var without []string
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Replace the cluster's CA, without a restart",
		Long: `Replaces the cluster's certificate authority (CA). Use this command before the CA expires, or if the
key of the CA or of a host may be compromised. If QEMU still uses its host's key, the command
also gives QEMU a key of its own.

The rotation has three steps. All hosts first trust the new CA in addition to the old one, then get
certificates from the new CA, and finally trust only the new CA. No agent or guest is restarted. At
each step, the writes of a mirrored guest wait briefly while its replica loads the certificates.

Each step waits for all hosts, and for running resyncs and verifications. The command lists what it
is waiting for. Run it again later, or let the daily "ftctl ca renew --due" finish the rotation.

The command also lists operators who have their own certificates. Skip them with --without, and
issue new certificates to them. A host that you skip must join the cluster again. Nothing changes
until all agents are new enough to support the rotation.`,
		Example: `  ftctl ca rotate
  ftctl ca rotate --without host-f   host-f is permanently gone`,
		Args: noArgs,
	}
	authorityFlag(c, &dir)
	c.Flags().StringSliceVar(&without, "without", nil, "do not wait for these `HOSTS` or operators")
	return a.setAction(a.changeFlags(c), func(ctx context.Context, _ []string) error {
		return a.machineWithLongTimeout().Rotate(ctx, dir, without)
	})
}

func (a *app) caWithdrawCommand() *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use:   "withdraw HOST",
		Short: "Revoke all certificates of a host",
		Long: `Revokes all certificates that have been issued to a host so far. Use this command if the host was
stolen, or if its key may be compromised. Within an hour, no agent accepts these certificates.

libvirt and QEMU trust every certificate of the cluster's certificate authority (CA), so the command
then replaces the CA, like "ftctl ca rotate". No agent or guest is restarted, but users and archives
need new certificates afterwards. If the rotation cannot finish, the command fails and says why.

You can also name a user who has a certificate with a role. The CA is then not replaced.

To return to the cluster, the host needs a new certificate. Either use "ftctl ca issue", or stop the
host's agent, delete its old files, and run "ftctl join".`,
		Example: "  ftctl ca withdraw host-b",
		Args:    oneArg("HOST"),
	}
	authorityFlag(c, &dir)
	return a.setAction(a.changeFlags(c), func(ctx context.Context, args []string) error {
		return a.machineWithLongTimeout().Withdraw(ctx, dir, args[0])
	})
}

func authorityFlag(c *cobra.Command, dir *string) {
	c.Flags().StringVar(dir, "authority", "", "`DIR` with the CA (default: ca next to the configuration)")
}

func (a *app) caIssueCommand() *cobra.Command {
	var addresses []string
	var out string
	var libvirt bool
	var role string
	c := &cobra.Command{
		Use:   "issue NAME",
		Short: "Issue a key and a certificate for a host, or for a user with a role",
		Long: `Writes a new key and certificate for a host to a directory, together with the certificate of the
cluster's certificate authority (CA). The files are ca.pem, host.pem and host.key, for use in the
[tls] settings.

With --libvirt, the command writes the files for libvirt and QEMU instead. Only root can read
libvirt's keys. QEMU gets separate keys, which neither libvirt nor the agents accept. The files are:

    OUT/etc/pki/CA/cacert.pem
    OUT/etc/pki/libvirt/servercert.pem, clientcert.pem
    OUT/etc/pki/libvirt/private/serverkey.pem, clientkey.pem
    OUT/etc/pki/qemu/ca-cert.pem, server-cert.pem, server-key.pem
    OUT/etc/pki/qemu/client-cert.pem, client-key.pem, dh-params.pem

With --role, the certificate is for a user or a program that runs "ftctl --host", and the files are
ca.pem, NAME.pem and NAME.key. A viewer has read-only access. An operator can also make and apply
plans, drain, pause and fail over. An admin can do everything.

Run the command as root on the host that has the CA. Earlier certificates for NAME become invalid as
soon as the new one is used, but libvirt and QEMU accept them until you run "ftctl ca rotate".`,
		Example: `  ftctl ca issue host-b --address 10.0.0.12 --out /root/host-b
  ftctl ca issue host-a --address 10.0.0.11 --libvirt --out /    for this host itself
  ftctl ca issue ann --role operator --out /root/ann             for a user`,
		Args: oneArg("NAME"),
	}
	f := c.Flags()
	f.StringSliceVar(&addresses, "address", nil, "`IP` addresses of the host")
	f.StringVar(&out, "out", ".", "write the files under this `DIR`")
	f.BoolVar(&libvirt, "libvirt", false, "write the files for libvirt and QEMU")
	f.StringVar(&role, "role", "", "issue for a user or a program with this `ROLE`: viewer, operator or admin")
	completeFlag(c, "role", []string{"viewer", "operator", "admin"})
	return a.setAction(a.changeFlags(c), func(_ context.Context, args []string) error {
		if role != "" {
			var access wire.Access
			if err := access.UnmarshalText([]byte(role)); err != nil {
				return usage(c, "--role: %v", err)
			}
			if libvirt || len(addresses) > 0 {
				return usage(c, "--role cannot be combined with --address or --libvirt, which are for hosts")
			}
			return a.machine().IssueRole(args[0], access, out)
		}
		var ips []net.IP
		for _, s := range addresses {
			ip := net.ParseIP(s)
			if ip == nil {
				return usage(c, "--address %q is not an IP address", s)
			}
			ips = append(ips, ip)
		}
		return a.machine().Issue(ft.HostID(args[0]), ips, out, libvirt)
	})
}

func (a *app) caInstallCommand() *cobra.Command {
	return a.setAction(a.changeFlags(&cobra.Command{
		Use:   "install",
		Short: "Write this host's newest certificate and keys to the configured files",
		Long: `Copies this host's newest certificate and gossip key to the files named in [tls] and
gossip.key_file. The agent uses a new certificate or key immediately, but is only allowed to store
it in its data directory. The command also replaces this host's older certificates for libvirt and
QEMU under /etc/pki. The packages run it automatically, as root.`,
		Example: "  ftctl ca install",
		Args:    noArgs,
	}), func(ctx context.Context, _ []string) error { return a.machine().Install(ctx) })
}

// keysTimeout is the minimum timeout for a request that contacts every host several times.
const keysTimeout = 30 * time.Second

func (a *app) keyringCommand() *cobra.Command {
	c := a.commandGroup(&cobra.Command{
		Use:   "keyring",
		Short: "Change the key that encrypts gossip",
		Long: `Manages the key that all hosts share to encrypt their gossip traffic. The key is stored in
gossip.key_file and, after it has been changed, also in the agent's data directory.`,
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
		Long: `Generates a new gossip key, and sends it to all hosts over authenticated connections. All hosts
accept both keys before any host uses the new one. The old key is dropped when no host needs it.

While a host is offline, the old key stays valid, and both this command and "ftctl status" name the
host. The rotation finishes within a minute after the host is online again, or a day after the host
was last seen. A host that missed the rotation gets the new key with its certificate when it
returns. Nothing changes until all agents are new enough to support the rotation.`,
		Example: `  ftctl keyring rotate
  ftctl keyring rotate --without host-f   finish without waiting for host-f`,
		Args: noArgs,
	}
	c.Flags().StringSliceVar(&without, "without", nil, "do not wait for these `HOSTS`")
	return a.setAction(a.changeFlags(c), func(ctx context.Context, _ []string) error {
		m := a.machineWithLongTimeout()
		if !a.isDryRun {
			return m.RotateGossipKey(ctx, without)
		}
		cl, err := a.cluster()
		if err != nil {
			return err
		}
		return a.previewRequest(ctx, bindRequest(cl.ChangeKeyring, wire.KeyringRequest{}), struct{}{}, "all hosts would get a new gossip key")
	})
}

// machineWithLongTimeout is like machine, but raises the timeout to keysTimeout. It is for commands that contact every host
// several times.
func (a *app) machineWithLongTimeout() *setup.Machine {
	a.target.Timeout = max(a.target.Timeout, keysTimeout)
	return a.machine()
}
